# read_values: creates the private directory $t, which is in memory and is removed at the end, and writes each line on
# standard input, up to an empty one, into a file of it. A line is one file of values in base64. $values has their options.
export KUBECONFIG=/etc/kubernetes/admin.conf
# shellcheck disable=SC2154 # The caller sets t.
read_values() {
    umask 077
    mkdir -p /run/provision && remove_tree "$t" && mkdir "$t" || exit 1
    trap 'remove_tree "$t"' EXIT
    trap 'exit 143' TERM INT HUP
    # No plugin or setting of the administrator's.
    export HOME="$t"
    n=0 values=''
    while read -r line && [ -n "$line" ]; do
        n=$((n + 1))
        values="$values -f $t/$n.yaml"
        printf %s "$line" | base64 -d >"$t/$n.yaml" || exit 1
    done
}
