#!/bin/sh
# Builds the image `provision-vagrant` for Vagrant's provider docker: Debian 12 with systemd, sshd and sudo.
# It needs mmdebstrap and a Docker engine.
set -eu
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT

packages=systemd,systemd-sysv,dbus,openssh-server,sudo,iproute2,iptables,nftables,conntrack,ethtool,socat,kmod,procps,libseccomp2
# No machine may use the terminal of its host.
# shellcheck disable=SC2016 # mmdebstrap expands it
mmdebstrap --variant=minbase --include=$packages --customize-hook='ln -s /dev/null "$1"/etc/systemd/system/getty@.service' \
    bookworm "$work/root.tar"
docker import "$work/root.tar" provision-vagrant
