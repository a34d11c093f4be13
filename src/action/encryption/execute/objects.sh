# Searches etcd for objects of the resource $1, like secrets or widgets.example.com. $3 is one of:
#   check      objects whose value does not begin with $2
#   encrypt    the same, after they were written again
#   find       objects whose value begins with $2
# Prints their number and the first names, NAMESPACE/NAME. What the objects contain is never printed, and never leaves this
# host. $a (etcd_access.sh) has the arguments for etcd.
export KUBECONFIG=/etc/kubernetes/admin.conf LC_ALL=C
resource=$1 mode=$3
export START="\"Value\" : \"$2"
set -f
umask 077
mkdir -p /run/provision && t=$(mktemp -d /run/provision/objects.XXXXXX) || exit 1
trap 'rm -rf "$t"' EXIT
trap 'exit 1' HUP INT TERM
plural=${resource%%.*}
group=${resource#"$plural"}
group=${group#.}
# The etcd of the API server, which may be another one for this resource: GROUP/RESOURCE#URL;URL.
servers=$(api_flag etcd-servers-overrides | tr , '\n' | sed -n "s|^$group/$plural#||p" | tail -n 1 | tr ';' ,)
ca=$(api_flag etcd-cafile | tail -n 1) cert=$(api_flag etcd-certfile | tail -n 1) key=$(api_flag etcd-keyfile | tail -n 1)
if [ -s "$ca" ] && [ -s "$cert" ] && [ -s "$key" ]; then
    a="--endpoints ${servers:-$(api_flag etcd-servers | paste -sd, -)} --cacert $ca --cert $cert --key $key"
elif [ -n "$servers" ]; then
    a="--endpoints $servers ${a#--endpoints * }"
fi
# The resources that etcd has under another name (SpecialDefaultResourcePrefixes of kube-apiserver).
case $resource in
services) stored=services/specs ;;
endpoints) stored=services/endpoints ;;
nodes) stored=minions ;;
replicationcontrollers) stored=controllers ;;
ingresses.networking.k8s.io) stored=ingress ;;
*) stored=$plural ;;
esac
# The objects below $PLACE of one page, from the key $1 on: "with NAME" or "without NAME", by the beginning of the value; at
# last "more NAME" or "end".
page() {
    etcdctl $a get "$1" "${PLACE}0" --limit=100 -w fields | awk '
        /^"Key" : "/ { name = substr($0, length(ENVIRON["PLACE"]) + 11); sub(/"$/, "", name) }
        /^"Value" : / { print (index($0, ENVIRON["START"]) == 1 ? "with " : "without ") name }
        /^"More" : true/ { print "more " name }
        /^"More" : false/ { print "end" }'
}
# Writes the objects below $1 to $t/stored.
read_place() {
    export PLACE="$1"
    from=$1/
    : >"$t/stored"
    while :; do
        page "$from" >"$t/page" && cat "$t/page" >>"$t/stored" || return 1
        last=$(tail -n 1 "$t/page")
        case $last in
        end) return 0 ;;
        # No name has a character before "-", so this is the place right after the last key.
        "more "*) from="$1/${last#more }!" ;;
        *) echo "etcd did not list all $resource" >&2; return 1 ;;
        esac
    done
}
# Writes the names that the API lists to the file $1. A table has no content of objects.
listed() {
    kubectl get "$resource" --all-namespaces -o wide --request-timeout=300s >"$t/table" 2>"$t/said" ||
        { cat "$t/said" >&2; echo "the API did not list all $resource" >&2; return 1; }
    # The table of events has their names only in its wide form, as the last column.
    awk 'NR == 1 { spaces = $1 == "NAMESPACE"; last = $NF == "NAME"; next }
        { print (spaces ? $1 "/" : "") $(last ? NF : 1 + spaces) }' "$t/table" >"$1"
}
# A scan counts only when it saw every object that the API listed both before and after it.
scan() {
    for attempt in 1 2; do
        for place in "$stored" ${group:+"$group/$plural"}; do
            listed "$t/before" && read_place "$(etcd_prefix)/$place" && listed "$t/after" || return 1
            sed -n 's/^with\(out\)\{0,1\} //p' "$t/stored" >"$t/seen"
            awk 'FILENAME == ARGV[1] { seen[$0]; next } FILENAME == ARGV[2] { before[$0]; next } $0 in before && !($0 in seen)' \
                "$t/seen" "$t/before" "$t/after" >"$t/missed" || return 1
            [ ! -s "$t/missed" ] || continue
            if [ "$mode" = find ]; then sed -n 's/^with //p' "$t/stored"; else sed -n 's/^without //p' "$t/stored"; fi >"$t/left"
            return
        done
    done
    echo "the API lists $(wc -l <"$t/after") $resource, but etcd lacks $(wc -l <"$t/missed") of them below $PLACE/, so their keys are unknown" >&2
    return 1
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
# Writes all objects of a resource of the core group as they are. kubectl gets only five objects a second by their names.
again_in_pages() {
    next=''
    while list=$(kubectl get --request-timeout=60s --raw "/api/v1/$plural?limit=100&continue=$next" 2>/dev/null); do
        printf '%s\n' "$list" | kubectl replace --validate=false -f - >/dev/null 2>&1
        next=$(printf '%.2000s\n' "$list" | sed -n 's/"items":.*//; s/.*"continue":"\([^"]*\)".*/\1/p')
        [ -n "$next" ] || break
    done
}

round=0
while :; do
    scan || exit 1
    count=$(wc -l <"$t/left")
    if [ "$count" = 0 ] || [ "$mode" != encrypt ] || [ $round = 6 ]; then break; fi
    [ $round = 0 ] || sleep 2
    round=$((round + 1))
    if [ -z "$group" ] && [ "$count" -gt 100 ] && [ $round -le 2 ]; then
        again_in_pages
        continue
    fi
    space='' names='' n=0
    while IFS=/ read -r in name; do
        case $in$name in *[!a-z0-9.-]* | -*) continue ;; esac
        if [ "$in" != "$space" ] || [ $n = 20 ]; then again; fi
        space=$in names="$names $name" n=$((n + 1))
    done <"$t/left"
    again
done
echo "$count"
head -n 10 "$t/left" | cut -c1-300
