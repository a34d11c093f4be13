"""Finds the images in Kubernetes objects, independently of provision's own search."""

import json
import re
from collections.abc import Iterator

from comparison import Difference, Site

CONTAINERS = ("containers", "initContainers", "ephemeralContainers")
END = r"(?::\w[\w.-]*(?<!\.))?(?:@sha256:[0-9a-f]{64})?"
HOST = r"(?:[a-z0-9-]+\.)+[a-z]{2,}(?::\d+)?"
# A name with a registry, anywhere in a text. It is not a part of a URL or of a path.
QUALIFIED = re.compile(rf"(?<![\w./:@-]){HOST}(?:/[a-z0-9][a-z0-9._-]*)+(?=[:@]){END}(?![\w./:@{{$%-])")
# The value of a key, a flag or a variable whose name ends in `image`.
LABELLED = re.compile(rf"""(?i:image)["']?(?:=|: *)["']?([a-z0-9][a-z0-9._/-]*(?=[:@]){END})(?![\w./:@{{$%-])""")


def full_name(image: str) -> str:
    """The name as containerd completes it."""
    name, _, digest = image.partition("@")
    first, slash, _ = name.partition("/")
    if not slash or not (re.search("[.:]", first) or first == "localhost"):
        name = f"docker.io/{name}"

    repository, tag = re.fullmatch(r"(.*?)(?::([^/:]*))?", name).groups()
    repository = re.sub(r"^docker\.io/(?=[^/]+$)", "docker.io/library/", repository)
    return f"{repository}@{digest}" if digest else f"{repository}:{tag or 'latest'}"


def maps(value: object) -> Iterator[dict]:
    if isinstance(value, dict):
        yield value
        value = list(value.values())
    for item in value if isinstance(value, list) else []:
        yield from maps(item)


def searched_maps(objects: list[dict]) -> Iterator[dict]:
    return maps([one for one in objects if one.get("kind") not in ("Secret", "CustomResourceDefinition")])


def containers(objects: list[dict]) -> Iterator[dict]:
    lists = (table[key] for table in searched_maps(objects) for key in CONTAINERS if isinstance(table.get(key), list))
    return (container for items in lists for container in items if isinstance(container, dict) and container.get("image"))


def texts(objects: list[dict]) -> Iterator[str]:
    """Each line of each string, after its key or the name of its variable. Comments are omitted."""
    for table in searched_maps(objects):
        for key, value in table.items():
            label = table.get("name", key) if key == "value" else key
            for text in value if isinstance(value, list) else [value]:
                lines = text.splitlines() if isinstance(text, str) else []
                yield from (f"{label}: {line}" for line in lines if not line.lstrip().startswith("#"))


def images_in(objects: list[dict]) -> set[str]:
    written = {container["image"].strip() for container in containers(objects)}
    for text in texts(objects):
        written.update(QUALIFIED.findall(text), LABELLED.findall(text))

    for table in searched_maps(objects):
        for prefix in (key.removesuffix("repository") for key in table if key.endswith("repository")):
            written.update(QUALIFIED.findall(f"{table[prefix + 'repository']}:{table.get(prefix + 'tag') or '?'}"))

    return {full_name(image) for image in written}


def pulls_always(objects: list[dict]) -> bool:
    is_set = any("Always" in (table.get("imagePullPolicy"), table.get("pullPolicy")) for table in searched_maps(objects))
    without_policy = (container["image"] for container in containers(objects) if not container.get("imagePullPolicy"))
    return is_set or any(full_name(image).endswith(":latest") for image in without_policy)


def dismissal(images: set[str]) -> str:
    """The line of an inventory for images with a digest, for which no placeholder can be served."""
    return f"ignore_images = {json.dumps(sorted(image for image in images if '@' in image))}\n"


def check_images(site: Site, table: str, expected: set[str]) -> str:
    """Compares the lock's only chart or manifest with the expected images, and describes its images."""
    lock = site.locked()
    pinned = {image["name"] for image in lock["image"]}
    named = {reference["image"] for reference in lock[table][0].get("named", [])}

    if missing := sorted(image for image in expected if image not in named or ("@" not in image and image not in pinned)):
        raise Difference(f"the lock lacks {', '.join(missing)}")

    further = sorted(named - expected)
    return f"images: {len(expected)}" + (f", and also {', '.join(further)}" if further else "")
