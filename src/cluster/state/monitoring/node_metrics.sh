# Writes what this control plane can report without the API to $1/provision_node.prom, for the textfile collector of
# node_exporter. Before this text are $cluster, $host, $interval (seconds between backups, 0 without a schedule), $help
# (the metrics, one a line, with their description), the functions kubeconfigs and certs, and what gives access to etcd.
export LC_ALL=C
umask 022

# metric NAME: begins a metric.
metric() {
    name=provision_$1
    printf '%s\n' "$help" | sed -n "s/^$name /# HELP &/p"
    echo "# TYPE $name gauge"
}
# value NUMBER [LABELS]: a value of this metric.
value() { printf '%s{cluster="%s",host="%s"%s} %s\n' "$name" "$cluster" "$host" "${2:+,$2}" "$1"; }
# epoch YYYYMMDDhhmmss: the time in UTC as seconds since the epoch.
epoch() { date -u -d "$(echo "$1" | sed 's/^\(....\)\(..\)\(..\)\(..\)\(..\)\(..\)$/\1-\2-\3 \4:\5:\6/')" +%s; }

# The end of the validity of a certificate (DER on stdin). In a certificate, two times in a row are only the validity: as
# UTCTime (17 0d) until 2049 and as GeneralizedTime (18 0f) from 2050 (RFC 5280, 4.1.2.5).
not_after() {
    t=$(od -An -v -tx1 | tr -d ' \n' | sed -n -E 's/.*1(70d|80f)(3[0-9]){12,14}5a1(70d|80f)((3[0-9]){12,14})5a.*/\4/p')
    t=$(echo "$t" | sed 's/3\(.\)/\1/g')
    case ${#t} in 14) ;; 12) if [ "${t%??????????}" -lt 50 ]; then t=20$t; else t=19$t; fi ;; *) return 1 ;; esac
    epoch "$t"
}
# "FILE SECONDS" for each certificate in the output of certs.
ends() {
    while read -r word rest; do
        case $word in
        pem) file=$rest ;;
        data) { echo "pem ${rest% *}" && echo "${rest##* }" | base64 -d; } | ends ;;
        -----BEGIN) der='' ;;
        -----END) end=$(echo "$der" | base64 -d | not_after) && echo "$file $end" ;;
        *) der=$der$word ;;
        esac
    done
}
# The time of the newest backup of this cluster, which is in its name. A time in the future is that of a wrong clock.
newest() {
    d='[0-9][0-9]' new='' now=$(date -u +%Y%m%d%H%M%S)
    for f in /var/lib/provision-backups/"$cluster"-$d$d$d${d}T$d$d${d}Z.*tar*; do
        [ -e "$f" ] && time=${f##*-} && [ "$(echo "${time%%.*}" | tr -d TZ)" -le "$now" ] && new=$time
    done
    [ -n "$new" ] && epoch "$(echo "${new%%.*}" | tr -d TZ)"
}
e() { timeout 12 etcdctl $a --command-timeout=5s "$@" 2>/dev/null; }

report() {
    metric checked_timestamp_seconds
    value "$(date +%s)"

    metric certificate_expiry_timestamp_seconds
    last=''
    certs | ends | sort -k1,1 -k2,2n | while read -r file end; do
        case $file in "$last" | *[!A-Za-z0-9._/-]*) continue ;; esac
        value "$end" "path=\"$file\""
        last=$file
    done

    metric version_info
    for v in "kubelet $(kubelet --version 2>/dev/null | sed -n 's/^Kubernetes v//p')" \
        "containerd $(containerd --version 2>/dev/null | sed -n 's/^containerd [^ ]* v\{0,1\}\([^ ]*\).*/\1/p')"; do
        case ${v#* } in '' | *[!A-Za-z0-9.+~_-]*) ;; *) value 1 "component=\"${v% *}\",version=\"${v#* }\"" ;; esac
    done

    n=$(cat /etc/provision/bundle 2>/dev/null)
    case $n in '' | *[!0-9]*) ;; *) metric bundle_serial && value "$n" ;; esac

    # The id of an operation begins with its time.
    n=$(tail -n 1 /var/lib/provision-lease/journals 2>/dev/null | sed -n 's/^\([0-9]\{8\}\)T\([0-9]\{6\}\)Z.*/\1\2/p')
    [ -z "$n" ] || { metric last_operation_timestamp_seconds && value "$(epoch "$n")"; }

    if [ "$interval" -gt 0 ]; then
        metric backup_interval_seconds
        value "$interval"
        # A schedule that never creates a backup must be noticed too.
        n=$(newest || stat -c %Y /etc/systemd/system/provision-etcd-snapshot.timer)
        [ -z "$n" ] || { metric backup_timestamp_seconds && value "$n"; }
    fi

    # Without a quorum, only a member's own status answers, and that is not worth the time here.
    [ -s "$c/endpoints" ] || [ -f /etc/kubernetes/manifests/etcd.yaml ] || return 0
    metric etcd_healthy
    e get health >/dev/null || { value 0 && return 0; }
    value 1
    voters=$(e member list -w fields | grep -c '^"IsLearner" : false')
    status=$(e endpoint status --cluster -w fields)
    [ "$voters" -gt 0 ] || return 0
    metric etcd_voters && value "$voters"
    metric etcd_voters_answering && value "$(echo "$status" | grep -c '^"IsLearner" : false')"
    metric etcd_quorum && value "$((voters / 2 + 1))"
    n=$(echo "$status" | sed -n 's/^"DBSize" : \([0-9]*\)$/\1/p' | sort -n | tail -n 1)
    [ -z "$n" ] || { metric etcd_db_bytes && value "$n"; }
}

# node_exporter never reads half a file.
report >"$1/.provision_node.new" && mv -f "$1/.provision_node.new" "$1/provision_node.prom"
