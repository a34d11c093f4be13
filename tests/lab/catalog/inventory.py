"""The inventories of the trials, and the catalogue without what only running programs can show."""

import json
import pathlib
import re
import tomllib

HERE = pathlib.Path(__file__).resolve().parent
ROOT = HERE.parents[2]
# The component for a layer that another one needs.
NEEDED = {"storage": "local-path", "ingress": "traefik", "metrics": "metrics-server"}
TIMEOUT_S = 90


def read(path):
    return tomllib.loads(path.read_text())


def inline(value):
    if isinstance(value, dict):
        return "{" + ", ".join(f"{json.dumps(key)} = {inline(item)}" for key, item in value.items()) + "}"
    return "[" + ", ".join(map(inline, value)) + "]" if isinstance(value, list) else json.dumps(value, ensure_ascii=False)


def write(path, table):
    path.write_text("".join(f"{json.dumps(key)} = {inline(value)}\n" for key, value in table.items()))


CATALOG = {path.stem: read(path) for path in sorted((ROOT / "bundles/catalog").glob("*.toml"))}
SITE = read(HERE / "site.toml")


def layer(name):
    """A cluster keeps its pod network, so that of a trial is installed beside it."""
    return "other" if CATALOG[name]["layer"] == "cni" else CATALOG[name]["layer"]


def write_catalog(directory):
    """No operator sets a status, no check can pass, and the containers of the lab load no module."""
    directory.mkdir(exist_ok=True)
    for name, entry in CATALOG.items():
        kept = {key: value for key, value in entry.items() if key not in ("ready", "checks", "hosts", "network_policies", "mirror_port")}
        write(directory / f"{name}.toml", kept | {"layer": layer(name)})


def components(name):
    """By name, the settings of a component and of those that it needs. A file is not among the examples."""
    settings = {key: setting["example"] for key, setting in CATALOG[name].get("settings", {}).items() if not key.endswith("_file")}
    return {NEEDED[need]: {} for need in CATALOG[name].get("needs", [])} | {name: settings}


def components_of(platform):
    """The same for the table of an inventory."""
    tables = [{"name": value} if isinstance(value, str) else value for value in platform.values() if not isinstance(value, list)]
    return {table.pop("name"): table for table in tables}


def without_variant(name, settings):
    """A trial has only the pinned chart of a component, and a variant needs another one."""
    declared = CATALOG[name].get("settings", {})
    return {key: value for key, value in settings.items() if "variant" not in declared.get(key, {})}


def inventory(lab, chosen, charts, upstream, helm_version):
    """The inventory of the lab with these components."""
    table, platform = read(lab / "inventory.toml"), {"catalog": "catalog"}
    for name, settings in chosen.items():
        source = CATALOG[name]["source"]
        chart = source.get("chart") or source["oci"].rpartition("/")[2]
        own = {"name": name, "source": {"path": str(charts / chart)}, "timeout_s": TIMEOUT_S}
        platform.setdefault(layer(name), []).append(without_variant(name, settings) | own | SITE.get(name, {}).get("settings", {}))
    registries = re.findall(r"^\| `([^/`]+)/", (ROOT / "docs/src/reference/images.md").read_text(), re.MULTILINE)
    table["sources"] |= {"helm": upstream, "registries": {registry: upstream for registry in registries if "." in registry}}
    return table | {"platform": platform, "tools": {"helm_version": helm_version}}
