# Prints within 6 s whether the API answers this host, and the state of its member of etcd, as key=value lines.
api() {
    if [ ! -s /etc/kubernetes/admin.conf ]; then echo api=none; return; fi
    if timeout 6 kubectl --kubeconfig /etc/kubernetes/admin.conf get --raw /api/v1/namespaces/default >/dev/null 2>&1; then
        echo api=yes
    else
        [ $? != 124 ] || echo late=yes
        echo api=no
    fi
}
api &
if db=$(database); then
    echo data=yes
    # A member that starts on a new disk creates a database too.
    { timeout 4 grep -qF /namespaces/ "$db"; [ $? != 1 ] || echo empty=yes; } &
else
    echo data=no
fi
if member_runs; then
    echo running=yes
    { list=$(own_list) && echo "members=$list"; } &
    status=$(own_member --command-timeout=4s endpoint status -w json 2>/dev/null) && echo "status=$status"
else
    echo running=no
    echo "listens=$(peer_url)"
fi
wait
