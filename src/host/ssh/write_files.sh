# Writes files atomically, with one sync. No file is replaced before all of them are on disk.
# Arguments: the path, the mode and the sha256 of each. Standard input has each content as a line of base64.
umask 022
# From here on, the arguments after the first $left are the temporary files.
left=$# new=''
trap 'shift "$left"; rm -f -- "$new" "$@"' EXIT
while [ "$left" -gt 0 ]; do
    { [ -d "${1%/*}/" ] || mkdir -p -- "${1%/*}"; } && new=$(beside "$1") && read -r content || exit 1
    printf %s "$content" | base64 -d >"$new" && [ "$(sha256sum <"$new")" = "$3  -" ] && chown -- 0:0 "$new" && chmod -- "$2" "$new" || exit 1
    shift 3 && left=$((left - 3)) && set -- "$@" "$new"
done
sync -- "$@" || exit 1
for new; do
    name=${new##*/} && name=${name#.}
    mv -fT -- "$new" "${new%/*}/${name%.provision-??????}" || exit 1
done
trap - EXIT
