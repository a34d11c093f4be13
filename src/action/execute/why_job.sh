# The pods of the job by which `kubeadm upgrade` checks that the cluster can run one, and their events.
clean() { tr -cd '\11\12\40-\176' | cut -c1-300; }
echo "== pods of the job"
kube_briefly -n kube-system get pods -o 'jsonpath={range .items[*]}{.metadata.name} {.status.phase} on {.spec.nodeName}: {.status.containerStatuses[*].state}{"\n"}{end}' 2>&1 |
    grep '^upgrade-health-check' | tail -n 3 | clean
echo "== events of the job"
kube_briefly -n kube-system get events --sort-by=.metadata.creationTimestamp -o 'jsonpath={range .items[*]}{.involvedObject.name} {.reason}: {.message}{"\n"}{end}' 2>&1 |
    grep '^upgrade-health-check' | tail -n 6 | clean
