# Prints the state of the members of etcd at these URLs as key=value lines, and the quota of the member that runs on this
# host. `endpoint health` is not used, because it fails for every member while there is an alarm.
for url; do
    status=$(etcdctl --endpoints "$url" ${a#--endpoints * } --command-timeout=4s endpoint status -w json) || continue
    echo "status.$url=$status"
    # A linearizable read needs a quorum, and a member that has caught up.
    ! etcdctl --endpoints "$url" ${a#--endpoints * } --command-timeout=4s get health >/dev/null || echo "reads.$url=yes"
done
! list=$(etcdctl $a --command-timeout=4s member list -w json) || echo "members=$list"
for comm in /proc/[0-9]*/comm; do
    read -r name 2>/dev/null <"$comm" && [ "$name" = etcd ] && words=$(tr '\0' '\n' <"${comm%/*}/cmdline") || continue
    for url; do
        printf '%s\n' "$words" | grep -e '^--advertise-client-urls=' | grep -qF "$url" || continue
        quota=$(printf '%s\n' "$words" | sed -n 's/^--quota-backend-bytes=//p' | tail -n 1)
        echo "quota.$url=${quota:-0}"
    done
done
echo end=yes
