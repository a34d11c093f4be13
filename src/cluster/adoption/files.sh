# Prints the small files that a new node needs too, as "file.PATH=MODE BASE64": those that the static pods read, the
# drop-ins, the mirrors and the base specifications of containerd.
show() {
    for f; do
        case $f in *=* | */10-kubeadm.conf | /etc/kubernetes/scheduler.conf | /etc/kubernetes/controller-manager.conf) continue ;; esac
        [ ! -f "$f" ] || [ "$(stat -Lc %s "$f")" -gt 262144 ] || echo "file.$f=$(stat -Lc %a "$f") $(base64 -w0 <"$f")"
    done
}
pki=$(readlink -f /etc/kubernetes/pki)
pods() { cat /etc/kubernetes/manifests/kube-apiserver.yaml /etc/kubernetes/manifests/kube-controller-manager.yaml /etc/kubernetes/manifests/kube-scheduler.yaml 2>/dev/null; }
pods | sed -n '/hostPath:/,/path:/s/^ *path: *//p' | sort -u | while read -r path; do
    case $(readlink -f "$path") in
    "$pki" | /etc/ssl/* | /etc/pki* | */ca-certificates | /var/log* | /usr/* | /run/* | /etc | /etc/kubernetes) ;;
    *)
        show "$path" "$path"/*
        # Directories, sockets, and hidden or large files are not printed.
        [ ! -d "$path" ] || echo "entries.$path=$(find "$path/" -mindepth 1 -maxdepth 1 | wc -l)" ;;
    esac
done
pods | sed -n -e "s|^ *- --[^=]*=$pki/||p" -e 's|^ *- --[^=]*=/etc/kubernetes/pki/||p' | sort -u | while read -r name; do
    case $name in */* | apiserver*.crt | apiserver*.key | ca.* | sa.* | front-proxy-*) ;; *) show "/etc/kubernetes/pki/$name" ;; esac
done
show /etc/systemd/system/containerd.service.d/*.conf /etc/systemd/system/kubelet.service.d/*.conf /etc/containerd/certs.d/*/*
sed -n 's/^ *base_runtime_spec *= *"\(.*\)"/\1/p' /etc/containerd/config.toml 2>/dev/null | while read -r path; do show "$path"; done
