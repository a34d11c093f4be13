# check FILE SHA256: ends the script when a blob has another digest, and removes the blob so that the next run sends it.
check() { [ "$(sha256 "$1")" = "$2" ] || { rm -f -- "$1"; echo "blob $2 in the node's store is damaged or missing; it was removed" >&2; exit 65; }; }
