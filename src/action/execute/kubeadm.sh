# Runs the program with all arguments.
# kubeadm refuses a data directory of etcd that is not empty, but a disk of its own has lost+found, and files of the site stay
# when a host is cleared. It also refuses the name of a check beside "all".
if [ -n "$(ls -A /var/lib/etcd 2>/dev/null)" ] && [ ! -e /var/lib/etcd/member ] &&
    ! printf '%s\n' "$@" | grep -qiE '^--ignore-preflight-errors=(.*,)?all(,|$)'; then
    case $1 in init | join) set -- "$@" --ignore-preflight-errors=DirAvailable--var-lib-etcd ;; esac
fi
# kubeadm sets the mode only of a data directory that it creates, so not that of a disk. Files of the site stay readable.
restrict_etcd_data() {
    [ -e /etc/kubernetes/manifests/etcd.yaml ] && [ -d /var/lib/etcd ] || return 0
    others=$(find /var/lib/etcd/ -mindepth 1 -maxdepth 1 ! -name lost+found ! -name member) || return
    [ -n "$others" ] || chmod 700 /var/lib/etcd
}
case $1 in
init) ;;
join) kubeadm "$@" && restrict_etcd_data; exit ;;
*) kubeadm "$@"; exit ;;
esac
config=$(cat)
printf '%s\n' "$config" | kubeadm "$@" && restrict_etcd_data || exit
# Where systemd-resolved runs, init stores its resolv.conf as that of all kubelets, and a host without it could start no
# pod. The phase alone stores only what the configuration has, and each join adds the path where it exists.
if grep -qs '^resolvConf: /run/systemd/resolve/' /var/lib/kubelet/config.yaml; then
    printf '%s\n' "$config" | KUBECONFIG=/etc/kubernetes/admin.conf kubeadm init phase upload-config kubelet --config /dev/stdin
fi
