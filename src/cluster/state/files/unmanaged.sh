# Lists static pods and drop-ins of the units of provision, to find unmanaged ones: "pod PATH IMAGE" or "dropin PATH".
# The kubelet reads every manifest whose name does not begin with a dot.
for f in /etc/kubernetes/manifests/*; do
    [ -f "$f" ] || continue
    i=$(sed -n '/^[- ]*"\{0,1\}image"\{0,1\}: *"\{0,1\}/{s///;s/[", ].*//;p;q;}' "$f")
    printf 'pod %s %s\n' "$f" "$i"
done
f=/etc/kubernetes/manifests/haproxy.yaml
[ ! -f $f ] || head -n 1 $f | grep -q '^# Written by provision' || echo site-haproxy
for d in /etc/systemd/system /etc/systemd/system.control /run/systemd/system /run/systemd/system.control; do
    for f in "$d/containerd.service.d"/*.conf "$d/kubelet.service.d"/*.conf; do
        [ -f "$f" ] && printf 'dropin %s\n' "$f"
    done
done
true
