#!/bin/sh
# Fills a directory with release binaries, in the layout of `lab up --source dir:PATH`: Kubernetes, CoreDNS and helm from
# conda-forge, etcd and containerd 1.7 from Debian 13, containerd 2 and the CNI plugins from Debian testing. It installs
# packages by name, builds nothing, and keeps what is there.
# Usage: conda.sh DIR VERSION...
set -eu
mkdir -p "$1"
dir=$(cd "$1" && pwd)
shift
# The first minor version whose default is containerd 2 in bundles/versions.toml.
containerd_2_since=34
containerd='containerd ctr containerd-shim-runc-v2'
stable=$dir/.debian testing=$dir/.debian-testing
say() { echo "lab: $*" >&2; }
exec 9>"$dir/.lock"
flock 9

conda() { # PACKAGE...: installs them in $dir/.conda
    command -v micromamba >/dev/null || { echo "micromamba is not in PATH: it installs the packages of conda-forge" >&2; exit 1; }
    rm -rf "$dir/.partial" "$dir/.conda"
    MAMBA_ROOT_PREFIX=$dir/.mamba micromamba create -y -q -p "$dir/.conda" --override-channels -c conda-forge "$@" >&2
}

fetch_stable() {
    rm -rf "$stable"
    # Ubuntu has no mirror of Debian, and then mmdebstrap chooses it.
    # shellcheck disable=SC2016 # apt-get expands it
    mirror=$(apt-get indextargets --no-release-info --format '$(REPO_URI)' 'Identifier: Packages' | grep -m 1 '/debian/$') || mirror=
    mmdebstrap --variant=extract --include=etcd-server,etcd-client,containerd trixie "$stable" ${mirror:+"$mirror"} >&2
    touch "$stable/.ready"
}

# With the settings of this machine's apt, and with package lists of its own.
apt_of_testing() { # ARGUMENT...
    apt-get -qq -o "Dir::Etc::sourcelist=$PWD/sources.list" -o Dir::Etc::sourceparts=- -o "Dir::State::lists=$PWD/lists" \
        -o "Dir::Cache=$PWD" -o APT::Sandbox::User=root "$@" >&2
}

# Leaves no mark when testing lacks the packages, or when they need a newer C library than this machine has.
fetch_testing() {
    rm -rf "$testing" && mkdir -p "$testing/lists/partial" && cd "$testing"
    mirror=$(sed -n '1s/^deb \(\[[^]]*\] \)\{0,1\}\([^ ]*\) .*/\2/p' "$stable/etc/apt/sources.list")
    echo "deb [signed-by=/usr/share/keyrings/debian-archive-keyring.gpg] $mirror testing main" >sources.list
    apt_of_testing update && apt_of_testing download containerd containernetworking-plugins || return 0

    dpkg-deb -x containerd_*.deb containerd
    dpkg-deb -x containernetworking-plugins_*.deb plugins
    # Debian's plugins do not report their version.
    dpkg-deb -f containernetworking-plugins_*.deb Version | sed 's/^[0-9]*://; s/[~+-].*//' >cni-version
    rm -rf ./*.deb ./*.bin lists

    for program in $containerd; do "containerd/usr/bin/$program" -v >/dev/null || return 0; done
    plugins/usr/lib/cni/bridge </dev/null >&2 || return 0
    touch .ready
}

take() { # DIR FROM PROGRAMS
    for program in $3; do install -m 755 "$2/$program" "$1/"; done
}

# The directory cni of a version is written last.
missing=
for version; do [ -e "$dir/v$version/cni" ] || missing="$missing $version"; done
[ -n "$missing" ] || [ ! -e "$dir/helm" ] || exit 0

say "fetch Kubernetes $* from conda-forge, and etcd, containerd and the CNI plugins from Debian (once)"
(
    [ -e "$stable/.ready" ] || fetch_stable
    [ -e "$testing/.ready" ] || fetch_testing
) &
from_debian=$!

# All versions share them. conda-forge has one release of CoreDNS.
if [ ! -e "$dir/helm" ]; then
    conda coredns kubernetes-helm
    for program in coredns helm; do
        install -m 755 "$dir/.conda/bin/$program" "$dir/.partial"
        mv "$dir/.partial" "$dir/$program"
    done
fi

for version in $missing; do
    [ ! -e "$dir/v$version" ] || continue
    conda "kubernetes-server==$version" "kubernetes-node==$version" "kubernetes-client==$version"
    mkdir -p "$dir/.v$version"
    take "$dir/.v$version" "$dir/.conda/bin" 'kubeadm kubelet kubectl kube-apiserver kube-controller-manager kube-scheduler kube-proxy'
done
rm -rf "$dir/.conda" "$dir/.mamba"
wait "$from_debian"

for version in $missing; do
    [ ! -e "$dir/v$version" ] || continue
    take "$dir/.v$version" "$stable/usr/bin" "etcd etcdctl etcdutl $containerd"
    mv "$dir/.v$version" "$dir/v$version"
done

if [ ! -e "$testing/.ready" ]; then
    say "use containerd 1.7 and older CNI plugins, because those of Debian testing are not available or do not start here"
    exit 0
fi
for version in $missing; do
    minor=${version#*.} && minor=${minor%%.*}
    [ "$minor" -lt $containerd_2_since ] || take "$dir/v$version" "$testing/containerd/usr/bin" "$containerd"

    rm -rf "$dir/.partial"
    cp -R "$testing/plugins/usr/lib/cni" "$dir/.partial"
    cp "$testing/cni-version" "$dir/v$version/"
    mv "$dir/.partial" "$dir/v$version/cni"
done
