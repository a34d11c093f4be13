# Prints the configuration of a kubeadm cluster, its nodes, and the defaults of its kubeadm.
[ -s /etc/kubernetes/admin.conf ] || { echo "/etc/kubernetes/admin.conf does not exist" >&2; exit 1; }
get() { kube --cache-dir /dev/null get "$@"; }
system() { get -n kube-system --ignore-not-found "$1" -o "jsonpath=$2"; }
say cluster system configmap/kubeadm-config '{.data.ClusterConfiguration}'
version=$(printf '%s\n' "$out" | sed -n 's/^kubernetesVersion: *//p')
[ -n "$version" ] || { echo "the cluster has no ConfigMap kubeadm-config with a version" >&2; exit 1; }
say nodes get nodes -o json
say proxy system configmap/kube-proxy '{.data.config\.conf}'
say proxy_kubeconfig system configmap/kube-proxy '{.data.kubeconfig\.conf}'
say coredns get -n kube-system --ignore-not-found configmap/coredns deployment/coredns -o json
say workloads get -n kube-system daemonsets,deployments -o name
say proxy_image system daemonset/kube-proxy '{.spec.template.spec.containers[0].image}'
say coredns_image system deployment/coredns '{.spec.template.spec.containers[0].image}'
say endpoints get endpoints --all-namespaces -o \
    'jsonpath={range .items[*]}{.metadata.namespace}/{.metadata.name} {.subsets[*].addresses[*].nodeName}{"\n"}{end}'
say defaults kubeadm config print init-defaults --component-configs KubeletConfiguration,KubeProxyConfiguration
say images kubeadm config images list --kubernetes-version "$version"
