# Measures how long the disk of the directory $1 takes to sync small writes, like those of etcd's log: at most 500 writes in
# three seconds. Prints `directory=`, which is never inside the data of a member, and `seconds=` for each write.
export LC_ALL=C
dir=/${1#/}/
dir=${dir%%/member/*}
until [ -d "$dir" ]; do dir=${dir%/*} && dir=${dir:-/}; done
[ "$dir" = / ] || dir=${dir%/}
printf 'directory=%s\n' "$dir"

# The file loses its name before the first write, so not even a kill leaves it.
file=''
trap '[ -z "$file" ] || rm -f -- "$file"' EXIT
trap 'exit 1' HUP INT PIPE TERM
file=$(mktemp "$dir/.provision-fsync-XXXXXX") || exit 1
exec 3>>"$file"
rm -f -- "$file" && file=''

# The dd of BusyBox has only fsync, and reports no time. The kernel's clock then includes the start of dd.
sync=fdatasync
dd if=/dev/null conv=fdatasync >&3 2>/dev/null || sync=fsync
nanoseconds() {
    { read -r _ && read -r _ && read -r _ _ now _; } 2>/dev/null </proc/timer_list && return
    echo "neither dd nor /proc/timer_list reports the time" >&2
    exit 1
}
has_time_left() { read -r uptime _ </proc/uptime && [ "${uptime%.*}" -lt "${end:=$((${uptime%.*} + 3))}" ]; }

writes=0 end=''
while [ $writes -lt 500 ] && has_time_left; do
    [ $sync = fdatasync ] || nanoseconds
    report=$(dd if=/dev/urandom bs=2300 count=1 conv=$sync 2>&1 >&3) || { printf '%s\n' "$report" | head -n 1 >&2; exit 1; }

    if [ $sync = fdatasync ]; then
        report=${report##*copied, }
        echo "seconds=${report%% s*}"
    else
        before=$now
        nanoseconds
        echo "seconds=$((now - before))e-9"
    fi
    writes=$((writes + 1))
done
