# Prints the objects that the release has after an upgrade, with what its chart reads from the cluster. They may contain
# secrets. Nothing in the cluster is changed.
render --is-upgrade --dry-run=server
