"""Tries components on the lab of catalog.sh. Arguments: provision, helm, the lab, the charts, and the components."""

import json
import os
import pathlib
import shutil
import signal
import subprocess
import sys
import textwrap
import time

import checks
import inventory
import upstream
from api import Api
from inventory import CATALOG, SITE
from simulation import Simulation, full_name

SYSTEM_NAMESPACES = {"default", "kube-system", "kube-public", "kube-node-lease"}


class Failed(Exception):
    pass


def run(*command, text="", **options):
    done = subprocess.run(command, input=text, capture_output=True, text=True, check=False, **options)
    if done.returncode != 0:
        raise Failed("\n".join((done.stdout + done.stderr).splitlines()[-25:]))
    return done.stdout


def on(node, *command, text=""):
    podman = ["podman", "--runtime", "runc", "exec", "-i", "-e", "KUBECONFIG=/etc/kubernetes/admin.conf"]
    return run(*podman, f"provision-catalog-{node}", *command, text=text)


def await_none(faults, seconds):
    until = time.monotonic() + seconds
    while (found := list(faults())) and time.monotonic() < until:
        time.sleep(0.5)
    return found


class Cluster:
    """The cluster of the lab. Inside `with`, its kubelets are stopped by a signal, and its control plane goes on."""

    def __init__(self, lab):
        address = inventory.read(lab / "inventory.toml")["hosts"][0]["address"]
        self.api = Api(address, json.loads(on("cp1", "kubectl", "config", "view", "--raw", "-o", "json")))
        self.simulation = Simulation(self.api, lambda node: set(on(node, "ctr", "-n", "k8s.io", "images", "ls", "-q").split()))
        self.is_monitored = False

    def signal_kubelets(self, name):
        for node in self.simulation.nodes:
            on(node, "systemctl", "kill", "--kill-whom=main", f"--signal={name}", "kubelet")

    def __enter__(self):
        self.signal_kubelets("STOP")
        self.simulation.start()
        return self

    def __exit__(self, *_):
        self.signal_kubelets("CONT")

    def refusal(self, *arguments, text=""):
        try:
            on("cp1", "kubectl", *arguments, text=text)
        except Failed as error:
            yield str(error)

    def create_namespace(self, name):
        if not self.api.get(f"/api/v1/namespaces/{name}"):
            self.api.call("POST", "/api/v1/namespaces", {"metadata": {"name": name}})

    def prepare(self, name):
        """Creates the Secrets and ConfigMaps of site.toml."""
        namespace, site = CATALOG[name]["namespace"], SITE.get(name, {})
        for what, keys in (site.get("first", {}) | site.get("written", {})).items():
            self.create_namespace(namespace)
            resource, _, own = what.partition("/")
            item = {"metadata": {"name": own}, "data": dict.fromkeys(keys, "")}
            self.api.call("POST", f"/api/v1/namespaces/{namespace}/{resource}", item)

    def start_cron_jobs(self):
        for item in self.api.items("/apis/batch/v1/cronjobs"):
            name, namespace = item["metadata"]["name"], item["metadata"]["namespace"]
            on("cp1", "kubectl", "-n", namespace, "create", "job", f"{name[:50]}-now", f"--from=cronjob/{name}")

    def explain(self):
        """Why pods were not created, or would not have started."""
        yield from (f"{pod}: {'; '.join(why)}" for pod, why in list(self.simulation.faults.items()) if why)
        self.simulation.faults.clear()
        for event in self.api.items("/api/v1/events?fieldSelector=type=Warning,reason=FailedCreate"):
            # A controller may try before helm has created the rest of the release.
            if "violates PodSecurity" in event["message"]:
                yield event["message"]

    def clear(self, hooks):
        """Removes all releases, the newest first, and what they leave."""
        secrets = self.api.items("/api/v1/secrets?labelSelector=owner=helm")
        secrets.sort(key=lambda secret: -int(secret["metadata"]["resourceVersion"]))
        for namespace, release in dict.fromkeys((s["metadata"]["namespace"], s["metadata"]["labels"]["name"]) for s in secrets):
            on("cp1", "helm", "uninstall", "-n", namespace, release, "--timeout=60s", *([] if hooks else ["--no-hooks"]))
        for path, _ in self.simulation.webhooks():
            self.api.call("DELETE", path)
        self.api.call("DELETE", "/apis/apiextensions.k8s.io/v1/customresourcedefinitions")

        def namespaces():
            return {item["metadata"]["name"] for item in self.api.items("/api/v1/namespaces")} - SYSTEM_NAMESPACES

        for name in namespaces():
            self.api.call("DELETE", f"/api/v1/namespaces/{name}")
        if left := await_none(lambda: [*namespaces(), *(pod["metadata"]["name"] for pod in self.simulation.pods())], 90):
            raise Failed(f"these namespaces and pods stay: {left}")
        self.api.call("DELETE", "/api/v1/persistentvolumes")
        self.api.call("DELETE", "/api/v1/namespaces/kube-system/events")


class Trials:
    def __init__(self, program, helm, lab, charts):
        self.program, self.lab, self.charts, self.work = program, lab, charts, lab.parent / "trial"
        self.upstream = upstream.serve(helm, lab / "bundle")
        self.work.mkdir(exist_ok=True)
        inventory.write_catalog(self.work / "catalog")

    def provision(self, *arguments):
        return run(self.program, *arguments, cwd=self.work, env=os.environ | {"PASSWORD": "lab"})

    def chosen(self, name):
        if name != "production":
            return {own: settings for one in name.split(",") for own, settings in inventory.components(one).items()}
        shutil.rmtree(self.work / "new", ignore_errors=True)
        self.provision("init", "--profile", "production", "new")
        return inventory.components_of(inventory.read(self.work / "new/inventory.toml")["platform"])

    def bundle(self, chosen):
        """Builds the bundle, and returns the names of its images."""
        inventory.write(self.work / "inventory.toml", inventory.inventory(self.lab, chosen, self.charts, *self.upstream))
        shutil.copy(self.lab / "bundle.lock.toml", self.work)
        shutil.rmtree(self.work / "bundle", ignore_errors=True)
        self.provision("bundle", "lock", "--update", "helm", "--update", "charts")
        self.provision("bundle", "build")
        self.provision("bundle", "sign", "bundle", "--key", self.lab / "signer.key", "--password-env", "PASSWORD")
        return {full_name(image["name"]) for image in inventory.read(self.work / "bundle.lock.toml")["image"]}

    def faults(self, cluster, name):
        chosen = self.chosen(name)
        cluster.simulation.bundled = self.bundle(chosen)
        cluster.is_monitored = any(CATALOG[own]["layer"] == "monitoring" for own in chosen)
        for own in chosen:
            cluster.prepare(own)
        self.provision("apply", "-y", "-b", "bundle", "--known-hosts", self.lab / "known_hosts")
        cluster.start_cron_jobs()
        yield from await_none(lambda: checks.lacking_pods(cluster), 30)
        yield from checks.foreign_pods(cluster, chosen)
        for own in chosen:
            yield from checks.wrong_declarations(cluster, own)
        self.provision("plan", "--detailed-exitcode", "-b", "bundle", "--known-hosts", self.lab / "known_hosts")

    def passes(self, cluster, name):
        begun, faults = time.monotonic(), []
        try:
            faults.extend(self.faults(cluster, name))
            faults.extend(cluster.explain())
            cluster.clear(hooks=True)
            faults.extend(cluster.explain())
        except Failed as error:
            faults.extend([str(error), *cluster.explain()])
            cluster.clear(hooks=False)
        print(f"{time.monotonic() - begun:4.0f} s  {name}: {'FAILED' if faults else 'passed'}")
        for text in dict.fromkeys(faults):
            print(textwrap.indent(text, " " * 8))
        return not faults


def main(program, helm, lab, charts, *names):
    if unknown := {one for name in names if name != "production" for one in name.split(",")} - set(CATALOG):
        sys.exit(f"the catalogue has no {', '.join(unknown)}")
    signal.signal(signal.SIGTERM, lambda *_: sys.exit(143))
    trials = Trials(program, helm, pathlib.Path(lab), pathlib.Path(charts))
    with Cluster(trials.lab) as cluster:
        cluster.clear(hooks=False)
        failed = [name for name in names or [*CATALOG, "production"] if not trials.passes(cluster, name)]
    sys.exit(f"failed: {' '.join(failed)}" if failed else 0)


if __name__ == "__main__":
    main(*sys.argv[1:])
