# Which certificates kubelets serve with, and their requests for others, through this control plane. $@ are NODE=ADDRESS.
# Lines on standard output:
#   served NODE                the CA of the cluster signed its certificate, for this address
#   unserved NODE WHY
#   pending NODE NAME BASE64   its newest request, when no decision about it exists, as JSON
#   waiting COUNT USER         the pending requests of this user
p=/etc/kubernetes/pki
# What a worker serves becomes part of an error of kubectl. It must stay on its line.
line() { tr -s '[:space:][:cntrl:]' ' ' | cut -c1-200; }
served() {
    case $2 in *:*) a="[$2]" ;; *) a=$2 ;; esac
    if said=$(kubectl --kubeconfig /dev/null --request-timeout=5s --server "https://$a:10250" --certificate-authority "$p/ca.crt" \
        --client-certificate "$p/apiserver-kubelet-client.crt" --client-key "$p/apiserver-kubelet-client.key" \
        get --raw /healthz 2>&1 >/dev/null </dev/null); then
        said='Error from server'
    fi
    # Any answer of the kubelet comes after the verification of its certificate.
    case $said in
    'Error from server'*) echo "served $1" ;;
    *) echo "unserved $1 $(printf %s "$said" | line)" ;;
    esac
}
get="kube get certificatesigningrequests.v1.certificates.k8s.io"
all=$($get --field-selector spec.signerName=kubernetes.io/kubelet-serving \
    -o 'jsonpath={range .items[*]}{.metadata.creationTimestamp}|{.metadata.name}|{.status.conditions[*].type}|{.spec.username}{"\n"}{end}') || exit 1
n=0
for one; do
    served "${one%%=*}" "${one#*=}" &
    n=$((n + 1))
    [ $((n % 16)) != 0 ] || wait
done
wait
for one; do
    node=${one%%=*}
    user=$(printf %s "system:node:$node" | sed 's/\./\\./g')
    # A kubelet waits only for its newest request.
    newest=$(printf '%s\n' "$all" | grep "^[^|]*|[^|]*|[^|]*|$user\$" | sort | tail -n 1)
    case $newest in *'||'*) ;; *) continue ;; esac
    name=${newest#*|}
    name=${name%%|*}
    object=$($get "$name" -o json | head -c 16384 | base64 -w0)
    [ -z "$object" ] || echo "pending $node $name $object"
done
printf '%s\n' "$all" | sed -n 's/^[^|]*|[^|]*||//p' | sort | uniq -c | sort -rn | head -n 20 | sed 's/^ */waiting /'
