#!/usr/bin/env python3
"""inventories.py PROGRAM DIRECTORY: compares `provision init --from-ansible` with `ansible-inventory --list`.

Each subdirectory of DIRECTORY has one inventory of Kubespray, and may have group_vars and host_vars beside it. Every host and
variable must be converted with its value, or be named. The result must pass `provision validate`, unless the input has a fault
that this script finds too. No host is contacted. Exits with 1 on a difference. Needs ansible-inventory in PATH.
"""

import ipaddress
import json
import os
import re
import shlex
import subprocess
import sys
import tempfile
import tomllib
from collections import Counter
from dataclasses import dataclass
from pathlib import Path
from typing import Any

Table = dict[str, Any]

# Kubespray's playbooks add these groups, so their group_vars apply also when the inventory does not define them.
IMPLIED_GROUPS = {
    "kube_control_plane": {"children": {"kube-master": {}}},
    "kube_node": {"children": {"kube-node": {}}},
    "calico_rr": {"children": {"calico-rr": {}}},
    "k8s_cluster": {"children": {"k8s-cluster": {}, "kube_control_plane": {}, "kube_node": {}, "calico_rr": {}}},
}
LOGIN_PASSWORDS = ["ansible_password", "ansible_ssh_pass", "ansible_ssh_password"]
SUDO_PASSWORDS = ["ansible_become_password", "ansible_become_pass", "ansible_sudo_password", "ansible_sudo_pass"]
SSH_OPTIONS = ["ansible_ssh_args", "ansible_ssh_common_args", "ansible_ssh_extra_args"]
# Each key of a login with its variables. The first one that is set counts.
LOGIN_KEYS = {
    "ssh_address": ["ansible_ssh_host", "ansible_host"],
    "user": ["ansible_ssh_user", "ansible_user"],
    "port": ["ansible_ssh_port", "ansible_port"],
    "key_file": ["ansible_ssh_private_key_file", "ansible_private_key_file"],
}
# The values that describe what provision always does.
ALWAYS_TRUE = {
    "ansible_connection": ["ssh", "smart"],
    "ansible_become": ["true", "yes"],
    "ansible_become_method": ["sudo"],
    "ansible_become_user": ["root"],
}
REFERENCE = re.compile(r"\{\{\s*(\w+)\s*\}\}")


@dataclass
class Ansible:
    """The output of ansible-inventory."""

    listing: Table

    def members(self, group: str) -> list[str]:
        entry = self.listing.get(group, {})
        inherited = [host for child in entry.get("children", []) for host in self.members(child)]
        return list(dict.fromkeys(entry.get("hosts", []) + inherited))

    def cluster(self) -> list[str]:
        return list(dict.fromkeys(self.members("kube_control_plane") + self.members("kube_node") + self.members("etcd")))

    def variables(self, host: str) -> Table:
        return self.listing["_meta"]["hostvars"].get(host, {})

    def text(self, host: str, value: object) -> str:
        """The value with its references to other variables replaced."""
        variables = self.variables(host) | {"inventory_hostname": host, "inventory_hostname_short": host.split(".")[0]}
        text = str(value)
        for _ in range(8):
            text = REFERENCE.sub(lambda reference: str(variables.get(reference[1], reference[0])), text)
        return text

    def first(self, host: str, names: list[str]) -> str | None:
        values = (self.variables(host).get(name) for name in names)
        return next((self.text(host, value) for value in values if value not in (None, "")), None)

    def address(self, host: str) -> str:
        return self.first(host, ["ip", "access_ip", *LOGIN_KEYS["ssh_address"]]) or host

    def bastion(self) -> str | None:
        return "bastion" if "bastion" in self.members("all") else next(iter(self.members("bastion")), None)


@dataclass
class Conversion:
    """What `provision init` printed and wrote."""

    output: str
    text: str
    working_dir: Path

    def __post_init__(self) -> None:
        self.inventory = tomllib.loads(self.text)
        listed = self.text.partition("# These variables of Ansible")[2]
        self.listed = set(listed.split())
        self.notes = [line for line in self.output.splitlines() if line.startswith("Note:")]

    def host(self, name: str) -> Table | None:
        """The keys of a host with those of [defaults]."""
        own = next((host for host in self.inventory["hosts"] if host["name"] == name), None)
        if own is None:
            return None

        defaults = dict(self.inventory.get("defaults", {}))
        if "key_file" in own or "password_env" in own:
            defaults = {key: value for key, value in defaults.items() if key not in ("key_file", "password_env")}
        return {"ssh_address": own["address"]} | defaults | own

    def names(self, word: str, topic: str) -> bool:
        return any(topic in note and word in re.split(r"[\s,]+", note) for note in self.notes)


def run(command: list[str | Path], directory: Path) -> subprocess.CompletedProcess[str]:
    # Without the plugins `script` and `auto`, Ansible runs no program of an inventory.
    settings = {"ANSIBLE_INVENTORY_ENABLED": "yaml,ini", "ANSIBLE_INVENTORY_ANY_UNPARSED_IS_FAILED": "1", "NO_COLOR": "1"}
    environment = os.environ | settings | {"ANSIBLE_HOME": str(directory / "ansible")}
    return subprocess.run(command, cwd=directory, env=environment, stdin=subprocess.DEVNULL, capture_output=True, text=True)


def read_with_ansible(source: Path, directory: Path) -> Ansible | None:
    implied = directory / "implied.json"
    implied.write_text(json.dumps(IMPLIED_GROUPS))

    listed = run(["ansible-inventory", "-i", source, "-i", implied, "--list"], directory)
    return Ansible(json.loads(listed.stdout)) if listed.returncode == 0 else None


def fault_of_input(ansible: Ansible) -> tuple[str, str] | None:
    """Why no cluster can be built from the inventory, and a text that the error must have."""
    if not ansible.members("kube_control_plane"):
        return "it has no control plane", "kube_control_plane"

    addresses = [ansible.address(host) for host in ansible.cluster()]
    for address in addresses:
        try:
            is_usable = not ipaddress.ip_address(address).is_loopback
        except ValueError:
            is_usable = re.fullmatch(r"([\w-]+\.)*[a-zA-Z][\w-]*", address) is not None
        if not is_usable or addresses.count(address) > 1:
            return f"{address} cannot be the address of a node", address
    return None


def is_converted(name: str, host: str, keys: Table, ansible: Ansible, conversion: Conversion) -> bool:
    """Whether the new inventory has the value of this variable."""
    value = ansible.variables(host)[name]
    text = ansible.text(host, value)
    network = conversion.inventory.get("network", {})

    for key, names in LOGIN_KEYS.items():
        if name in names:
            is_relative = key == "key_file" and not text.startswith("~")
            return str(keys.get(key)) == (os.path.join(conversion.working_dir, text) if is_relative else text)
    if name in SSH_OPTIONS:
        return not text or is_jump_converted(text, keys)
    if name in ALWAYS_TRUE:
        return text.lower() in ALWAYS_TRUE[name]
    if name in LOGIN_PASSWORDS:
        return conversion.names(keys.get("password_env", ""), "password")
    if name in SUDO_PASSWORDS:
        return conversion.names(keys.get("sudo", {}).get("env", ""), "password")

    match name:
        case "ip" | "access_ip":
            return keys["address"] == text
        case "node_labels" if isinstance(value, dict):
            return keys["role"] == "etcd" or keys.get("labels", {}) == {key: ansible.text(host, own) for key, own in value.items()}
        case "node_taints" if isinstance(value, list):
            return keys["role"] == "etcd" or keys.get("taints", []) == [ansible.text(host, own) for own in value]
        case "kube_pods_subnet":
            return network.get("pods") == [text]
        case "kube_service_addresses":
            return network.get("services") == [text]
        case "kube_network_node_prefix":
            return str(network.get("node_prefix")) == text
        case "dns_domain" | "cluster_name":
            return network.get("domain") == text
    return name == "ansible_group_priority"


def is_jump_converted(options: str, keys: Table) -> bool:
    """Whether the options name each jump host of the new inventory, or its ssh_config."""
    jumps = keys.get("jump", [])
    hops = [jumps] if isinstance(jumps, dict) else jumps
    has_config = "-F" in shlex.split(options) and "ssh_config" in keys
    return has_config or (bool(hops) and all(hop["address"] in options and hop.get("user", "") in options for hop in hops))


def role_differences(host: str, keys: Table, ansible: Ansible, conversion: Conversion) -> list[str]:
    is_plane, is_worker, is_member = (host in ansible.members(group) for group in ("kube_control_plane", "kube_node", "etcd"))
    is_plane |= is_member and is_worker and conversion.names(host, "etcd")
    role = {(True, True): "both", (True, False): "control-plane", (False, True): "worker", (False, False): "etcd"}[is_plane, is_worker]
    differences = [] if keys["role"] == role else [f"role of {host}"]

    external = conversion.inventory.get("etcd", {}).get("hosts")
    runs_etcd = keys["name"] in external if external else is_plane
    if ansible.members("etcd") and runs_etcd != is_member:
        differences.append(f"etcd on {host}")
    return differences


def host_differences(host: str, ansible: Ansible, conversion: Conversion) -> list[str]:
    node_name = re.sub(r"[^a-z0-9.]", "-", host.lower())
    keys = conversion.host(node_name)
    if keys is None or (node_name != host and not conversion.names(host, "renamed")):
        return [f"host {host}"]

    differences = role_differences(host, keys, ansible, conversion)
    if ansible.bastion() not in (None, host) and "jump" not in keys:
        differences.append("bastion")

    variables = ansible.variables(host)
    converted = {name for name in variables if is_converted(name, host, keys, ansible, conversion)}
    referenced = {reference for name in converted for reference in REFERENCE.findall(str(variables[name]))}
    return differences + sorted(variables.keys() - converted - referenced - conversion.listed)


def copied_passwords(ansible: Ansible, conversion: Conversion) -> list[str]:
    copied = []
    for host in ansible.members("all"):
        public = {ansible.first(host, LOGIN_KEYS["user"]), host}
        for name in LOGIN_PASSWORDS + SUDO_PASSWORDS:
            password = ansible.first(host, [name])
            if password and password not in public and password in re.split(r"[\s\"',]+", conversion.text + conversion.output):
                copied.append(f"the value of {name} is shown")
    return copied


def differences(ansible: Ansible, conversion: Conversion) -> list[str]:
    cluster = ansible.cluster()
    others = [host for host in ansible.members("all") if host not in cluster and host != ansible.bastion()]

    all_differences = copied_passwords(ansible, conversion)
    all_differences += [f"host {host}" for host in others if not conversion.names(host, "not used")]
    all_differences += [difference for host in cluster for difference in host_differences(host, ansible, conversion)]
    if len(conversion.inventory["hosts"]) != len(cluster):
        all_differences.append("the number of hosts")
    return list(dict.fromkeys(all_differences))


def compare(program: Path, source: Path, directory: Path) -> tuple[str, str]:
    """The verdict, and its reason."""
    ansible = read_with_ansible(source, directory)
    init = run([program, "init", "--from-ansible", source], directory)
    output = init.stdout + init.stderr
    if ansible is None:
        has_place = init.returncode == 3 and re.search(r"\S:\d+: ", output)
        return ("refused", "Ansible refuses it too") if has_place else ("WRONG", "Ansible refuses it, and init names no line")

    if fault := fault_of_input(ansible):
        reason, expected = fault
        return ("refused", reason) if init.returncode == 3 and expected in output else ("WRONG", f"init does not say: {reason}")

    for result in (init, run([program, "validate"], directory)):
        if result.returncode != 0:
            problem = re.search(r"^ +[x×] (.*)", result.stderr, re.MULTILINE)
            return "REJECTED", problem[1] if problem else " ".join(result.stderr.split())

    missing = differences(ansible, Conversion(output, (directory / "inventory.toml").read_text(), directory))
    if missing:
        return "DROPPED", f"{len(missing)} neither converted nor named: {', '.join(missing[:4])}"
    return "ok", f"{len(ansible.cluster())} hosts"


def main() -> int:
    if len(sys.argv) != 3:
        print(__doc__, file=sys.stderr)
        return 64
    program, corpus = (Path(argument).resolve() for argument in sys.argv[1:])

    counts: Counter[str] = Counter()
    for case in sorted(path for path in corpus.iterdir() if path.is_dir()):
        sources = [path for path in case.iterdir() if path.is_file()]
        if len(sources) == 1:
            with tempfile.TemporaryDirectory() as directory:
                verdict, reason = compare(program, sources[0], Path(directory).resolve())
        else:
            verdict, reason = "WRONG", f"the directory has {len(sources)} files, and needs one"

        counts[verdict] += 1
        print(f"{verdict:8} {case.name}: {reason}", flush=True)

    print(f"{counts.total()} inventories:", ", ".join(f"{count} {verdict}" for verdict, count in counts.most_common()))
    return 0 if counts and counts.keys() <= {"ok", "refused"} else 1


if __name__ == "__main__":
    sys.exit(main())
