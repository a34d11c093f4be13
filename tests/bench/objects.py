"""objects.py pods|secrets FIRST LAST VERSION: prints the objects of size.sh for these namespaces.

Each namespace has ten applications of ten pods with a sidecar, or 100 Secrets. Each node has 30 pods.
"""
import json
import sys


def emit(api_version, kind, metadata, **fields):
    print(json.dumps({"apiVersion": api_version, "kind": kind, "metadata": metadata, **fields}))


def container(name, variables):
    probe = {"httpGet": {"path": "/healthz", "port": 8080}}
    return {
        "name": name,
        "image": f"registry.example/team/{name}:1.2.3",
        "env": [{"name": f"SERVICE_SETTING_{i}", "value": f"https://backend-{i}.example/api"} for i in range(variables)],
        "resources": {kind: {"cpu": "100m", "memory": "128Mi"} for kind in ("requests", "limits")},
        "readinessProbe": probe,
        "livenessProbe": probe,
    }


def node(name, version):
    images = [{"names": [f"registry.example/team/image-{i}:1.2.3"], "sizeBytes": 1} for i in range(50)]
    status = {"conditions": [{"type": "Ready", "status": "True"}], "nodeInfo": {"kubeletVersion": version}, "images": images}
    emit("v1", "Node", {"name": name}, status=status)


def applications(number, version):
    namespace = f"team-{number}"
    emit("v1", "Namespace", {"name": namespace})
    emit("v1", "ServiceAccount", {"name": "app", "namespace": namespace})
    spec = {"serviceAccountName": "app", "containers": [container("app", 15), container("proxy", 20)]}

    for pod in range((number - 1) * 100, number * 100):
        labels = {"app": f"app-{pod // 10}"}
        if pod % 30 == 0:
            node(f"node-{pod // 30}", version)
        if pod % 10 == 0:
            metadata, selector = {"name": labels["app"], "namespace": namespace}, {"matchLabels": labels}
            template = {"metadata": {"labels": labels}, "spec": spec}
            emit("apps/v1", "Deployment", metadata, spec={"replicas": 10, "selector": selector, "template": template})
            emit("policy/v1", "PodDisruptionBudget", metadata, spec={"maxUnavailable": 1, "selector": selector})
        emit("v1", "Pod", {"name": f"pod-{pod}", "namespace": namespace, "labels": labels}, spec={**spec, "nodeName": f"node-{pod // 30}"})


for team in range(int(sys.argv[2]), int(sys.argv[3]) + 1):
    if sys.argv[1] == "pods":
        applications(team, sys.argv[4])
    else:
        for secret in range(100):
            emit("v1", "Secret", {"name": f"secret-{secret}", "namespace": f"team-{team}"}, stringData={"key": "x" * 1000})
