# Proves the snapshot $2, whose sha256 is $3: restores it below $1, starts an etcd of its own from it there, reads that
# one and writes to it. $4 is the quota of the cluster's etcd in bytes. Prints `revision=` and `keys=`, or `skipped=` with the
# reason when this host cannot do it now.
export ETCDCTL_API=3
scratch=$1/scratch
umask 077
skip() { printf 'skipped=%s\n' "$*"; exit 0; }

mkdir -p -- "$1" && exec 9<"$1" || exit 1
flock -w 60 9 || skip "another drill runs on this host"
# What a drill that was killed left, and a snapshot that an operator's machine sent and did not delete.
end_trial || fail "an etcd of an earlier drill does not end"
find "$1" -maxdepth 1 -type f -mmin +60 -exec rm -f {} +
trap end_trial EXIT
trap 'exit 143' HUP INT TERM

size=$(stat -c %s -- "$2") || exit 1
command -v etcd >/dev/null || skip "the program etcd is not installed on this host"
util version >/dev/null || exit
# Data and two files of the log, and as much again for the etcd that serves.
needed=$((size * 2 + 268435456))
space=$(($(df -Pk -- "$1" | tail -n 1 | tr -s ' ' | cut -d' ' -f4) * 1024))
[ "$space" -ge $needed ] || skip "$space bytes are free below $1, $needed are needed"
# etcd maps its whole database.
limit=$((size / 1024 + 524288))
free=$(sed -n 's/^MemAvailable: *\([0-9]*\) kB$/\1/p' /proc/meminfo)
[ "${free:-0}" -ge $limit ] || skip "${free:-0} KiB of memory are free, $limit are needed"
# The drill has the lowest priority, and is what the kernel ends first when memory is short.
renice -n 19 -p $$ >/dev/null 2>&1
ionice -c 3 -p $$ 2>/dev/null
{ echo 1000 >/proc/$$/oom_score_adj; } 2>/dev/null
prlimit --pid $$ --data=$((limit * 1024)) || skip "the memory of the drill cannot be limited"

[ "$(sha256sum <"$2" | cut -c1-64)" = "$3" ] || fail "the snapshot is not the one of the backup"
# etcd's tools end with a stack trace when some pages are damaged. `snapshot save` wrote the sha256 of the data at its end.
[ "$(head -c -32 "$2" | sha256sum | cut -c1-64)" = "$(tail -c 32 "$2" | od -An -v -tx1 | tr -d ' \n')" ] ||
    fail "the snapshot is damaged: its own checksum does not match"
start_trial "$2" "$(etcd_prefix)"
# A restore frees the space in the same way.
! is_full "$size" "$4" || free_space "$4"
prove_write
printf 'revision=%s\nkeys=%s\n' "$found" "$keys"
