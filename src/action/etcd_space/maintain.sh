# Frees space on the member of etcd at the URL $1, which runs on this host. $2 is one of:
#   compact REVISION       discards the history before this revision, and waits until the member has done so
#   defrag DIRECTORY SIZE  rewrites the database in this directory, of which SIZE bytes are in use
#   disarm                 ends all alarms
url=$1
own() { etcdctl --endpoints "$url" ${a#--endpoints * } --command-timeout=540s "$@"; }
case $2 in
compact)
    said=$(own compact --physical "$3" 2>&1) || case $said in
    *'has been compacted'*) ;;
    *) printf '%s\n' "$said" >&2 && exit 1 ;;
    esac
    ;;
defrag)
    # etcd writes a new file beside the old one, and older releases crash when the disk is full.
    free=$(($(stat -fc '%a * %S' "$3/"))) || exit 1
    [ "$free" -gt $(($4 + $4 / 10)) ] || { echo "$free bytes are free in $3, and the new database needs $4" >&2; exit 28; }
    own defrag
    ;;
disarm) own alarm disarm ;;
*) exit 2 ;;
esac
