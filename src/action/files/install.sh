# Installs the blob $1, which must have the sha256 $2, at the path $3 with the mode $4. The copy is hashed, and the blob only
# when that fails.
mkdir -p -- "${3%/*}/" && remove_partial "$3" && new=$(beside "$3") || exit 1
if ! cp -- "$1" "$new" || [ "$(sha256 "$new")" != "$2" ]; then
    rm -f -- "$new"
    check "$1" "$2"
    echo "failed to copy the blob $2 to ${3%/*}" >&2
    exit 1
fi
put_hashed "$new" "$3" "$4" "$2" && trust "$3"
