# lacks_only_kinds OUTPUT: whether `kubectl get` has failed only for objects whose kind the cluster does not have, such as those
# of a deleted definition. They do not exist. Otherwise it prints the output. Only its messages contain ": ".
lacks_only_kinds() {
    messages=$(printf '%s\n' "$1" | grep ': ' | grep -v '^Warning: ')
    [ -n "$messages" ] && ! printf '%s\n' "$messages" | grep -qv 'no matches for kind' && return
    printf '%s\n' "$1" >&2
    return 1
}
