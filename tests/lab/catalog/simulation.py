"""Does to the objects of a cluster what kubelets, a storage driver and a load balancer would do, and runs no program.

A pod waits until a kubelet without a registry could start it: its node has the images, and the Secrets and ConfigMaps
that it needs exist. If that takes too long, the fault is recorded and the pod starts, so that one run finds all faults.
A webhook or an aggregated API counts as served once a pod of its Service has started.
"""

import datetime
import threading
import time

from api import Refused, name_of, path_of, selects

# A worker of the manual's walkthrough.
SIZE = {"cpu": "8", "memory": "16Gi"}
PATIENCE_S = 10
ADMISSION = "/apis/admissionregistration.k8s.io/v1"
API_SERVICES = "/apis/apiregistration.k8s.io/v1/apiservices"
NEVER = [{"name": "simulated", "expression": "false"}]


def now(form="%Y-%m-%dT%H:%M:%SZ"):
    return datetime.datetime.now(datetime.UTC).strftime(form)


def containers(pod):
    return pod["spec"].get("initContainers", []) + pod["spec"]["containers"]


def full_name(image):
    """The name under which containerd looks for an image."""
    name, _, digest = image.partition("@")
    first, _, rest = name.partition("/")
    if not rest or not (set(".:") & set(first) or first == "localhost"):
        first, rest = "docker.io", name
    if first == "docker.io" and "/" not in rest:
        rest = "library/" + rest
    if digest:
        return f"{first}/{rest.partition(':')[0]}@{digest}"
    return f"{first}/{rest}" if ":" in rest else f"{first}/{rest}:latest"


def references(pod):
    """The resource, the name and the keys of each Secret and ConfigMap without which the pod does not start."""
    # A kubelet ignores a volume that no container mounts.
    mounted = {mount["name"] for container in containers(pod) for mount in container.get("volumeMounts", [])}
    sources = [volume for volume in pod["spec"].get("volumes", []) if volume["name"] in mounted]
    sources += [source for volume in sources for source in volume.get("projected", {}).get("sources", [])]
    for container in containers(pod):
        sources += container.get("envFrom", []) + [variable.get("valueFrom", {}) for variable in container.get("env", [])]
    for source in sources:
        for field, wanted in source.items():
            if field.startswith(("secret", "configMap")) and not wanted.get("optional"):
                keys = [item["key"] for item in wanted.get("items", [wanted]) if "key" in item]
                yield "secrets" if field[0] == "s" else "configmaps", wanted.get("secretName") or wanted["name"], keys


class Simulation(threading.Thread):
    def __init__(self, api, images_of):
        super().__init__(daemon=True)
        self.api, self.images_of, self.images = api, images_of, {}
        self.real = {pod["metadata"]["uid"] for pod in api.items("/api/v1/pods")}
        self.nodes = [node["metadata"]["name"] for node in api.items("/api/v1/nodes")]
        # Nodes keep the images of earlier bundles. Only those of the current one count.
        self.bundled = set()
        # By pod, since when it waits, and why it would not have started.
        self.waiting, self.faults = {}, {}

    def pods(self):
        return [pod for pod in self.api.items("/api/v1/pods") if pod["metadata"]["uid"] not in self.real]

    def run(self):
        # A kubelet that an earlier run had suspended is not Ready for some seconds.
        status = {"capacity": SIZE, "allocatable": SIZE, "conditions": [{"type": "Ready", "status": "True", "lastHeartbeatTime": now()}]}
        for node in self.nodes:
            self.api.call("PATCH", f"/api/v1/nodes/{node}/status", {"status": status})
        renewed = 0
        while True:
            try:
                if time.monotonic() > renewed + 5:
                    self.renew_leases()
                    renewed = time.monotonic()
                self.step()
            # An object has changed meanwhile, or the API is busy.
            except (Refused, OSError) as error:
                print(f"  the simulation repeats a step: {str(error)[:300]}")
            time.sleep(0.5)

    def renew_leases(self):
        for node in self.nodes:
            path = f"/apis/coordination.k8s.io/v1/namespaces/kube-node-lease/leases/{node}"
            self.api.call("PATCH", path, {"spec": {"renewTime": now("%Y-%m-%dT%H:%M:%S.%fZ")}})

    def step(self):
        pods = self.pods()
        if not pods:
            return
        services = self.api.items("/api/v1/services")
        starting = []
        for pod in pods:
            if "deletionTimestamp" in pod["metadata"]:
                self.api.call("DELETE", path_of("pods", pod), {"gracePeriodSeconds": 0})
            elif pod["status"]["phase"] == "Pending" and "nodeName" in pod["spec"] and self.can_start(pod):
                starting.append(pod)
        self.serve(services, starting + [pod for pod in pods if pod["status"]["phase"] == "Running"])
        for pod in starting:
            self.start_pod(pod)
        self.provide_volumes()
        for service in services:
            if service["spec"]["type"] == "LoadBalancer" and not service["status"]["loadBalancer"]:
                status = {"loadBalancer": {"ingress": [{"ip": "192.0.2.64"}]}}
                self.api.call("PATCH", path_of("services", service) + "/status", {"status": status})

    def has_image(self, node, image):
        if image not in self.images.get(node, ()):
            self.images[node] = self.images_of(node)
        return image in self.bundled and image in self.images[node]

    def obstacles(self, pod):
        for container in containers(pod):
            if not self.has_image(pod["spec"]["nodeName"], full_name(container["image"])):
                yield f"its node lacks the image {container['image']}"
            if container["imagePullPolicy"] == "Always":
                yield f"the image {container['image']} is always pulled, and there is no registry"
        for resource, name, keys in references(pod):
            found = self.api.get(f"/api/v1/namespaces/{pod['metadata']['namespace']}/{resource}/{name}")
            if found is None:
                yield f"{resource}/{name} does not exist"
            else:
                data = found.get("data", {}) | found.get("binaryData", {})
                yield from (f"{resource}/{name} has no key {key}" for key in keys if key not in data)

    def can_start(self, pod):
        obstacles = sorted(set(self.obstacles(pod)))
        if obstacles and time.monotonic() < self.waiting.setdefault(pod["metadata"]["uid"], time.monotonic()) + PATIENCE_S:
            return False
        self.faults[name_of(pod)] = obstacles
        return True

    def start_pod(self, pod):
        stays = pod["spec"]["restartPolicy"] == "Always"

        def state(container, runs):
            ended = {"terminated": {"exitCode": 0, "reason": "Completed", "startedAt": now(), "finishedAt": now()}}
            common = {"name": container["name"], "image": container["image"], "imageID": "", "restartCount": 0}
            return common | {"ready": stays, "state": {"running": {"startedAt": now()}} if runs else ended}

        conditions = {"PodScheduled": True, "Initialized": True, "ContainersReady": stays, "Ready": stays}
        status = {
            "phase": "Running" if stays else "Succeeded",
            "startTime": now(),
            "conditions": [{"type": kind, "status": str(holds), "lastTransitionTime": now()} for kind, holds in conditions.items()],
            "initContainerStatuses": [state(container, False) for container in pod["spec"].get("initContainers", [])],
            "containerStatuses": [state(container, stays) for container in pod["spec"]["containers"]],
        }
        self.api.call("PATCH", path_of("pods", pod) + "/status", {"status": status})

    def webhooks(self):
        """The path and the object of each configuration of webhooks."""
        for resource in ("validatingwebhookconfigurations", "mutatingwebhookconfigurations"):
            for item in self.api.items(f"{ADMISSION}/{resource}"):
                yield f"{ADMISSION}/{resource}/{item['metadata']['name']}", item

    def serve(self, services, running):
        """Lets the webhooks of these pods accept everything, and lets the API server itself answer for their APIs."""

        def has_pod(service):
            own = (pod for pod in running if pod["metadata"]["namespace"] == service["metadata"]["namespace"])
            return "selector" in service["spec"] and any(selects(service["spec"]["selector"], pod) for pod in own)

        served = {name_of(service) for service in services if has_pod(service)}

        def is_served(client):
            return bool(client.get("service")) and name_of({"metadata": client["service"]}) in served

        for path, item in self.webhooks():
            hooks = [hook for hook in item.get("webhooks", []) if is_served(hook["clientConfig"])]
            if any(hook.get("matchConditions") != NEVER for hook in hooks):
                for hook in hooks:
                    hook["matchConditions"] = NEVER
                self.api.call("PATCH", path, {"webhooks": item["webhooks"]})
        for item in self.api.items(f"{API_SERVICES}?labelSelector=!kube-aggregator.kubernetes.io/automanaged"):
            if is_served(item["spec"]):
                local = {"service": None, "caBundle": None, "insecureSkipTLSVerify": None}
                self.api.call("PATCH", f"{API_SERVICES}/{item['metadata']['name']}", {"spec": local})

    def provide_volumes(self):
        for claim in self.api.items("/api/v1/persistentvolumeclaims"):
            spec, name = claim["spec"], f"pvc-{claim['metadata']['uid']}"
            if spec.get("volumeName") or not spec.get("storageClassName") or self.api.get(f"/api/v1/persistentvolumes/{name}"):
                continue
            if self.api.get(f"/apis/storage.k8s.io/v1/storageclasses/{spec['storageClassName']}"):
                volume = {key: spec[key] for key in ("accessModes", "storageClassName", "volumeMode")}
                volume["claimRef"] = {key: claim["metadata"][key] for key in ("namespace", "name", "uid")}
                volume |= {"capacity": spec["resources"]["requests"], "hostPath": {"path": "/simulated"}}
                self.api.call("POST", "/api/v1/persistentvolumes", {"metadata": {"name": name}, "spec": volume})
