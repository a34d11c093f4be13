# Prints the Deployment and the pods of CoreDNS as JSON.
export PATH=$PATH:/usr/local/bin
kubectl --kubeconfig /etc/kubernetes/admin.conf --request-timeout=10s -n kube-system get deployments,pods -l k8s-app=kube-dns -o json
