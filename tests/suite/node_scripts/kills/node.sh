#!/bin/sh
# Builds an empty node in memory in the working directory. For each line of standard input, it runs /kills/command there
# in a new process group, and prints the exit status. Needs its own namespaces for mounts, processes and the network.
set -eu
here=${0%/*}
mkdir root && mount -t tmpfs none root && cd root
mkdir -p usr proc dev tmp kills etc/alternatives run opt var data
mount --bind -o ro /usr usr && mount -t tmpfs none usr/local && mount -t proc none proc
touch dev/null && mount --bind /dev/null dev/null && ln -s /proc/self/fd/0 dev/stdin
for d in bin sbin lib lib64; do ln -s usr/$d $d; done
cp -a /etc/alternatives/awk etc/alternatives && cp "$here"/*.sh kills && mkdir usr/local/bin usr/local/sbin
for p in "$here"/programs/*.sh; do install "$p" "usr/local/sbin/$(basename "$p" .sh)"; done
echo ready
PATH=/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin LC_ALL=C exec chroot . /usr/bin/dash -c '
    while read -r _; do setsid sh /kills/command </kills/in >/kills/out 2>/kills/err; echo $?; done 2>/dev/null'
