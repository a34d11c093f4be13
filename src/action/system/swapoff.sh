# Turns swap off, now and in /etc/fstab.
swapoff -a && sed -i.provision-before -E 's|^([^#].*[[:space:]]swap[[:space:]].*)$|# provision: \1|' /etc/fstab
