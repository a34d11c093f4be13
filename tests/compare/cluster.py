"""The API server of KUBECONFIG, for dry runs. Only empty namespaces and CRDs are really created, and they are removed."""

import collections
import json
import re
import secrets
from collections.abc import Iterator
from pathlib import Path

from comparison import Result, output, run

CRD = "CustomResourceDefinition"


def json_values(text: str) -> Iterator[dict]:
    decoder, rest = json.JSONDecoder(), text.lstrip()
    while rest:
        value, end = decoder.raw_decode(rest)
        yield value
        rest = rest[end:].lstrip()


class Cluster:
    def __init__(self, cache: str) -> None:
        self.cache = cache
        # Nothing that existed before has this label.
        self.label = {"provision.test/comparison": secrets.token_hex(8)}
        self.has_created = False

    def kubectl(self, *arguments: str | Path, stdin: str = "") -> Result:
        return run("kubectl", "--cache-dir", self.cache, *arguments, stdin=stdin)

    def version(self) -> str:
        return json.loads(output(self.kubectl("get", "--raw", "/version")))["gitVersion"].removeprefix("v").split("+")[0]

    def read(self, *source: str | Path, stdin: str = "") -> tuple[list[dict], str]:
        """The objects as kubectl decodes them, without a request, and its errors."""
        result = self.kubectl("annotate", "--local", *source, "provision.test/absent-", "-o", "json", stdin=stdin)
        return list(json_values(result.stdout)), result.stderr

    def dry_run(self, *arguments: str | Path, stdin: str = "") -> tuple[collections.Counter[str], str]:
        """The names of the objects that the server accepts, and the errors for others than those of a missing namespace."""
        result = self.kubectl("apply", "--dry-run=server", "-o", "name", *arguments, stdin=stdin)
        errors = [line for line in result.stderr.splitlines() if not re.match(r'Warning:|.*namespaces ".*" not found', line)]
        return collections.Counter(result.stdout.split()), " ".join(errors)

    def prepare(self, objects: list[dict]) -> None:
        """Creates the missing namespaces of these objects, and the missing CRDs among them that they use."""
        names = {one["metadata"].get("namespace") for one in objects} - {None, ""}
        needed = [{"apiVersion": "v1", "kind": "Namespace", "metadata": {"name": name, "labels": self.label}} for name in names]

        used = {(one["apiVersion"].split("/")[0], one["kind"]) for one in objects}
        definitions = [one for one in objects if one["kind"] == CRD and (one["spec"]["group"], one["spec"]["names"]["kind"]) in used]
        for definition in definitions:
            # Nothing would serve a webhook for conversions.
            spec = {key: value for key, value in definition["spec"].items() if key != "conversion"}
            needed.append(definition | {"metadata": definition["metadata"] | {"labels": self.label}, "spec": spec})

        if needed:
            self.has_created = True
            # `create` changes no object that exists. The dry runs report what is still missing.
            self.kubectl("create", "--validate=false", "-f", "-", stdin="\n".join(map(json.dumps, needed)))
        if definitions:
            self.kubectl("wait", "--for=condition=Established", "--timeout=30s", "crd", "-l", self.selector())

    def selector(self) -> str:
        return ",".join(f"{key}={value}" for key, value in self.label.items())

    def clean(self) -> None:
        if not self.has_created:
            return
        deleted = self.kubectl("delete", "crd,namespace", "-l", self.selector(), "--timeout=120s")
        if deleted.returncode != 0:
            raise SystemExit(f"failed to delete the namespaces and CRDs with the label {self.selector()}: {deleted.stderr}")
