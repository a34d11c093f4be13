# $1 what to find out, then its arguments; prints one word or value, or "none" in place of an empty list.
# Fails when it cannot read what it needs. A check of a directory that does not exist prints "absent".
argument() { api_flag "$1" | tail -n 1; }
# Prints each certificate of the file $1 on one line. Fails when it has none.
certificates() { awk '/^-----END CERT/ { print one; n++ } { gsub(/[ \r]/, ""); one = /^-----BEGIN/ ? "" : one $0 } END { exit !n }' "${1:-/dev/null}"; }
# Prints the lines of $1 as a list of limited length.
listed() { printf '%s\n' "$1" | awk 'NF && ++n <= 20 { all = all (n > 1 ? ", " : "") $0 } END { print n ? all (n > 20 ? " and " (n - 20) " more" : "") : "none" }'; }
# Prints the directory in /proc of the program $1.
process() { grep -lxs -- "$1" /proc/[0-9]*/comm | sed -n '1s|/comm$||p'; }
case $1 in
anonymous)
    # No authenticator reads a password, so the request counts as anonymous.
    said=$(kubectl --kubeconfig /dev/null --username x --password x --server https://127.0.0.1:6443 --insecure-skip-tls-verify \
        --request-timeout=8s get --raw /api 2>&1 </dev/null)
    case $said in
    *nauthorized* | *'logged in'*) echo Unauthorized ;;
    *orbidden*) echo 'the request was allowed as user system:anonymous' ;;
    *) printf '%s\n' "$said" | head -n 1 | cut -c1-200 ;;
    esac
    ;;
encryption)
    # The path is that in the container. A key has at least 22 characters of base64, and is not printed.
    file=$(argument encryption-provider-config)
    [ -n "$file" ] || { echo 'no configuration'; exit; }
    server=$(process kube-apiserver)
    [ -n "$server" ] || { echo 'kube-apiserver does not run'; exit; }
    sed -E '/^ *#/d; s|[A-Za-z0-9+/]{22,}=*|masked|g' "$server/root$file"
    ;;
etcd-ca)
    ours=$(certificates "$(argument client-ca-file)") && its=$(certificates "$(argument etcd-cafile)") || exit 1
    printf '%s\n' "$ours" | grep -qxF -e "$its"
    case $? in 0) echo 'the same CA' ;; 1) echo differs ;; *) exit 1 ;; esac
    ;;
kube-proxy-metrics)
    # Port 10249 in hexadecimal; the address is 127.0.0.1 or ::1.
    open=$(cat /proc/net/tcp /proc/net/tcp6 2>/dev/null | awk '$4 == "0A" && $2 ~ /:2809$/ { print $2 } END { exit !NR }') || exit 1
    if printf '%s\n' "$open" | grep -vqE '^(0100007F|00000000000000000000000001000000):2809$|^$'; then echo 'every address'; else echo loopback; fi
    ;;
cluster-admins)
    kube_patiently get clusterrolebindings -o 'go-template={{range .items}}{{if eq .roleRef.name "cluster-admin"}}{{range .subjects}}{{.kind}} {{with .namespace}}{{.}}/{{end}}{{.name}}{{"\n"}}{{end}}{{end}}{{end}}'
    ;;
default-namespaces)
    all=$(for n in default kube-public kube-node-lease; do kube_patiently -n $n get all -o name || exit 1; done) || exit 1
    listed "$(printf '%s\n' "$all" | grep -vx service/kubernetes)"
    ;;
dashboard) all=$(kube_patiently get pods --all-namespaces -l k8s-app=kubernetes-dashboard -o name) && listed "$all" ;;
kubectl-minor) kubectl version --client -o json | sed -n 's/.*"gitVersion": "v1\.\([0-9]*\).*/\1/p' ;;
kubelet-argument)
    kubelet=$(process kubelet)
    [ -n "$kubelet" ] && all=$(tr '\0' '\n' <"$kubelet/cmdline") && [ -n "$all" ] || exit 1
    listed "$(printf '%s\n' "$all" | grep -E -- "^--$2(=|\$)")"
    ;;
kubelet-file)
    # A running kubelet also reports the files that it has created itself.
    [ -s /var/lib/kubelet/config.yaml ] && all=$(sed -n "/^$2:/p" /var/lib/kubelet/config.yaml) && listed "$all"
    ;;
feature-gate)
    # The files that turn the gate $2 on. Go reads all these values as true.
    kubelet=$(process kubelet)
    [ -n "$kubelet" ] && [ -s /var/lib/kubelet/config.yaml ] || exit 1
    listed "$(grep -lisE -- "$2\"?(=|: *)(true|t|1)\b" /etc/kubernetes/manifests/* /var/lib/kubelet/config.yaml "$kubelet/cmdline")"
    ;;
sshd)
    case $(systemctl is-system-running 2>/dev/null) in '' | offline | unknown) exit 1 ;; esac
    for unit in ssh.service sshd.service ssh.socket sshd.socket; do
        if systemctl "is-$2" --quiet "$unit" 2>/dev/null; then echo yes; exit; fi
    done
    echo no
    ;;
audit-policy)
    server=$(process kube-apiserver) file=$(argument audit-policy-file)
    [ -n "$file" ] || { echo 'no policy'; exit; }
    rules=$(grep -v '^ *#' "$server/root$file") || exit 1
    case $(printf %s "$rules" | tr -d ' \n"') in *rules:-level:RequestResponse) echo 'every request with its content' ;; *) echo 'other rules' ;; esac
    ;;
not-owned-by)
    # The files below $3 that do not belong to the user and the group $2.
    [ -d "$3" ] || { echo absent; exit; }
    all=$(find -H "$3" -exec stat -c '%U:%G %n' {} +) && listed "$(printf '%s\n' "$all" | grep -v "^$2:$2 ")"
    ;;
more-open-than)
    # The files named $4 below $3 that have more permissions than $2.
    [ -d "$3" ] || { echo absent; exit; }
    all=$(find -H "$3" -type f -name "$4" -perm "/$(printf %o $((07777 & ~0$2)))" -exec stat -c '%a %n' {} +) && listed "$all"
    ;;
kube-proxy-kubeconfig)
    # $2 is a format of stat. kubeadm mounts the file from a ConfigMap.
    proxy=$(process kube-proxy)
    if [ -n "$proxy" ]; then stat -L -c "$2" "$proxy/root/var/lib/kube-proxy/kubeconfig.conf"; else echo 'no kube-proxy'; fi
    ;;
*) exit 2 ;;
esac
