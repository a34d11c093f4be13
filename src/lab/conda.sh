#!/bin/sh
# Fills a directory with release binaries, in the layout of `lab up --source dir:PATH`: Kubernetes and CoreDNS from
# conda-forge, etcd and containerd from Debian 13. It installs packages by name, builds nothing, and keeps what is there.
# Usage: conda.sh DIR VERSION...
set -eu
mkdir -p "$1"
dir=$(cd "$1" && pwd)
shift
suite=trixie
say() { echo "lab: $*" >&2; }
exec 9>"$dir/.lock"
flock 9
conda() { # PACKAGE...: installs them in $dir/.conda
    command -v micromamba >/dev/null || { echo "micromamba is not in PATH: it installs the packages of conda-forge" >&2; exit 1; }
    rm -rf "$dir/.partial" "$dir/.conda"
    MAMBA_ROOT_PREFIX=$dir/.mamba micromamba create -y -q -p "$dir/.conda" --override-channels -c conda-forge "$@" >&2
}

debian=$dir/.debian
if [ ! -e "$debian/.ready" ]; then
    say "fetch etcd and containerd of Debian 13 (once)"
    rm -rf "$debian"
    # Ubuntu has no mirror of Debian, and then mmdebstrap chooses it.
    # shellcheck disable=SC2016 # apt-get expands it
    mirror=$(apt-get indextargets --no-release-info --format '$(REPO_URI)' 'Identifier: Packages' | grep -m 1 '/debian/$') || mirror=
    mmdebstrap --variant=extract --include=etcd-server,etcd-client,containerd "$suite" "$debian" ${mirror:+"$mirror"} >&2
    touch "$debian/.ready"
fi

# conda-forge has one release of CoreDNS, which all versions share.
if [ ! -e "$dir/coredns" ]; then
    say "fetch CoreDNS from conda-forge (once)"
    conda coredns
    install -m 755 "$dir/.conda/bin/coredns" "$dir/.partial"
    mv "$dir/.partial" "$dir/coredns"
fi

for version; do
    [ ! -e "$dir/v$version" ] || continue
    say "fetch Kubernetes $version from conda-forge (once)"
    conda "kubernetes-server==$version" "kubernetes-node==$version" "kubernetes-client==$version"
    mkdir "$dir/.partial"
    for program in kubeadm kubelet kubectl kube-apiserver kube-controller-manager kube-scheduler kube-proxy; do
        install -m 755 "$dir/.conda/bin/$program" "$dir/.partial/"
    done
    for program in etcd etcdctl etcdutl containerd ctr containerd-shim-runc-v2; do
        install -m 755 "$debian/usr/bin/$program" "$dir/.partial/"
    done
    mv "$dir/.partial" "$dir/v$version"
done
rm -rf "$dir/.conda" "$dir/.mamba"
