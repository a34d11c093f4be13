"""Writes cluster.yaml and the upgrade procedures of KubeMarine for a lab. kubemarine.sh runs it in KubeMarine's venv.

Usage: kubemarine_config.py LAB_DIR DEBIAN_VERSION SITE_URL VERSION=REGISTRY_URL...     The first version is installed.
"""
import copy
import hashlib
import importlib.util
import sys
import tomllib
from pathlib import Path

import yaml

lab, debian, site = Path(sys.argv[1]), sys.argv[2], sys.argv[3]
registries = dict(argument.split("=") for argument in sys.argv[4:])
installed, *upgrades = registries
work = lab / "kubemarine"
inventory = tomllib.loads((lab / "inventory.toml").read_text())
resources = Path(importlib.util.find_spec("kubemarine").origin).parent / "resources/configurations"


def read(path):
    return yaml.safe_load(path.read_text())


def write(path, data):
    path.write_text(yaml.safe_dump(data, sort_keys=False))


def allow_versions(table):
    """Copies the last entry of the same minor version for each version of the lab that the table lacks."""
    for version in registries:
        same_minor = [key for key in table if key.startswith(f"v{version.rpartition('.')[0]}.")]
        if same_minor:
            table.setdefault(f"v{version}", copy.deepcopy(table[same_minor[-1]]))


def allow_lab():
    """Adds the lab's Debian and patch versions to KubeMarine's tables, because it refuses others. Its code is unchanged."""
    for path in (resources / "compatibility").rglob("*.yaml"):
        tables = read(path)
        for table in tables.values():
            allow_versions(table)
        write(path, tables)
    settings = read(resources / "globals.yaml")
    releases = settings["compatibility_map"]["distributives"]["debian"][0]["versions"]
    if debian not in releases:
        releases.append(debian)
    # KubeMarine accepts 10 polls of a failed pod. With five times as many polls, this is the same time.
    settings["pods"]["allowed_failures"] = 50
    write(resources / "globals.yaml", settings)


def download(name):
    """With the checksum, KubeMarine does not download a file that the host has."""
    return {"source": f"{site}/{name}", "sha1": hashlib.sha1((work / "site" / name).read_bytes()).hexdigest()}


def thirdparties(version):
    return {
        **{f"/usr/bin/{name}": download(f"{version}/{name}") for name in ("kubeadm", "kubelet", "kubectl")},
        "/usr/bin/etcd.tar.gz": download("etcd.tar.gz"),
        "/usr/bin/crictl.tar.gz": download("crictl.tar.gz"),
    }


def nodes():
    # KubeMarine runs CoreDNS only on workers.
    also = [] if any(host["role"] == "worker" for host in inventory["hosts"]) else ["worker"]
    return [
        {"name": host["name"], "address": host["address"], "internal_address": host["address"], "roles": [host["role"], *also]}
        for host in inventory["hosts"]
    ]


allow_lab()
CRI = 'plugins."io.containerd.grpc.v1.cri"'
# An upgrade keeps this image, so KubeMarine does not restart containerd.
pause = next(part["name"] for part in read(lab / "bundle/bundle.json")["artifacts"] if "/pause:" in part["name"])
# The default is a poll every 5 seconds.
poll = {"timeout": 1, "retries": 300}
# containerd 1.7 ignores a hosts.toml without a host, so the server is listed as a host too.
mirrors = list(registries.values())
write(work / "cluster.yaml", {
    # Without a balancer, this name is the first control plane on every host. KubeMarine installs no HAProxy and no keepalived.
    "cluster_name": f"api.{inventory['cluster']['name']}.internal",
    "node_defaults": {"username": "admin", "keyfile": str(lab / "id_ed25519")},
    "nodes": nodes(),
    "globals": {
        "expect": {"deployments": dict(poll), "pods": {"kubernetes": dict(poll), "plugins": dict(poll)}},
        "nodes": {"ready": dict(poll)},
    },
    "services": {
        "kubeadm": {
            "kubernetesVersion": f"v{installed}",
            "networking": {"podSubnet": "10.244.0.0/16", "serviceSubnet": "10.96.0.0/16"},
            "etcd": {"local": {"imageTag": inventory["etcd"]["image_tag"]}},
            "dns": {"imageTag": inventory["kubeadm"]["coredns_tag"]},
        },
        # CreateJob: on a busy machine, the test pod of an upgrade misses kubeadm's limit of 15 seconds.
        "kubeadm_flags": {"ignorePreflightErrors": ",".join([*inventory["kubeadm"]["ignore_preflight_errors"], "CreateJob"])},
        "kubeadm_kubelet": {
            "cgroupDriver": inventory["runtime"]["cgroup_driver"],
            # The task sysctl is skipped.
            "protectKernelDefaults": False,
            **inventory["kubelet"]["config"],
        },
        "kubeadm_kube-proxy": {"conntrack": {"maxPerCore": 0}},
        "sysctl": {"net.netfilter.nf_conntrack_max": {"value": 0, "install": False}},
        "cri": {
            "containerdConfig": {
                CRI: {"sandbox_image": pause, "restrict_oom_score_adj": True},
                # Debian's containerd has another default.
                f"{CRI}.cni": {"bin_dir": "/opt/cni/bin"},
            },
            "containerdRegistriesConfig": {
                name: {"server": mirrors[-1], **{f'host."{url}"': {"capabilities": ["pull", "resolve"]} for url in mirrors}}
                for name in ("registry.k8s.io", "docker.io")
            },
        },
        "packages": {
            "cache_versions": False,
            # The hosts have what KubeMarine needs of these, so it saves a run of apt.
            "mandatory": dict.fromkeys(("conntrack", "iptables", "openssl", "curl", "unzip", "semanage", "kmod"), False),
            "associations": {"containerd": {"package_name": "containerd"}},
        },
        "thirdparties": thirdparties(installed),
    },
    # The lab has no images of these two. The pod network is the bridge plugin.
    "plugins": {"calico": {"install": False}, "nginx-ingress-controller": {"install": False}},
})
for version in upgrades:
    write(work / f"upgrade-{version}.yaml", {
        "upgrade_plan": [f"v{version}"],
        # A drain deletes pods immediately. By default, it also ignores disruption budgets.
        "grace_period": 0,
        f"v{version}": {
            "thirdparties": thirdparties(version),
            "cri": {"containerdConfig": {CRI: {"sandbox_image": pause}}},
            "packages": {"associations": {"containerd": {"package_name": "containerd"}}},
        },
    })
