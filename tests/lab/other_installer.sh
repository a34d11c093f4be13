# shellcheck shell=bash
# What the scripts share that build a cluster without provision. `lab` is the directory of the lab, whose bundle has the
# programs and images.
bundle=${lab:?}/bundle/bundle.json
hosts=$(awk -F'"' '/^\[\[hosts/ {h=1} h && /^name/ {n=$2} h && /^address/ {print n "=" $2}' "$lab/inventory.toml")
address() { sed -n "s/^$1=//p" <<<"$hosts"; }
on() { ssh -q -i "$lab/id_ed25519" -o StrictHostKeyChecking=no -o UserKnownHostsFile=/dev/null "admin@$(address "$1")" sudo "${@:2}"; }
run() { local said; said=$(on "$1" sh -e 2>&1) || { tail -n 20 <<<"$said" >&2; return 1; }; }
mapfile -t nodes < <(cut -d= -f1 <<<"$hosts")
all() { local pids=() h; for h in "${@:2}"; do "$1" "$h" & pids+=($!); done; for h in "${pids[@]}"; do wait "$h"; done; }
blob() { cat "$lab/bundle/blobs/sha256/$(jq -r --arg n "$1" '.artifacts[] | select(.name == $n) | .digest[7:]' "$bundle")"; }
tag() { jq -r '.artifacts[] | select(.kind == "image") | .name' "$bundle" | sed -n "s|.*/$1:||p" | tail -n 1; }
subnet() { echo "10.200.$(address "$1" | cut -d. -f4).0/24"; }

network() { # HOST: prints the commands for its pod network
    local other
    cat <<SCRIPT
cat >/etc/cni/net.d/20-site.conflist <<'END'
{"cniVersion": "0.4.0", "name": "site", "plugins": [{"type": "bridge", "bridge": "cni0", "isGateway": true, "hairpinMode": true,
  "ipam": {"type": "host-local", "subnet": "$(subnet "$1")", "routes": [{"dst": "0.0.0.0/0"}]}}]}
END
$(for other in "${nodes[@]}"; do [ "$other" = "$1" ] || echo "ip route replace $(subnet "$other") via $(address "$other")"; done)
ip route get 10.100.0.1 >/dev/null 2>&1 || ip route replace 10.100.0.0/16 dev eth0
sysctl -q -w net.ipv4.ip_forward=1 net.bridge.bridge-nf-call-iptables=1
SCRIPT
}

images() { # HOST [PATTERN]: imports its images, without those that match the pattern
    jq -r '.artifacts[] | select(.kind == "image") | "\(.name) \(.digest) \(.blobs[0].size) \(.blobs[0].media_type) \([.blobs[].digest[7:]] | join(" "))"' "$bundle" |
        while read -r name digest size type blobs; do
            case $1:$name in w*:*kube-apiserver* | w*:*kube-controller* | w*:*kube-scheduler* | w*:*/etcd:*) continue ;; esac
            [[ $name != *"${2:-none}"* ]] || continue
            mkdir -p "$lab/import-$1"
            echo "{\"schemaVersion\":2,\"manifests\":[{\"mediaType\":\"$type\",\"digest\":\"$digest\",\"size\":$size,\"annotations\":{\"io.containerd.image.name\":\"$name\"}}]}" >"$lab/import-$1/index.json"
            tr ' ' '\n' <<<"$blobs" | sed 's|^|blobs/sha256/|' | tar -cf - -C "$lab/import-$1" index.json -C "$lab/bundle" oci-layout -T - |
                on "$1" ctr -n k8s.io images import - >/dev/null
        done
}
