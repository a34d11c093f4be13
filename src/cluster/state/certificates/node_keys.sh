# Prints the names of the keys in $1 that only root can read, and their requests and certificates. Never prints a key.
for f in "$1"/*.key; do
    [ "$(stat -c '%a %u' "$f" 2>/dev/null)" = "600 0" ] || continue
    f=${f##*/}
    echo "key ${f%.key}"
done
for f in "$1"/*.csr "$1"/*.crt "$1"/sa.pub; do
    [ -f "$f" ] || continue
    echo "file ${f##*/}"
    cat "$f"
done
