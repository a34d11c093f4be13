# The lease of this host: only the operation that holds it may change the host.
# $1 the directory of the lease, $2 the file that names the host's cluster, $3 take, follow, renew, release, break or
# show, $4 token, $5 id of the operation, $6 ids of the operator's earlier operations, $7 seconds, $8 description.
# Prints one line: state, token, seconds until the lease expires, description.
d=$1 claim=$2 action=$3 token=$4 id=$5 earlier=$6 seconds=$7 text=$8
umask 077
n=0 by='' until=0 what=''
# lock DESCRIPTOR SECONDS: the flock of BusyBox has no time limit.
lock() {
    tries=$(($2 * 20))
    until flock -n "$1"; do [ $((tries -= 1)) -gt 0 ] || return 1; sleep 0.05; done
}
if [ "$action" != show ]; then
    { mkdir -p -- "$d" && exec 8>"$d/lock" && lock 8 10; } || { echo "failed to lock $d" >&2; exit 1; }
fi
[ ! -e "$d/lease" ] || { read -r n; read -r by; read -r until; read -r what; } <"$d/lease"
case $n:$until in *[!0-9:]* | :* | *:) echo "$d/lease is damaged; remove it if no other operation runs" >&2; exit 1 ;; esac
left=$((until - $(date +%s)))
[ "$left" -gt 0 ] || left=0
say() { printf '%s %s %s %s\n' "$1" "$2" "$3" "$4"; exit; }
# keep TOKEN ID SECONDS DESCRIPTION
keep() {
    printf '%s\n' "$1" "$2" "$(($(date +%s) + $3))" "$4" >"$d/lease.new" && sync "$d/lease.new" && mv -f "$d/lease.new" "$d/lease" ||
        { echo "failed to write $d/lease" >&2; exit 1; }
}
case $action in
take | follow)
    # An operation that was killed is continued by its own operator at once. Any other operator waits until the lease has
    # expired and the last command of that operation has ended.
    case " $id $earlier " in
    *" ${by:-?} "*) ;;
    *)
        # A host follows the control planes, which have given the lease to this operation.
        [ "$left" = 0 ] || [ "$action" = follow ] || say held "$n" "$left" "$what"
        exec 9>"$d/busy"
        lock 9 5 || say busy "$n" 0 "$what"
        ;;
    esac
    if [ "$n" -gt "$token" ] || { [ "$n" = "$token" ] && [ "$by" != "$id" ]; }; then token=$((n + 1)); fi
    keep "$token" "$id" "$seconds" "$text"
    say granted "$token" "$seconds" "$text"
    ;;
renew)
    [ "$n" = "$token" ] || say lost "$n" "$left" "$what"
    keep "$n" "$by" "$seconds" "$what"
    say granted "$n" "$seconds" "$what"
    ;;
release)
    [ "$n" = "$token" ] || say lost "$n" "$left" "$what"
    # The token stays as long as the host belongs to a cluster, so that it only grows.
    if [ ! -e "$claim" ]; then remove_tree "$d"; say free "$n" 0 "$what"; fi
    keep "$n" "$by" 0 "$what"
    # The description is here the ids of journals, each with its last hash.
    set -f
    set -- $text
    while [ $# -gt 1 ]; do printf '%s %s\n' "$1" "$2"; shift 2; done >>"$d/journals"
    if [ "$(wc -l <"$d/journals")" -gt 4000 ]; then tail -n 2000 "$d/journals" >"$d/journals.new" && mv -f "$d/journals.new" "$d/journals"; fi
    say free "$n" 0 "$what"
    ;;
break)
    keep "$((n + 1))" '' 0 ''
    say free "$((n + 1))" 0 "$what"
    ;;
show) if [ "$left" = 0 ]; then say free "$n" 0 "$what"; else say held "$n" "$left" "$what"; fi ;;
esac
