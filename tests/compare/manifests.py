#!/usr/bin/env python3
"""Locks and builds each directory of manifests in a directory, and compares the bundle's file with `kubectl apply -R`.

The API server of KUBECONFIG gets dry runs, and for their duration empty namespaces and CRDs.
"""

import collections
import functools
import json
import os
import re
import shutil
import signal
import sys
import tempfile
from pathlib import Path

from cluster import CRD, Cluster
from comparison import PULLS, REGISTRY, Difference, Result, Site, Verdict, cause, main
from images import check_images, dismissal, images_in, pulls_always

MOST_REFUSALS = 20
# The options of src/action/addons/manifest.sh.
AS_ON_A_NODE = ["--server-side", "--force-conflicts", "--field-manager=provision", "-f", "-"]
# What kubectl prints for an object that no cluster of this version accepts, and for one whose CRD is missing.
UNKNOWN_KIND = re.compile(r'no matches for kind "(\w+)" in version "([^"]+)"')


def identity(one: dict) -> tuple[str, ...]:
    metadata = one.get("metadata", {})
    return one["apiVersion"].rpartition("/")[0], one["kind"], metadata.get("namespace") or "default", metadata.get("name", "")


def contents(objects: list[dict]) -> dict[str, str]:
    """The name of each object by its content."""
    return {json.dumps(one, sort_keys=True): " ".join(identity(one)[1:]) for one in objects}


def is_true(cluster: Cluster, refusal: str, files: list[Path], objects: list[dict]) -> bool:
    """Whether kubectl confirms the cause for which provision refuses the last of these files."""
    if "is defined twice" in refusal:
        own, _ = cluster.read("-f", files[-1])
        return any(identity(one) == identity(other) and one != other for one in own for other in objects)

    _, errors = cluster.dry_run("-f", files[-1])
    return bool(errors)


def remedy(site: Site, cluster: Cluster, directory: Path, locked: Result, objects: list[dict]) -> str:
    """Checks the cause of a refusal, changes the directory as the hint says, and returns what it did."""
    refusal = locked.stderr[locked.stderr.find("Error:") :]
    files = [site.directory / name for name in re.findall(r"\binput/[^\s,:]+\.(?:ya?ml|json)", refusal)]
    if locked.returncode != 3 or "Hint:" not in refusal or not files or not is_true(cluster, refusal, files, objects):
        raise Difference(f"the refusal has no file, no hint or no true cause: {cause(locked)}")

    if files[-1].stem == "kustomization":
        rendered = site.run("kubectl", "kustomize", directory)
        if rendered.returncode == 0:
            shutil.rmtree(directory)
            directory.mkdir()
            (directory / "rendered.yaml").write_text(rendered.stdout)
            return "ran kustomize"

    text = files[-1].read_text()
    if "metadata.name" in refusal and "generateName:" in text:
        files[-1].write_text(re.sub(r"generateName: *(\S*?)-?$", r"name: \1", text, flags=re.MULTILINE))
        return "named objects"
    if "Hint: remove the object" in refusal:
        files[-1].write_text("\n---\n".join(part for part in text.split("\n---\n") if "kind: PodSecurityPolicy" not in part))
        return "removed objects"
    if api := re.search(r"Hint: change its apiVersion to (\S+?),", refusal):
        removed = re.search(r"no longer serves \w+ in (\S+)", refusal)[1]
        files[-1].write_text(text.replace(removed, api[1]))
        return "changed an apiVersion"

    files[-1].unlink()
    return "removed a file"


def lock(site: Site, cluster: Cluster, directory: Path, version: str) -> tuple[list[dict], list[str], str]:
    """Follows the hints until the directory locks. Returns its objects, the remedies, and the warnings of the lock."""
    remedies: list[str] = []
    for _ in range(MOST_REFUSALS):
        objects, _ = cluster.read("-R", "-f", directory)
        images = images_in(objects)
        tables = '[[manifests]]\nname = "app"\npath = "input"\n' + dismissal(images)

        locked = site.lock(tables, images, version)
        if PULLS in locked.stderr and pulls_always(objects):
            remedies.append("set a registry")
            locked = site.lock(tables + REGISTRY, images, version)
        if locked.returncode == 0:
            return objects, remedies, locked.stderr

        remedies.append(remedy(site, cluster, directory, locked, objects))
    raise Difference(f"still refused after {MOST_REFUSALS} remedies")


def check_order(objects: list[dict]) -> None:
    """The namespaces exist during a dry run, so the server cannot show that one comes too late."""
    used = set()
    for one in objects:
        if one["kind"] == "Namespace" and one["metadata"]["name"] in used:
            raise Difference(f"the namespace {one['metadata']['name']} comes after its objects")
        used.add(one["metadata"].get("namespace"))


def check_unknown_kinds(errors: str, warnings: str, objects: list[dict]) -> None:
    """An object of a kind that the cluster lacks fails `apply` at the site, so the lock has to name it."""
    defined = {one["spec"]["names"]["kind"] for one in objects if one["kind"] == CRD}
    unknown = {f"{version}/{kind}" for kind, version in UNKNOWN_KIND.findall(errors) if kind not in defined}
    if unnamed := sorted(api for api in unknown if api not in warnings):
        raise Difference(f"the server has no {', '.join(unnamed)}, and the lock does not say so")


def compare(cluster: Cluster, site: Site, source: Path) -> Verdict:
    directory = Path(shutil.copytree(source, site.directory / "input", symlinks=True))
    expected, remedies, warnings = lock(site, cluster, directory, cluster.version())
    site.build()
    packed = site.blob(site.locked()["manifest"][0]["sha256"]).read_text()

    objects, errors = cluster.read("-f", "-", stdin=packed)
    if errors:
        raise Difference(f"kubectl cannot read the bundle's file: {errors.strip()[:300]}")
    of_directory, of_bundle = contents(expected), contents(objects)
    if differing := {(of_directory | of_bundle)[content] for content in of_directory.keys() ^ of_bundle.keys()}:
        raise Difference(f"the bundle lacks or changes {', '.join(sorted(differing))}")
    check_order(objects)
    images = check_images(site, "manifest", images_in(expected))

    cluster.prepare(objects)
    from_directory, _ = cluster.dry_run("-R", "-f", directory)
    from_bundle, errors = cluster.dry_run(*AS_ON_A_NODE, stdin=packed)
    if refused := from_directory - from_bundle:
        raise Difference(f"the server accepts {', '.join(refused)} only from kubectl: {errors[:300]}")
    check_unknown_kinds(errors, warnings, objects)

    detail = f"{len(objects)} objects, {from_bundle.total()} accepted; {images}"
    if not remedies:
        return Verdict("same", detail)
    done = ", ".join(name if count == 1 else f"{name} ({count} times)" for name, count in collections.Counter(remedies).items())
    return Verdict("remedied", f"{done}; {detail}")


if __name__ == "__main__":
    if not os.environ.get("KUBECONFIG") and "--help" not in sys.argv:
        sys.exit("set KUBECONFIG to the kubeconfig of a cluster for tests")
    signal.signal(signal.SIGTERM, signal.default_int_handler)

    with tempfile.TemporaryDirectory() as cache:
        api_server = Cluster(cache)
        try:
            sys.exit(main(__doc__, ["kubectl"], functools.partial(compare, api_server)))
        finally:
            api_server.clean()
