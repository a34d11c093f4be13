# Runs the program with all arguments.
# kubeadm refuses a data directory of etcd that is not empty, but a disk of its own has lost+found. It also refuses the name
# of a check beside "all".
if [ "$(ls -A /var/lib/etcd 2>/dev/null)" = lost+found ] &&
    ! printf '%s\n' "$@" | grep -qiE '^--ignore-preflight-errors=(.*,)?all(,|$)'; then
    case $1 in init | join) set -- "$@" --ignore-preflight-errors=DirAvailable--var-lib-etcd ;; esac
fi
kubeadm "$@"
