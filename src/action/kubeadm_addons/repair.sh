# Creates the missing objects of an addon of kubeadm, and leaves the others as they are.
# $1 the kubeadm configuration, $2 the addon, $3 its workload, $4 the kinds of the missing objects, $5 "all" for a kubeadm
# that can only write all objects, $6 the replicas of a workload that has none.
export KUBECONFIG=/etc/kubernetes/admin.conf
config=$1 addon=$2 workload=$3 kinds=$4 writes=$5 replicas=$6
if [ -n "$kinds" ] && [ "$writes" = all ]; then
    kubeadm init phase addon "$addon" --config "$config" || exit 1
elif [ -n "$kinds" ]; then
    objects=$(kubeadm init phase addon "$addon" --config "$config" --print-manifest) || exit 1
    printf '%s\n' "$objects" --- | awk -v kinds=" $kinds " '
        $0 == "---" { if (wanted) printf "---\n%s", text; text = ""; wanted = 0; next }
        /^kind: / { wanted = index(kinds, " " $2 " ") }
        { text = text $0 "\n" }' | kube -n kube-system create -f - || exit 1
fi
[ -z "$replicas" ] || kube -n kube-system scale "$workload" --current-replicas=0 --replicas="$replicas" || exit 1
# The tokens of running pods are those of the deleted account.
case " $kinds " in
*" Deployment "* | *" DaemonSet "*) ;;
*" ServiceAccount "*) kube -n kube-system rollout restart "$workload" ;;
esac
