# Prints "KIND|NAME|WANTED|READY|SUBJECTS" for each of the objects $2... of kube-system that exists, and `end`. WANTED and
# READY are numbers of pods, or the addresses of Endpoints that are not ready and ready.
# Pods are not ready for some seconds after a restart of their kubelet, so this waits up to $1 seconds for the first one.
until=$(($(date +%s) + $1))
shift
wanted='{.spec.replicas}{.status.desiredNumberScheduled}{.subsets[*].notReadyAddresses[*].ip}'
ready='{.status.readyReplicas}{.status.numberReady}{.subsets[*].addresses[*].ip}'
while :; do
    all=$(kube_briefly -n kube-system get "$@" --ignore-not-found \
        -o "jsonpath={range .items[*]}{.kind}|{.metadata.name}|$wanted|$ready|{.subjects[*].name}{\"\\n\"}{end}") || exit 1
    [ "$(date +%s)" -lt "$until" ] && printf '%s\n' "$all" | grep -qE '^[^|]*[|][^|]*[|][^|0][^|]*[|]0?[|]' || break
    sleep 2
done
[ -z "$all" ] || printf '%s\n' "$all"
echo end
