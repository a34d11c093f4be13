# Prints the resources that the API servers store in etcd, like secrets or widgets.example.com. Groups that another server
# serves are omitted, and so is events.k8s.io, which has the same objects as the resource events.
export KUBECONFIG=/etc/kubernetes/admin.conf
others=$(kubectl get apiservices -o 'jsonpath={range .items[?(@.spec.service)]}{.spec.group}{" "}{end}') &&
    all=$(kubectl api-resources --verbs=list,watch -o name) || exit 1
printf '%s\n' "$all" | while read -r name; do
    case " $others events.k8s.io " in *" ${name#*.} "*) ;; *) echo "$name" ;; esac
done
