# Prints kubeadm's list of API servers, which is empty since Kubernetes 1.22.
kube_briefly -n kube-system get configmap kubeadm-config -o 'jsonpath={.data.ClusterStatus}'
