# Prints the upgrade state of this host as key=value lines. A host with admin.conf also prints that of the cluster,
# unless $1 is "own".
echo "mark=$(cat /var/lib/provision/upgrade/kubeadm 2>/dev/null)"
if is_in 'active activating' provision-kubeadm-upgrade.service; then echo running=yes; fi
for c in etcd kube-apiserver kube-controller-manager kube-scheduler; do
    [ -e "/etc/kubernetes/manifests/$c.yaml" ] || continue
    i=$(sed -n '/^ *image: */{s///p;q;}' "/etc/kubernetes/manifests/$c.yaml" 2>/dev/null)
    [ -z "$i" ] || echo "$c=${i##*:}"
done
a=/etc/kubernetes/manifests/kube-apiserver.yaml
if grep -qs -e --encryption-provider-config "$a"; then echo encryption=yes; fi
if grep -qs -e --audit-log-path -e --audit-webhook-config-file "$a"; then echo audit=yes; fi
[ "$1" != own ] && [ ! -e "${API_FAILED:-}" ] && [ -s /etc/kubernetes/admin.conf ] && command -v kubectl >/dev/null || exit 0
# kubectl repeats its discovery when the API hangs, which could exceed the time of the probe. No line of YAML begins with @.
all=$(timeout 50 kubectl --kubeconfig /etc/kubernetes/admin.conf --request-timeout=8s -n kube-system get configmap/kubeadm-config \
    daemonset/kube-proxy deployment/coredns --ignore-not-found \
    -o 'jsonpath={range .items[*]}{"\n@"}{.metadata.name} {.spec.template.spec.containers[0].image}{"\n"}{.data.ClusterConfiguration}{end}') || exit 0
c=$(printf '%s\n' "$all" | sed '/^@/d; /./,$!d')
[ -z "$c" ] || echo "cluster=$(printf %s "$c" | base64 -w0)"
printf '%s\n' "$all" | sed -n 's/^kubernetesVersion: */configured=/p; s/^@kube-proxy \(.*:\)\{0,1\}/proxy=/p; s/^@coredns \(.*:\)\{0,1\}/coredns=/p'
echo addons=read
