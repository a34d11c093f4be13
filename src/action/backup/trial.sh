# Functions for a temporary etcd that starts from a snapshot in the directory $scratch. The etcd that serves is not used.
fail() { echo "$*" >&2; exit 1; }
number() { printf '%s\n' "$2" | sed -n "s/.*\"$1\":\([0-9][0-9]*\).*/\1/p" | tail -n 1; }
trial() { timeout 560 etcdctl --endpoints unix://client:1 --command-timeout=540s "$@"; }
trial_size() { number dbSize "$(trial endpoint status -w json)"; }
# The answer counts all keys below $1, whatever its limit is.
trial_count() {
    timeout 60 etcdctl --endpoints unix://client:1 --command-timeout=50s get "$1" --prefix --keys-only --limit=1 -w json \
        2>>errors
}

# Ends the temporary etcd, also that of a killed run. Only its processes have this directory as an argument.
end_trial() {
    n=0 signal=TERM
    while left=$(grep -ls -e "--data-dir=$scratch/dat[a]" /proc/[0-9]*/cmdline) || [ -n "$left" ]; do
        for p in $left; do p=${p#/proc/}; kill -s $signal "${p%/cmdline}" 2>/dev/null; done
        n=$((n + 1))
        [ $n -lt 50 ] || signal=KILL
        [ $n -lt 100 ] || return 1
        sleep 0.1
    done
    remove_tree "$scratch"
}

# Prints the etcd that belongs to the installed tools. During a restore, the program of a member may have another version.
trial_program() {
    aside=/usr/local/bin/provision-etcd-trial
    [ -x $aside ] || { echo etcd; return; }

    version=$($aside --version | sed -n 's/^etcd Version: //p')
    if etcdctl version 2>/dev/null | grep -qxF "etcdctl version: $version"; then echo $aside; else echo etcd; fi
}

# launch_trial SIZE [ARGUMENT...]: starts etcd on $scratch/data, whose database has this size, and sets $etcd to its process.
launch_trial() {
    room=$(($1 + 2147483648))
    shift
    # Sockets in this directory, and no port: every user of the host could read the cluster's secrets there. This is the only
    # form of such an address that etcd 3.4 accepts. `timeout` ends etcd also when this shell was killed.
    env -i PATH="$PATH" GOMAXPROCS=1 timeout -k 5 1700 "$(trial_program)" --name drill --data-dir="$scratch/data" \
        --listen-client-urls unix://client:1 --advertise-client-urls unix://client:1 --listen-peer-urls unix://peer:1 \
        --initial-advertise-peer-urls unix://peer:1 --initial-cluster drill=unix://peer:1 --quota-backend-bytes=$room "$@" \
        >log 2>&1 </dev/null 9<&- &
    etcd=$!
}
# Not the command line: it is empty while the process starts another program.
trial_runs() { grep -qs '^State:[[:space:]]*[RSDT]' "/proc/$etcd/status"; }

# start_trial SNAPSHOT PREFIX: exits unless an etcd starts from the snapshot and has a cluster below the prefix. Sets $found
# to its revision and $keys to the number of these keys.
start_trial() {
    status=$(util snapshot status "$1" -w json) || exit 1
    revision=$(number revision "$status") total=$(number totalKey "$status")
    [ -n "$revision" ] && [ -n "$total" ] || fail "the status of the snapshot has no revision"
    mkdir -- "$scratch" && cd -- "$scratch" || exit 1
    util snapshot restore "$1" --data-dir="$scratch/data" --name drill --initial-cluster drill=unix://peer:1 \
        --initial-advertise-peer-urls unix://peer:1 >&2 || exit 1
    launch_trial "$(stat -c %s -- "$1")"
    until=$(($(date +%s) + 300))
    until [ -S client:1 ] && all=$(trial_count "$2/"); do
        ! grep -qs 'corrupt cluster' errors || fail "the data has the alarm CORRUPT: its member differed from the others"
        trial_runs && [ "$(date +%s)" -lt $until ] ||
            { tail -qn 9 log errors >&2 2>/dev/null; fail "etcd did not start from the snapshot: $(tail -n 1 log)"; }
        sleep 0.5
    done

    found=$(number revision "$all") keys=$(number count "$all")
    namespaces=$(number count "$(trial_count "$2/namespaces/")")
    # A compaction removes the last revision from the snapshot when it deleted a key. etcd remembers its number.
    [ "${found:-0}" -ge "$revision" ] || fail "etcd has revision ${found:-0} after the restore, the snapshot has $revision"
    # The snapshot counts earlier revisions of a key too.
    [ "${keys:-0}" -le "$total" ] || fail "etcd has $keys keys after the restore, the snapshot has $total"
    [ "${namespaces:-0}" -gt 0 ] || fail "etcd has no namespaces after the restore: it is not the data of a cluster"
}

# is_full SIZE QUOTA: whether the data has the alarm NOSPACE, or would get it with the first writes of a restore.
is_full() {
    alarms=$(trial alarm list) || fail "failed to list the alarms of the restored etcd"
    case $alarms in *NOSPACE*) return 0 ;; esac
    # The file of a stopped member may be longer than its database.
    used=$(trial_size)
    [ "${used:-$1}" -gt $(($2 - $2 / 10)) ]
}

# free_space QUOTA: discards the history and ends the alarm. Exits when the objects alone fill the quota.
free_space() {
    said=$(trial compact --physical "$found" 2>&1) || case $said in *'has been compacted'*) ;; *) fail "$said" ;; esac
    trial defrag >&2 && trial alarm disarm >&2 || exit 1

    used=$(trial_size)
    [ -n "$used" ] || fail "failed to read the size of the restored etcd"
    [ "$used" -lt $(($1 - $1 / 50)) ] ||
        fail "the objects need $used bytes of the quota of $1: increase quota-backend-bytes in etcd.extra_args"
}

prove_write() { trial put /provision/trial written >/dev/null || fail "the restored etcd accepts no write"; }
