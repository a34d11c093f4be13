# Encrypts the objects of $1 (secrets or configmaps) again whose value in etcd does not begin with $2. With $3 = check it only
# looks for them. Prints their number and the first names, NAMESPACE/NAME. What the objects contain is never printed, and never
# leaves this host. $a (etcd_access.sh) has the arguments for etcd.
export KUBECONFIG=/etc/kubernetes/admin.conf
resource=$1 prefix=$2
set -f
umask 077
mkdir -p /run/provision && left=$(mktemp /run/provision/objects.XXXXXX) || exit 1
trap 'rm -f "$left"' EXIT
trap 'exit 1' HUP INT TERM
# The objects of one page, from the key $1 on: "other KEY" for a value with another beginning; at last "more KEY" or "end".
page() {
    etcdctl $a get "$1" "/registry/${resource}0" --limit=100 -w fields | sed -n \
        -e '/^"Key" : "/{s/^"Key" : "\(.*\)"$/\1/;h;d;}' \
        -e "/^\"Value\" : \"$prefix/d" \
        -e '/^"Value" : /{g;s/^/other /;p;d;}' \
        -e '/^"More" : true/{g;s/^/more /;p;d;}' \
        -e '/^"More" : false/{s/.*/end/;p;}'
}
scan() {
    from=/registry/$resource/
    : >"$left"
    while :; do
        found=$(page "$from")
        printf '%s\n' "$found" | sed -n "s,^other /registry/$resource/,,p" >>"$left"
        last=$(printf '%s\n' "$found" | tail -n 1)
        case $last in
        end) return 0 ;;
        # No name has a character before "-", so this is the place right after the last key.
        "more "*) from="${last#more }!" ;;
        *) echo "etcd did not list all $resource" >&2; return 1 ;;
        esac
    done
}
# Writes $names of the namespace $space as they are. One that changed or ended meanwhile fails, which is no error: the next
# scan shows whether it is still there with another key.
again() {
    if [ -n "$names" ]; then
        kubectl -n "$space" get "$resource" $names --ignore-not-found -o json </dev/null 2>/dev/null |
            kubectl replace --validate=false -f - >/dev/null 2>&1
    fi
    names='' n=0
}
round=0
while :; do
    scan || exit 1
    count=$(wc -l <"$left")
    if [ "$count" = 0 ] || [ "$3" = check ] || [ $round = 6 ]; then break; fi
    [ $round = 0 ] || sleep 2
    round=$((round + 1))
    space='' names='' n=0
    while IFS=/ read -r in name; do
        case $in$name in *[!a-z0-9.-]* | -*) continue ;; esac
        if [ "$in" != "$space" ] || [ $n = 20 ]; then again; fi
        space=$in names="$names $name" n=$((n + 1))
    done <"$left"
    again
done
echo "$count"
head -n 10 "$left" | cut -c1-300
