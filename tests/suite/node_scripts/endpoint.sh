#!/bin/bash
# A node with the real haproxy, a small kubelet, and an API server on loopback. Needs its own namespaces for mounts,
# processes and the network. The working directory has the script `replace`, and the directories `old`, `new` and `bad`,
# each with `manifest`, `config` and `next`. Runs the shell lines $1 while a client connects all the time.
set -e
ip link set lo up
mkdir -p etc/kubernetes/manifests etc/provision bin pods && cp -a /etc/alternatives/awk . && mkdir etc/alternatives && mv awk etc/alternatives
cp /etc/passwd etc && mount --bind etc /etc && mount -t tmpfs none /run
OPENSSL_CONF=/dev/null openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -subj /CN=api -keyout key -out cert 2>/dev/null
cat cert key >api.pem
printf 'defaults\n mode http\n timeout client 1h\nfrontend api\n bind 127.0.0.1:6443 ssl crt api.pem\n http-request return status 200\n' >api.cfg
haproxy -db -f api.cfg >/dev/null 2>&1 &
printf '#!/bin/sh\n[ "$1" != restart ] || touch restarted\n[ ! -e no-kubelet ]\n' >bin/systemctl
printf '#!/bin/sh\nexec curl -sfk --noproxy "*" -m 3 https://127.0.0.1:8443/readyz\n' >bin/kubectl
cat >bin/ctr <<'END'
#!/bin/sh
for f in pods/*.pid; do
    pid=$(cat "$f" 2>/dev/null) && [ -e "/proc/$pid" ] || continue
    name=${f#pods/}
    case "$3 $6" in tasks*) echo "id$pid $pid RUNNING" ;; *"==${name%.pid},"*) echo "id$pid" ;; esac
done
END
chmod +x bin/*
PATH=$PWD/bin:$PATH
# Ends the haproxy $1 with connections in its queue, like one that is short of processor time. Records those that are lost.
end_busy() (
    local all=() fd
    flock 8
    pkill -STOP -P "$1"
    for _ in $(seq 24); do exec {fd}<>/dev/tcp/127.0.0.1/8443 && all+=("$fd"); done
    kill -KILL "$1"
    tail -s 0.1 --pid "$1" -f /dev/null
    for fd in "${all[@]}"; do if read -rt 0 -u "$fd"; then echo reset; else echo ok; fi; done | tee -a queued >&8
) 8>>requests
# Like the kubelet with the official image: SIGUSR1, a grace period, and then the pod of the new manifest.
kubelet() {
    set +e
    local runs='' wanted pid='' config
    while sleep 0.1; do
        wanted=$(cat "/etc/kubernetes/manifests/$1.yaml" 2>/dev/null)
        [ "$wanted" != "$runs" ] || continue
        if [ -n "$pid" ] && [ -e busy ]; then
            end_busy "$pid"
        elif [ -n "$pid" ] && kill -USR1 "$pid"; then
            timeout 5 tail -s 0.1 --pid "$pid" -f /dev/null || { echo "$1" >>killed; kill -KILL "$pid"; }
        fi
        runs=$wanted pid=''
        [ -n "$runs" ] || continue
        config=$(sed -n 's/^        path: //p' <<<"$runs")
        unshare --pid --fork haproxy -W -db -f "$config" >>log 2>&1 &
        until pid=$(pgrep -P $!) || ! kill -0 $!; do sleep 0.02; done
        echo "${pid:-none}" >"pods/$1.pid"
    done 2>/dev/null
}
replace() {
    for f in manifest config next; do base64 -w0 "$1/$f"; echo; done |
        sh replace haproxy w1 "${2:-60}" 8443 /etc/provision/haproxy.cfg 0644 "${3:-}"
}
# A connection that stays open, like a watch.
watch() {
    : >watched
    sleep 600 | openssl s_client -connect 127.0.0.1:8443 >watched 2>&1 &
    until grep -q 'Verify return code' watched; do sleep 0.1; done
}
installed() {
    cmp "$1/config" /etc/provision/haproxy.cfg && cmp "$1/manifest" /etc/kubernetes/manifests/haproxy.yaml &&
        [ "$(find /etc/provision /etc/kubernetes/manifests -type f | wc -l)" = 2 ]
}
kubelet haproxy &
kubelets=$!
kubelet haproxy-next &
kubelets="$kubelets $!"
replace old
until kubectl; do sleep 0.1; done
# A test that replaces a balancer without a shared port holds the lock of `requests` meanwhile.
while sleep 0.02; do if flock requests kubectl; then echo ok; else echo "failed $?"; fi >>requests; done &
set -x
# shellcheck disable=SC1090
. <(echo "$1")
