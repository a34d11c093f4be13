# The cluster's own settings, as this control plane reads them: key=BASE64. $1 names the map with the kubelet's.
# No line of YAML begins with @.
all=$(kube_briefly -n kube-system get configmap kubeadm-config "$1" kube-proxy \
    --ignore-not-found -o 'jsonpath={range .items[*]}{"\n@"}{.metadata.name}{"\n"}{.data.ClusterConfiguration}{.data.kubelet}{.data.config\.conf}{end}') || exit 1
say() { # KEY MAP
    printf %s= "$1"
    printf '%s\n' "$all" | awk -v map="@$2" '/^@/ { own = $0 == map; next } own' | base64 -w0
    echo
}
say cluster kubeadm-config
say kubelet "$1"
say proxy kube-proxy
