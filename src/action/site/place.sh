# Writes a file of the site. `from` has the new content, and `digest` is its sha256 when it is a blob.
new=
if [ -n "$digest" ]; then check "$from" "$digest"; trap 'rm -f -- "$new"' EXIT; else trap 'rm -f -- "$new" "$from"' EXIT; fi
[ ! -d "$path" ] || { echo "$path is a directory" >&2; exit 1; }
umask 022
mkdir -p -- "${path%/*}/" "${record%/*}" && chmod 700 "${record%/*}" || exit 1
new=$(beside "$path") && cp -- "$from" "$new" && chown -- "$owner" "$new" && chmod "$mode" "$new" || exit 1
write_record() { printf '%s\n' "$1" "$owner" "$unit" "$run" | put /dev/stdin "$record" 600; }
keep() { if is_there "$path"; then copy "$path" "$1"; else rm -f -- "$1"; fi; }
[ -e "$record" ] || keep "$record,before" || exit 1
# After an interruption, the file may be the one that failed.
grep -qsx unfinished "$record" || keep "$record,previous" || exit 1
if [ -n "$unit$run" ]; then : >"$record,restarts"; rm -f -- "$record,quiet"; else : >"$record,quiet"; rm -f -- "$record,restarts"; fi
if [ "$unit" = kubelet.service ]; then : >"$record,kubelet"; else rm -f -- "$record,kubelet"; fi
write_record unfinished && put "$new" "$path" && trust "$path" || exit 1
! command -v restorecon >/dev/null || restorecon -- "$path" 2>/dev/null
if use restart; then
    write_record "$(stat -c %u:%g -- "$path")" && rm -f -- "$record,previous"
elif restore "$record,previous" && use try-restart; then
    echo "the command or the unit failed with the new $path; the previous state is back" >&2
    exit 1
else
    echo "the command or the unit failed with the new $path, and with the previous state too" >&2
    exit 1
fi
