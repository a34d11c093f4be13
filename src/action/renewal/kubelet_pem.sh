# Installs the certificate on standard input for the kubelet, with its current key. Like the kubelet, it writes a new
# file and changes the link $1 to that file.
umask 077
new=${1%-current.pem}-$(date -u +%Y-%m-%d-%H-%M-%S).pem
part=$(beside "$new") || exit 1
{ cat && sed -n '/^-----BEGIN .*PRIVATE KEY-----/,/^-----END .*PRIVATE KEY-----/p' "$1"; } >"$part" || exit 1
grep -q 'PRIVATE KEY' "$part" || { echo "there is no key in $1" >&2; exit 1; }
sync "$part" && mv -fT -- "$part" "$new" || exit 1
link=$(beside "$1") && ln -sfn -- "$new" "$link" && mv -fT -- "$link" "$1"
