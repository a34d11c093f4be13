# Prints the Deployment and the pods of CoreDNS as JSON.
kube_briefly -n kube-system get deployments,pods -l k8s-app=kube-dns -o json
