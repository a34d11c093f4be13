# Ends pods of the node $1. $2 is `evict`, or `delete`, which ignores budgets. The other arguments name the pods for the
# journal. Each line of the input has a number, the path of a request and its body. For each, the script prints the number
# and either `accepted` or the error.
case $2 in
evict) set -- create --validate=false ;;
*) set -- delete ;;
esac

running=0
while read -r number path body; do
    {
        if error=$(printf '%s' "$body" | kube "$@" --raw "$path" -f - 2>&1 >/dev/null); then
            echo "$number accepted"
        else
            printf '%s %.600s\n' "$number" "$(printf '%s\n' "$error" | grep -v '^Warning: ' | tr '\n' ' ')"
        fi
    } &
    running=$((running + 1))
    [ $((running % 8)) != 0 ] || wait
done
wait
