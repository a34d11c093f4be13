# Changes etcd's members: `member remove ID` or `member add NAME --peer-urls=URL`. An attempt whose answer was lost
# counts when the list of members shows its effect. etcd adds no member while an earlier one has not started.
changed() {
    members=$(etcdctl $a member list) || return 1
    case $2 in
    remove) ! printf '%s\n' "$members" | grep -q "^$3," ;;
    add) printf '%s\n' "$members" | grep -F ", ${4#--peer-urls=}," | grep -q ', unstarted,' ;;
    esac
}
n=0
until etcdctl $a "$@"; do
    changed "$@" && break
    n=$((n + 1))
    [ $n -lt 20 ] || exit 1
    sleep 1
done
