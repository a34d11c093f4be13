#!/usr/bin/env python3
"""Locks, builds and verifies each archive of images in a directory, and compares the images with what skopeo reads."""

import bz2
import hashlib
import json
import re
import subprocess
import sys
import tempfile
from pathlib import Path

from comparison import Difference, Site, Verdict, cause, main, output
from images import full_name

NAME = "registry.example/compare/renamed:1"
REFERENCE = "org.opencontainers.image.ref.name"


def unpacked(site: Site, archive: Path) -> Path:
    if archive.is_dir():
        return archive
    directory = Path(tempfile.mkdtemp(dir=site.directory))
    output(site.run("tar", "-xf", archive, "-C", directory))
    return directory


def references(site: Site, files: Path) -> dict[str, str]:
    """skopeo's reference for each image that has a name and a tag, or for the only image under the name ""."""
    if (files / "version").exists():
        return {"": f"dir:{files}"}

    only, named = f"oci:{files}", {}
    is_of_docker = (files / "manifest.json").exists()
    if is_of_docker:
        # skopeo fails on a repeated layer, which Docker saves as a link.
        output(site.run("tar", "--dereference", "--hard-dereference", "-cf", "plain.tar", "-C", files, "."))
        only = "docker-archive:plain.tar"
        named = {tag: f"{only}:{tag}" for image in json.loads((files / "manifest.json").read_text()) for tag in image["RepoTags"] or []}

    if not named and (files / "index.json").exists():
        for entry in json.loads((files / "index.json").read_text())["manifests"]:
            annotations = entry.get("annotations", {})
            reference = annotations.get(REFERENCE, "")
            named[annotations.get("io.containerd.image.name", reference)] = only if is_of_docker else f"{only}:{reference}"

    tagged = {full_name(name): reference for name, reference in named.items() if re.fullmatch(r"(?!sha256:)[^@]+:[^@/]+", name)}
    return tagged or {"": only}


def content(manifest: dict, blobs: Path) -> list[str]:
    """The digest of an image's configuration, and that of each unpacked layer."""
    digests = []
    for descriptor in [manifest["config"], *(manifest["layers"] or [])]:
        # zstd also unpacks gzip, and copies what is not compressed.
        plain = subprocess.check_output(["zstd", "-dcf", blobs / descriptor["digest"].removeprefix("sha256:")])
        digests.append(hashlib.sha256(plain).hexdigest())
    return digests


def of_skopeo(site: Site, reference: str) -> list[str]:
    copy = Path(tempfile.mkdtemp(dir=site.directory))
    output(site.run("skopeo", "--insecure-policy", "--override-arch", "amd64", "copy", reference, f"dir:{copy}"))
    return content(json.loads((copy / "manifest.json").read_text()), copy)


def of_bundle(site: Site, bundle: Path, name: str) -> list[str]:
    """Older versions of skopeo find no manifest with Docker's media type in a layout, so this reads the blobs."""
    entries = json.loads((bundle / "index.json").read_text())["manifests"]
    digest = next(entry["digest"] for entry in entries if entry.get("annotations", {}).get(REFERENCE) == name)
    return content(json.loads(site.blob(digest).read_text()), site.blob(digest).parent)


def check(site: Site, archive: Path, expected: dict[str, str]) -> str:
    output(site.lock(f"[images]\narchives = [{json.dumps(str(archive))}]\n"))
    locked = {image["name"] for image in site.locked()["image"] if "source" in image and "@" not in image["name"]}
    if locked != expected.keys():
        raise Difference(f"the archive has {sorted(expected)}, and the lock {sorted(locked)}")

    bundle = site.build()
    site.verify()
    for name, reference in expected.items():
        if of_skopeo(site, reference) != of_bundle(site, bundle, name):
            raise Difference(f"{name} has another configuration or other layers in the bundle")
    return ", ".join(expected)


def check_refusal(site: Site, archive: Path, *words: str) -> None:
    locked = site.lock(f"[images]\narchives = [{json.dumps(str(archive))}]\n")
    if locked.returncode != 3 or not all(word in locked.stderr for word in words):
        raise Difference(f"expected a refusal with {' and '.join(map(repr, words))}: {cause(locked)}")


def compare(site: Site, archive: Path) -> Verdict:
    expected = references(site, unpacked(site, archive))
    corrected = site.directory / "corrected"

    if archive.suffix == ".bz2":
        check_refusal(site, archive, "bunzip2")
        corrected.write_bytes(bz2.decompress(archive.read_bytes()))
        return Verdict("remedied", f"unpacked it; {check(site, corrected, expected)}")
    if "" not in expected:
        return Verdict("same", check(site, archive, expected))

    check_refusal(site, archive, "without a name", "skopeo copy")
    output(site.run("skopeo", "--insecure-policy", "copy", expected[""], f"oci:{corrected}:{NAME}"))
    return Verdict("remedied", f"named the image; {check(site, corrected, {NAME: f'oci:{corrected}:{NAME}'})}")


if __name__ == "__main__":
    sys.exit(main(__doc__, ["skopeo", "tar", "zstd"], compare))
