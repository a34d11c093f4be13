# keep FROM TO: what an earlier run has kept is not overwritten.
keep() {
    to=$2
    while [ -e "$to" ]; do to=$to.next; done
    copy_tree "$1" "$to"
}
# set_aside DIR: copies the data of etcd and the certificates to a directory that only root can read. Prints "kept" when there
# was data.
set_aside() {
    umask 077
    if [ -e /var/lib/etcd/member ] && ! is_of_site /var/lib/etcd; then
        keep /var/lib/etcd/member "$1/etcd/member" || return 1
        echo kept
    fi
    [ ! -e /etc/kubernetes/pki ] || keep /etc/kubernetes/pki "$1/pki"
}
# The certificate of the CA is removed last: after an interruption, it shows the next run that something is left.
all_but_ca() { for entry; do [ "$entry" = /etc/kubernetes/pki/ca.crt ] || remove_tree "$entry" || return 1; done; }
