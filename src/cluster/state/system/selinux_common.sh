# Prints the mode of SELinux after the next boot.
selinux_at_boot() { sed -n 's/^SELINUX=//p' /etc/selinux/config | tr -d '"' | tail -n 1; }
# label_programs [OPTION...]: runs restorecon on the programs for which policies of containers have labels.
label_programs() { restorecon -R -i "$@" /usr/local/bin/containerd* /usr/local/bin/kubelet /usr/local/sbin/runc /opt/cni/bin; }
