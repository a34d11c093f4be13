# Runs the site's $command for the newest backup of $cluster in $dir, and writes its name and the exit status to $result.
d='[0-9][0-9]' newest='' now=$(date -u +%Y%m%d%H%M%S)
for file in "$dir/$cluster"-$d$d$d${d}T*; do
    case $file in *.tar | *.tar.age) ;; *) continue ;; esac
    # A later time is that of a clock that was wrong, and would hide each new backup.
    time=${file##*-}
    [ "$(printf %s "${time%%.*}" | tr -cd 0-9)" -gt "$now" ] || newest=$file
done
[ -n "$newest" ] || { echo "$dir has no backup" >&2; exit 1; }

HOME=/root PROVISION_BACKUP=$newest PROVISION_SIGNATURE=$newest.minisig timeout 1800 sh -c "$command"
status=$?
echo "${newest##*/} $status" >"$result.partial" && mv -f "$result.partial" "$result" || exit 1
exit $status
