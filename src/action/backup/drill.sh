# Proves the snapshot $2, whose sha256 is $3: restores it below $1, starts an etcd of its own from it there, and reads that
# one. Prints `revision=` and `keys=`, or `skipped=` with the reason when this host cannot do it now. The etcd that serves is
# not used.
export PATH=$PATH:/usr/local/bin ETCDCTL_API=3
d=$1/scratch
umask 077
skip() { printf 'skipped=%s\n' "$*"; exit 0; }
fail() { echo "$*" >&2; exit 1; }
# Ends what a drill started. Only its processes have this directory as an argument.
end() {
    n=0 signal=TERM
    while left=$(grep -ls -e "--data-dir=$d/dat[a]" /proc/[0-9]*/cmdline) || [ -n "$left" ]; do
        for p in $left; do p=${p#/proc/}; kill -s $signal "${p%/cmdline}" 2>/dev/null; done
        n=$((n + 1))
        [ $n -lt 50 ] || signal=KILL
        [ $n -lt 100 ] || return 1
        sleep 0.1
    done
    remove_tree "$d"
}
number() { printf '%s\n' "$2" | sed -n "s/.*\"$1\":\([0-9][0-9]*\).*/\1/p" | tail -n 1; }

mkdir -p -- "$1" && exec 9<"$1" || exit 1
flock -w 60 9 || skip "another drill runs on this host"
# What a drill that was killed left, and a snapshot that an operator's machine sent and did not delete.
end || fail "an etcd of an earlier drill does not end"
find "$1" -maxdepth 1 -type f -mmin +60 -exec rm -f {} +
trap end EXIT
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
status=$(util snapshot status "$2" -w json) || exit 1
revision=$(number revision "$status") total=$(number totalKey "$status")
[ -n "$revision" ] && [ -n "$total" ] || fail "the status of the snapshot has no revision"
mkdir -- "$d" && cd -- "$d" || exit 1
util snapshot restore "$2" --data-dir="$d/data" --name drill --initial-cluster drill=unix://peer:1 \
    --initial-advertise-peer-urls unix://peer:1 >&2 || exit 1
# Sockets in this directory, and no port: every user of the host could read the cluster's secrets there. This is the only form
# of such an address that etcd 3.4 accepts. `timeout` ends etcd also when this shell was killed.
env -i PATH="$PATH" GOMAXPROCS=1 timeout -k 5 900 etcd --name drill --data-dir="$d/data" --listen-client-urls unix://client:1 \
    --advertise-client-urls unix://client:1 --listen-peer-urls unix://peer:1 --initial-advertise-peer-urls unix://peer:1 \
    --initial-cluster drill=unix://peer:1 >log 2>&1 </dev/null 9<&- &
etcd=$!
# The answer counts all keys below $1, whatever its limit is.
ask() {
    timeout 60 etcdctl --endpoints unix://client:1 --command-timeout=50s get "$1" --prefix --keys-only --limit=1 -w json \
        2>>errors
}
until=$(($(date +%s) + 300))
until [ -S client:1 ] && all=$(ask "$(etcd_prefix)/"); do
    # Not the command line: it is empty while the process starts another program.
    grep -qs '^State:[[:space:]]*[RSDT]' "/proc/$etcd/status" && [ "$(date +%s)" -lt $until ] ||
        { tail -qn 9 log errors >&2 2>/dev/null; fail "etcd did not start from the snapshot: $(tail -n 1 log)"; }
    sleep 0.5
done
found=$(number revision "$all") keys=$(number count "$all")
namespaces=$(number count "$(ask "$(etcd_prefix)/namespaces/")")
# A compaction removes the last revision from the snapshot when it deleted a key. etcd remembers its number.
[ "${found:-0}" -ge "$revision" ] || fail "etcd has revision ${found:-0} after the restore, the snapshot has $revision"
# The snapshot counts earlier revisions of a key too.
[ "${keys:-0}" -le "$total" ] || fail "etcd has $keys keys after the restore, the snapshot has $total"
[ "${namespaces:-0}" -gt 0 ] || fail "etcd has no namespaces after the restore: it is not the data of a cluster"
printf 'revision=%s\nkeys=%s\n' "$found" "$keys"
