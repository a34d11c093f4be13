# Begins every script and every query. Scripts that are installed on nodes as files run without it.
export PATH=$PATH:/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin
# kubectl as the administrator. A probe that waits for a dead API delays every command, and a long list needs more time.
kube_within() { _seconds=$1; shift; kubectl --kubeconfig /etc/kubernetes/admin.conf --request-timeout="${_seconds}s" "$@"; }
kube_briefly() { kube_within 10 "$@"; }
kube() { kube_within 20 "$@"; }
kube_patiently() { kube_within 60 "$@"; }
# read_named NAME=VALUE...: sets variables that the script has declared before. Any other argument ends the script.
read_named() {
    for _argument; do
        _name=${_argument%%=*}
        case $_name in "$_argument" | '' | *[!a-z_]*) _name=_invalid ;; esac
        eval "[ \"\${$_name+declared}\" ]" || { echo "unknown argument: $_argument" >&2; exit 64; }
        eval "$_name=\${_argument#*=}"
    done
}
