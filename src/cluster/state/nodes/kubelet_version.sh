# Prints the version of the installed kubelet, like "Kubernetes v1.36.2". This needs no API.
timeout 20 /usr/local/bin/kubelet --version
