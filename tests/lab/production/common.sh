# shellcheck shell=bash disable=SC2034 # the scripts use these variables
# What the scripts with real components share. `name` is the name of the script and of its lab, and `steps` has all its steps.
: "${name:?}"
dir=$(realpath "${1:?usage: $name.sh DIR [STEP...]}")
shift
cd "$(dirname "$0")/../.." || exit
provision=${PROVISION_LAB_PROGRAM:+$(realpath "$PROVISION_LAB_PROGRAM")}
[ -n "$provision" ] || { cargo build --quiet --release; provision=$PWD/target/release/provision; }
to=$(find "${PROVISION_LAB_DIST:?needs release binaries}" -mindepth 1 -maxdepth 1 -name 'v*' -printf '%f\n' | sort -V | tail -n 1 | tr -d v)
if [ $# = 0 ]; then
    work=$(mktemp -d)
    is_temporary=1
else
    steps=("$@")
    work=${PROVISION_LAB_WORK:?needs a directory for the lab}
    mkdir -p "$work"
fi
servers=()
end() {
    [ ${#servers[@]} = 0 ] || { kill "${servers[@]}"; wait "${servers[@]}"; } || true
    [ -z "${is_temporary:-}" ] || { "$provision" lab down --name "$name" >/dev/null 2>&1; rm -rf "$work"; }
}
trap end EXIT
root=$PWD lab=$work/$name
export PROVISION_LAB_DIR=$work PROVISION_STATE=$work/state PROVISION_INVENTORY=$work/inventory.toml PROVISION_BUNDLE=$work/bundle
cd "$work" || exit

restricted='securityContext: {runAsNonRoot: true, runAsUser: 100, allowPrivilegeEscalation: false, capabilities: {drop: [ALL]},
    seccompProfile: {type: RuntimeDefault}}'

say() { printf '%5d s  %s\n' $SECONDS "$*"; }
fail() { echo "failed: $*" >&2; exit 1; }
on() { podman --runtime runc exec -i "provision-$name-$1" sh -c "$2"; }
k() { podman --runtime runc exec -i "provision-$name-cp1" kubectl --kubeconfig /etc/kubernetes/admin.conf "$@"; }
must() { # WHAT COMMAND...: must succeed within PROVISION_LAB_WAIT seconds
    local what=$1 until=$((SECONDS + ${PROVISION_LAB_WAIT:-600})) out
    shift
    until out=$("$@" 2>&1); do
        [ $SECONDS -lt $until ] || fail "not so: $what: $out"
        sleep 3
    done
    say "$what"
}
says() { local wanted=$1 out; shift; out=$("$@" 2>&1) || true; grep -qF -- "$wanted" <<<"$out" || { echo "$out"; return 1; }; }
settled() {
    must "the cluster is healthy" "$provision" status
    "$provision" plan --detailed-exitcode >plan.log 2>&1 || fail "the plan has changes: $(cat plan.log)"
    say "no changes"
}
use() { # DIRECTORY of the lab with an inventory and a bundle
    local network
    network=$(sed -n 's/^address = "\(.*\)\.11"$/\1/p' "$1/inventory.toml")
    sed "s/192\.0\.2\./$network./g" "$1/inventory.toml" >inventory.toml
    cp "$1/bundle.lock.toml" .
    ln -sfn "$1/bundle" bundle
}
forget() { # HOST INVENTORY: removes the tables of that host
    awk -v RS= -v ORS='\n\n' -v own="name = \"$1\"" '/^\[\[hosts\]\]/ { gone = index($0, own) } /^\[/ && !/^\[+hosts/ { gone = 0 } !gone' "$2" >other.toml
    mv other.toml "$2"
}
serve_helm() { # Starts the download site of helm, and adds it to with.toml.
    local archive=helm-v4.2.3-linux-amd64.tar.gz port
    mkdir -p www/linux-amd64 && cp "$("$root/tests/tools/helm.sh")" www/linux-amd64/
    (cd www && tar -c linux-amd64 | gzip -1 >$archive && sha256sum $archive >$archive.sha256sum)
    rm -f www.log
    python3 -u -m http.server --bind 127.0.0.1 --directory www 0 >www.log 2>&1 &
    servers+=($!)
    must "helm is served" grep -q ' port ' www.log
    port=$(sed -n 's/.* port \([0-9]*\) .*/\1/p' www.log)
    printf '[tools]\nhelm_version = "4.2.3"\n[sources]\nhelm = "http://127.0.0.1:%s"\n' "$port" >>with.toml
}
# systemd does this on a machine, and not in a container. Cilium and node_exporter need it.
share_mounts() { # NODE...
    local node
    for node; do
        on "$node" 'cat >/etc/systemd/system/shared-mounts.service && systemctl enable -q --now shared-mounts' <<<"[Unit]
Before=containerd.service
[Service]
Type=oneshot
ExecStart=mount --make-rshared /
[Install]
WantedBy=multi-user.target"
    done
}
run_steps() {
    for step in "${steps[@]}"; do
        say "-- $step"
        "$step"
    done
    say passed
}
