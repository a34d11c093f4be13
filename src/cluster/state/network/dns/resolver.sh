# Prints the file from which the kubelet takes the name servers of pods. Where that is provision's copy, prints the file
# of the host. $1 the file that the inventory names, "host" where the inventory needs the copy, or empty.
own=/etc/provision/resolv.conf k=/var/lib/kubelet file=/etc/resolv.conf
# kubeadm selects the file in the same way.
if systemctl is-active --quiet systemd-resolved 2>/dev/null; then
    echo resolved=yes
    file=/run/systemd/resolve/resolv.conf
fi
if [ -z "$1" ] && [ -e /etc/kubernetes/kubelet.conf ] && [ -r $k/config.yaml ]; then
    used=$(sed -n 's/.*--resolv-conf=\([^ "]*\).*/\1/p' $k/kubeadm-flags.env 2>/dev/null)
    [ -n "$used" ] || used=$(sed -n 's/^resolvConf: *//p' $k/config.yaml | tr -d '"')
    if [ "$used" = $own ]; then echo own=yes; else file=${used:-/etc/resolv.conf}; fi
fi
case $1 in '' | host) ;; *) file=$1 ;; esac
echo "file=$file"
if [ -r "$file" ] && [ ! -d "$file" ]; then
    echo exists=yes
    sed -n -e '/^[[:space:]]*[#;]/d' -e 's/^/line=/p' "$file" | head -n 200
fi
