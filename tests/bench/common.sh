# shellcheck shell=bash
# What the benchmarks of the lab share. `name` is the name of the lab.
# PROVISION_LAB_PROGRAM: the program to measure; by default, the static release binary is built
# PROVISION_LAB_DIST: a directory for each version of Kubernetes; by default, the lab selects its source
: "${name:?}"
for p in jq curl openssl iproute2; do dpkg-query -W "$p" >/dev/null 2>&1 || apt-get -qq install -y --no-install-recommends --no-remove "$p" >/dev/null; done
[ -n "${PROVISION_LAB_PROGRAM:-}" ] || { tests/checks/static.sh >/dev/null && PROVISION_LAB_PROGRAM=$PWD/target/$(rustc -vV | sed -n 's/^host: //p')/release/provision; }
provision=$PROVISION_LAB_PROGRAM work=$(mktemp -d) reader=''
lab=$work/$name
export PROVISION_LAB_PROGRAM PROVISION_LAB_DIR=$work PROVISION_STATE=$work/state
newest=$(cd "${PROVISION_LAB_DIST:-/nonexistent}" 2>/dev/null && printf '%s\n' v*/kubeadm | sed 's/^v//; s,/.*,,' | sort -V | tail -n 1) || true
newest=${newest:-1.20.5}
end_readers() {
    local pid
    for pid in $reader; do { kill "$pid" && wait "$pid"; } 2>/dev/null || true; done
    reader=''
}
down() { end_readers; "$provision" lab down --name "$name" >/dev/null 2>&1; rm -rf "$PROVISION_STATE"; }
trap 'down; rm -rf "$work"' EXIT
trap 'exit 130' INT TERM HUP

quietly() { "$@" >"$work/out" 2>"$work/err" || { echo "failed: $*"; tail -n 30 "$work/out" "$work/err"; return 1; } >&2; }
up() { down; quietly "$provision" lab up --name "$name" --no-apply "$@"; sync; } # ARGUMENTS OF `lab up`
seconds() { local begun; begun=$(date +%s%3N); quietly "$@" || return; echo "$(($(date +%s%3N) - begun))e-3"; }
address() { awk -F'"' -v n="$1" '/^name/ {h=$2} /^address/ && h == n {print $2}' "$lab/inventory.toml"; }
on() { ssh -q -i "$lab/id_ed25519" -o StrictHostKeyChecking=no -o UserKnownHostsFile=/dev/null -o LogLevel=ERROR "admin@$(address "$1")" sudo sh; }
kubectl_() { echo "kubectl --kubeconfig /etc/kubernetes/admin.conf $*" | on cp1; }
applied() { seconds "$provision" apply -y --format json -i "$1/inventory.toml" -b "$1/bundle" "${@:2}"; } # DIRECTORY ARGUMENT...
# The processor time of all commands that have ended over SSH, in hundredths of a second. The kernel adds it to that of sshd.
ticks() { podman --runtime runc exec "provision-$name-$1" sh -c 'cat "/proc/$(systemctl show -p MainPID --value ssh)/stat"' | awk '{ print $16 + $17 }'; }
# The profile of the last `applied`: its phases, and the steps of the same name that took longest in all.
profile() {
    grep '^{' "$work/err" | jq -sr '([.[] | select(.event == "phase-ended") | "\(.phase) \(.seconds | round)"] | "  seconds of phases: " + join(", ")),
        ([.[] | select(.event == "step-ended" and (.step | test("^(distribute|runtime|images|prepare|cni)/") | not)) | .step |= sub("/[^/]*/"; "/")] | group_by(.step) |
            map({step: .[0].step, seconds: map(.seconds) | add, count: length}) | sort_by(-.seconds)[:14] |
            "  seconds of steps: " + (map("\(.step) \(.seconds | round) in \(.count)") | join(", "))),
        (.[] | select(.event == "note" and .step == "distribute") | "  " + .text)'
}

# The node port of each Deployment of tests/lab/web.yaml and of unbudgeted.yaml.
declare -A ports=([web]=30080 [single]=30081 [pair]=30082)
ask() { curl --noproxy '*' -sf -m 5 -o /dev/null "http://$2:${ports[$1]}/hostname"; } # APPLICATION ADDRESS
read_() { # APPLICATION ADDRESS...: appends a line for each request, so that a kill loses none.
    local a begun
    while :; do
        for a in "${@:2}"; do
            begun=${EPOCHREALTIME/,/.}
            if ask "$1" "$a"; then echo "answered $begun"; else echo "failed $begun"; fi
            sleep 0.2
        done
    done >"$work/reads-$1"
}
# Prints the failed requests, all requests, and the seconds from each failed request to the next request.
outage() { # APPLICATION
    awk 'last == "failed" { down += $2 - since } { failed += $1 == "failed"; last = $1; since = $2 }
        END { printf "%d %d %.1f\n", failed, NR, down }' "$work/reads-$1"
}
create() { # FILE
    { echo 'cat >/run/objects.yaml <<"EOF"'; sed "$objects" "$1"; echo EOF; } | on cp1
    kubectl_ apply -f /run/objects.yaml >/dev/null
}
# Before 1.21 disruption budgets are policy/v1beta1.
case $newest in 1.20.*) objects='s,policy/v1$,policy/v1beta1,' ;; *) objects= ;; esac
load() { # Applications that are requested through every node, and a client that writes to the API through its endpoint
    local nodes a application
    create tests/lab/web.yaml
    create tests/bench/unbudgeted.yaml
    nodes=$(sed -n 's/^address = "\(.*\)"/\1/p' "$lab/inventory.toml")
    for application in "${!ports[@]}"; do
        kubectl_ rollout status "deploy/$application" --timeout=90s >/dev/null
        for a in $nodes; do until ask "$application" "$a"; do sleep 1; done; done
    done
    { echo 'umask 077; cat >/run/admin.conf <<"EOF"'; echo 'cat /etc/kubernetes/admin.conf' | on cp1; echo EOF
      echo 'cat >/run/writer.sh <<"EOF"'; cat tests/lab/writer.sh; echo EOF
      echo 'systemd-run --quiet --unit lab-writer --setenv=PATH="$PATH:/usr/local/bin" sh /run/writer.sh'; } | on w1
    until echo 'cat /run/writes 2>/dev/null' | on w1 | grep -q .; do sleep 1; done
    for application in "${!ports[@]}"; do read_ "$application" $nodes & reader+=" $!"; done
}
# A script ends before the pods of its last drain are ready, and their downtime counts too.
unload() {
    local application failed all down
    for application in "${!ports[@]}"; do kubectl_ rollout status "deploy/$application" --timeout=90s >/dev/null; done
    sleep 5
    end_readers
    for application in "${!ports[@]}"; do
        read -r failed all down < <(outage "$application")
        echo "$application: $failed of $all requests failed, in $down s"
    done
    echo 'touch /run/stop; while systemctl is-active --quiet lab-writer; do sleep 0.2; done' | on w1
    echo "writes: $(echo 'cat /run/writes' | on w1 | awk '{print $1 " at the first try, " $2 " at the second, " $3 " lost"}')"
    kubectl_ get nodes -o "'jsonpath={range .items[*]}{.metadata.name} {.status.nodeInfo.kubeletVersion}{\"  \"}{end}'"; echo
}
