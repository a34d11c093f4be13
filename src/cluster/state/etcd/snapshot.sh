# Exits with 0 when $1 is a complete snapshot of etcd that is less than an hour old. It checks the sha256 at the end of
# the file, because etcdctl 3.6 has no `snapshot status`.
[ -n "$(find "$1" -type f -mmin -60 -size +0 2>/dev/null)" ] || exit 1
[ "$(head -c -32 "$1" | sha256sum | cut -d' ' -f1)" = "$(tail -c 32 "$1" | od -An -v -tx1 | tr -d ' \n')" ]
