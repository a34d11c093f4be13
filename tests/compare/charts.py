#!/usr/bin/env python3
"""Locks and builds each chart of a directory with its default values, and compares the images with `helm template`."""

import json
import sys
import tarfile
from pathlib import Path

import yaml
from comparison import KUBERNETES, PULLS, REGISTRY, Difference, Site, Verdict, cause, main, output
from images import check_images, dismissal, images_in, pulls_always


def files_of(packed: Path) -> set[str]:
    """The files of a packaged chart. helm renames and unpacks the dependencies, so they are omitted."""
    with tarfile.open(packed) as archive:
        names = {member.name.split("/", 1)[1] for member in archive if member.isfile()}
    return {name for name in names if not name.startswith("charts/")}


def check_files(site: Site, chart: Path) -> None:
    output(site.run("helm", "package", chart, "--destination", "packaged"))
    of_helm = files_of(next((site.directory / "packaged").iterdir()))
    of_bundle = files_of(site.blob(site.locked()["chart"][0]["sha256"]))

    if of_helm != of_bundle:
        raise Difference(f"only helm packs {sorted(of_helm - of_bundle)}, and only provision {sorted(of_bundle - of_helm)}")


def compare(site: Site, chart: Path) -> Verdict:
    rendered = site.run("helm", "template", "app", chart, "--namespace", "app", "--kube-version", KUBERNETES)
    release = f'[[charts]]\nname = "app"\nnamespace = "app"\nsource = {{ path = {json.dumps(str(chart))} }}\n'

    if rendered.returncode != 0:
        locked = site.lock(release)
        if locked.returncode != 3 or cause(rendered)[:60] not in " ".join(locked.stderr.split()):
            raise Difference(f"helm refuses it ({cause(rendered)}), and provision does not say so: {cause(locked)}")
        return Verdict("refused", cause(rendered)[:160])

    objects = [one for one in yaml.load_all(rendered.stdout, yaml.CBaseLoader) if isinstance(one, dict)]
    expected = images_in(objects)
    release += dismissal(expected)

    locked = site.lock(release, expected)
    needs_registry = PULLS in locked.stderr and pulls_always(objects)
    if needs_registry:
        locked = site.lock(release + REGISTRY, expected)
    output(locked)

    images = check_images(site, "chart", expected)
    site.build()
    if chart.is_dir():
        check_files(site, chart)
    return Verdict("remedied", f"set a registry; {images}") if needs_registry else Verdict("same", images)


if __name__ == "__main__":
    sys.exit(main(__doc__, ["helm"], compare))
