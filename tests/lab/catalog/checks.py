"""What must hold for installed components. Each function yields the faults that it finds."""

import json
import re

from api import name_of, selects
from inventory import CATALOG, SITE
from simulation import NEVER, containers


def lacking_pods(cluster):
    """helm does not wait for all pods, nor for those of CronJobs."""
    for resource in ("deployments", "statefulsets", "daemonsets"):
        for item in cluster.api.items(f"/apis/apps/v1/{resource}"):
            status = item["status"]
            # A DaemonSet for no node does nothing.
            wanted = item["spec"].get("replicas", max(1, status.get("desiredNumberScheduled", 0)))
            ready = status.get("readyReplicas", status.get("numberReady", 0))
            if ready < wanted:
                yield f"{resource} {name_of(item)}: {ready} of {wanted} pods are ready"
    for job in cluster.api.items("/apis/batch/v1/jobs"):
        if not job["status"].get("succeeded"):
            yield f"the Job {name_of(job)} does not complete"
    for path, item in cluster.simulation.webhooks():
        if any(hook.get("matchConditions") != NEVER for hook in item.get("webhooks", [])):
            yield f"no pod serves {path}"


def foreign_pods(cluster, names):
    """Policies exempt only the namespaces that the components declare, and those of users may be isolated."""
    declared = {namespace for name in names for namespace in [CATALOG[name]["namespace"], *CATALOG[name].get("other_namespaces", [])]}
    for pod in cluster.simulation.pods():
        if pod["metadata"]["namespace"] not in declared:
            yield f"the pod {name_of(pod)} is outside the declared namespaces"


def wrong_declarations(cluster, name):
    """The resources, objects and ports that `ready`, `checks` and `metrics` of a component name must exist."""
    entry, later = CATALOG[name], SITE.get(name, {}).get("later", [])
    namespace, checks = entry["namespace"], entry.get("checks", [])
    wanted = [ready["resource"] for ready in entry.get("ready", []) + [check["ready"] for check in checks if "ready" in check]]
    for check in checks:
        wanted += [f"service/{service}" for service in re.findall("/services/([^:/]+)", check.get("path", ""))]
        if check["kind"] == "volume":
            wanted.append(f"storageclass/{check['class']}")
        if check["kind"] == "ingress":
            wanted += [f"ingressclass/{check['class']}", f"service/{check['service']}"]
    for what in sorted(set(wanted) - set(later)):
        yield from cluster.refusal("-n", namespace, "get", what)
    objects = [item for check in checks for item in check.get("objects", []) if item["kind"] not in later]
    if objects:
        text = json.dumps({"apiVersion": "v1", "kind": "List", "items": objects})
        yield from cluster.refusal("create", "--dry-run=server", "--validate=strict", "-f", "-", text=text)
    pods = [pod for pod in cluster.simulation.pods() if pod["metadata"]["namespace"] == namespace]
    for metrics in entry.get("metrics", []) if cluster.is_monitored or name != "cilium" else []:
        own = [container for pod in pods if selects(metrics["pods"], pod) for container in containers(pod)]
        if not any(port.get("name") == metrics["port"] for container in own for port in container.get("ports", [])):
            yield f"no pod with the labels {metrics['pods']} has a port {metrics['port']}"
