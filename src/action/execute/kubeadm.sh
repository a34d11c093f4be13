# Runs the program with all arguments.
# kubeadm refuses a data directory of etcd that is not empty, but a disk of its own has lost+found, and files of the site stay
# when a host is cleared. It also refuses the name of a check beside "all".
if [ -n "$(ls -A /var/lib/etcd 2>/dev/null)" ] && [ ! -e /var/lib/etcd/member ] &&
    ! printf '%s\n' "$@" | grep -qiE '^--ignore-preflight-errors=(.*,)?all(,|$)'; then
    case $1 in init | join) set -- "$@" --ignore-preflight-errors=DirAvailable--var-lib-etcd ;; esac
fi
kubeadm "$@"
