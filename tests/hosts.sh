#!/usr/bin/env bash
# tests/hosts.sh --confirm CLUSTER -i INVENTORY -b BUNDLE [--outside HOST:PORT] [--image IMAGE] [-- SSH OPTIONS]
#
# Checks that a cluster works on your own hosts. It installs the cluster, REBOOTS ALL HOSTS AT ONCE, and then takes the
# link of each down for three seconds. After each, and without an apply, `status` must be healthy, and a pod on every
# node must reach the other pods, a Service, DNS and the server --outside. At the end, `plan` must have no changes.
#
# Use it on test hosts only. It needs Python 3.11, a login with `ssh` that asks nothing, and sudo without a password.
# PROVISION_BIN is the binary, and PROVISION_WAIT_S the limit of each wait (600).
set -euo pipefail
root=$(cd "$(dirname "$0")/.." && pwd)
provision=${PROVISION_BIN:-provision} limit=${PROVISION_WAIT_S:-600} namespace=provision-hosts
confirm='' inventory='' bundle='' outside=() image=docker.io/library/busybox:1.36
fail() { echo "tests/hosts.sh: $*" >&2; exit 1; }
usage() { sed -n '2s/^# /usage: /p' "$0" >&2; exit 64; }
while [ $# -gt 0 ] && [ "$1" != -- ]; do
    [ $# -ge 2 ] || usage
    case $1 in
    --confirm) confirm=$2 ;;
    -i) inventory=$2 ;;
    -b) bundle=$2 ;;
    --outside) outside+=("$2") ;;
    --image) image=$2 ;;
    *) usage ;;
    esac
    shift 2
done
options=("${@:2}")
[ -n "$inventory" ] && [ -n "$bundle" ] || usage

listed=$("$provision" validate -i "$inventory" --format json | python3 -c '
import json, sys
inventory = json.load(sys.stdin)["inventory"]
print(inventory["cluster"]["name"])
for node in inventory["nodes"]:
    print(node["name"], node["role"], node["address"], node["user"], node["ssh_address"], node["port"])
') || fail "failed to read $inventory: run \`provision validate\`"
skips_dns=$(python3 -c '
import sys, tomllib
skipped = tomllib.load(sys.stdin.buffer).get("kubeadm", {}).get("skip_phases", [])
print("addon" in skipped or "addon/coredns" in skipped)
' <"$inventory") || fail "failed to read kubeadm.skip_phases of $inventory: this needs Python 3.11 or later"
cluster=${listed%%$'\n'*}
[ "$confirm" = "$cluster" ] || { echo "this reboots every host of $cluster: add --confirm $cluster" >&2; exit 5; }
declare -A addresses logins ports
hosts=() nodes=0 plane=''
while read -r name role address user ssh_address port; do
    hosts+=("$name")
    addresses[$name]=$address logins[$name]=$user@$ssh_address ports[$name]=$port
    [ "$role" = etcd ] || nodes=$((nodes + 1))
    [ "$role" = etcd ] || [ "$role" = worker ] || plane=${plane:-$name}
done <<<"${listed#*$'\n'}"

on() { # HOST ARGUMENT...: runs the script on standard input as root. The login shell parses neither.
    local host=$1 script said
    shift
    script=$(cat)
    said=$(printf '{\nexport PATH=/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin\nset -- %s\n%s\n} </dev/null\n' "${*@Q}" "$script" |
        ssh "${options[@]}" -o BatchMode=yes -o ConnectTimeout=5 -p "${ports[$host]}" "${logins[$host]}" sudo -n sh 2>&1) ||
        { echo "$host: $said" >&2; return 1; }
}
until_ok() { # WHAT COMMAND...
    local what=$1 end=$((SECONDS + limit)) said
    shift
    until said=$("$@" 2>&1); do
        [ $SECONDS -lt $end ] || fail "timed out after $limit s waiting for $what:"$'\n'"$said"
        sleep 5
    done
}
# Each disturbance removes this file when it is over.
is_over() { on "$1" <<<'[ ! -e /run/provision-hosts ]'; }
disturb() { # SCRIPT: starts it on all hosts, with the address of the host as $1, and waits for its end
    local host
    for host in "${hosts[@]}"; do
        on "$host" "${addresses[$host]}" <<END
cat >/run/provision-hosts <<'SCRIPT'
$1
SCRIPT
systemd-run --quiet --collect sh -c 'sleep 3; . /run/provision-hosts' sh "\$1"
END
    done
    for host in "${hosts[@]}"; do until_ok "$host to return" is_over "$host"; done
    until_ok "a healthy cluster" "$provision" status -i "$inventory"
}
create_pods() {
    on "$plane" "$namespace" "$image" <<'END'
export KUBECONFIG=/etc/kubernetes/admin.conf
kubectl apply -f - <<OBJECTS
{"apiVersion": "v1", "kind": "List", "items": [
 {"apiVersion": "v1", "kind": "Namespace", "metadata": {"name": "$1"}},
 {"apiVersion": "v1", "kind": "Service", "metadata": {"name": "provision-verify", "namespace": "$1"},
  "spec": {"selector": {"app": "provision-verify"}, "ports": [{"port": 8080}]}},
 {"apiVersion": "apps/v1", "kind": "DaemonSet", "metadata": {"name": "web", "namespace": "$1"},
  "spec": {"selector": {"matchLabels": {"app": "provision-verify"}}, "template": {
   "metadata": {"labels": {"app": "provision-verify"}},
   "spec": {"tolerations": [{"operator": "Exists"}], "terminationGracePeriodSeconds": 0,
    "securityContext": {"runAsNonRoot": true, "runAsUser": 65534, "seccompProfile": {"type": "RuntimeDefault"}},
    "containers": [{"name": "http", "image": "$2", "command": ["/bin/sh", "-c", "exec busybox httpd -f -p 8080 -h /etc"],
     "securityContext": {"allowPrivilegeEscalation": false, "capabilities": {"drop": ["ALL"]}}}]}}}}]}
OBJECTS
END
}
pods_connect() {
    local servers=("${outside[@]}")
    # A cluster may be installed without CoreDNS.
    if [ "$skips_dns" = True ]; then
        echo "   the inventory skips CoreDNS, so no name is resolved"
    else
        servers+=("provision-verify.$namespace.svc:8080")
    fi
    on "$plane" "$namespace" "$limit" "$nodes" "${servers[@]}" <"$root/src/action/network/test_pod_network.sh" |
        awk '{ print } /^no-signals / { denied = 1 } END { exit denied }'
}
step() { echo "== $1 (at $SECONDS s)"; }

step "install"
"$provision" apply -y -i "$inventory" -b "$bundle"
step "reboot all hosts"
disturb 'systemctl reboot'
until_ok "the test pods to be created" create_pods
pods_connect
step "take all links down and up"
# A default route is not ours, but SSH may need it, and ifupdown does not restore it.
# shellcheck disable=SC2016 # The host expands it.
disturb 'link=$(ip -o address show to "$1" | { read -r _ link _; echo "$link"; })
default=$(ip route show default dev "$link")
ip link set "$link" down; sleep 3; ip link set "$link" up
[ -z "$default" ] || ip route add $default dev "$link"
! systemctl is-active --quiet systemd-networkd || networkctl reconfigure "$link"
rm /run/provision-hosts'
pods_connect
on "$plane" "$namespace" <<<'kubectl --kubeconfig /etc/kubernetes/admin.conf delete namespace "$1" --wait=false'
step "plan"
until_ok "a plan without changes" "$provision" plan --detailed-exitcode -i "$inventory" -b "$bundle"
step "the cluster works on these hosts"
