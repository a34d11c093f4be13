# Prints `encrypted` when the cluster has the record that all its Secrets are encrypted, and otherwise `unknown`.
record=$(kube_briefly -n kube-system get configmap provision-secrets-encrypted --ignore-not-found -o name) || exit 1
if [ -n "$record" ]; then echo encrypted; else echo unknown; fi
