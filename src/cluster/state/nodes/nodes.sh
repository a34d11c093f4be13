# Prints the list of all nodes as JSON, or with $1 a list of the node of this name.
api_get /etc/kubernetes/admin.conf 20 "/api/v1/nodes${1:+?fieldSelector=metadata.name%3D$1}" || {
    code=$?
    [ -z "${API_FAILED:-}" ] || touch "$API_FAILED"
    exit $code
}
