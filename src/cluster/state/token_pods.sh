# Prints a line for each pod: namespace, name, phase, creation time, kind and name of the owner, mounts, deletion time,
# node.
export PATH=$PATH:/usr/local/bin
kubectl --kubeconfig /etc/kubernetes/admin.conf --request-timeout=30s get pods --all-namespaces -o 'jsonpath={range .items[*]}{.metadata.namespace}|{.metadata.name}|{.status.phase}|{.metadata.creationTimestamp}|{.metadata.ownerReferences[0].kind}|{.metadata.ownerReferences[0].name}|{.spec.containers[*].volumeMounts[*].mountPath}|{.metadata.deletionTimestamp}|{.spec.nodeName}{"\n"}{end}'
