#!/bin/sh
# Builds a node in memory in the working directory, and runs the shell lines $2 in it. Needs its own namespaces for mounts,
# processes and the network. $1 the shell and tools: dash, bash or busybox. The directory `scripts` has the scripts to test.
set -e
mkdir root && mount -t tmpfs none root && cd root
mkdir -p usr proc dev etc/kubernetes/manifests etc/kubernetes/pki etc/provision etc/selinux run opt data \
    var/lib/kubelet/pki var/lib/etcd var/lib/containerd var/lib/provision var/log/pods
mount --bind -o ro /usr usr && mount -t tmpfs none usr/local && mount -t proc none proc
touch dev/null && mount --bind /dev/null dev/null
for d in bin sbin lib lib64; do ln -s usr/$d $d; done
mkdir etc/alternatives && cp -a /etc/alternatives/awk etc/alternatives && cp -a ../scripts . && mkdir usr/local/bin usr/local/sbin
if [ "$1" = busybox ]; then
    for p in sh awk cp cut find grep head ls mkdir mktemp mv readlink rm rmdir sed sort sync timeout umount; do
        ln -s "$(command -v busybox)" usr/local/bin/$p
    done
else
    ln -s "/usr/bin/$1" usr/local/bin/sh
fi
printf '#!/bin/sh\nexit 1\n' >usr/local/sbin/ctr
for p in systemctl swapon kubeadm; do printf '#!/bin/sh\necho %s "$@" >>/calls\n' $p >usr/local/sbin/$p; done
chmod +x usr/local/sbin/*
PATH=/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin exec chroot . /usr/bin/dash -exc '
    run() { script=$1; shift; sh "/scripts/$script" "$@"; }
    # fails TEXT SCRIPT ARGUMENT...
    fails() { text=$1; shift; if run "$@" 2>/said; then return 1; fi; grep -F -- "$text" /said; }
    uninstall() { run clear && run uninstall dirs="$DIRS" "$@"; }
    # volume PATH: a directory of the same file system, so that only the list of mounts shows it.
    volume() { mkdir -p /data/volume "$1"; echo data >/data/volume/file; /usr/bin/mount --bind /data/volume "$1"; }
    disk() { mkdir -p "$1"; /usr/bin/mount -t tmpfs -o size=1m none "$1"; mkdir "$1/lost+found"; }
    is() { [ "$1" = "$2" ]; }
    '"$2"
