#!/usr/bin/env bash
# release/check.sh
#
# Checks target/dist as a user gets it: the checksums, and for each architecture the tar, the deb with apt and the rpm with
# dnf, each in an empty root. It needs root, dnf, and qemu-user-static for arm64.
set -euo pipefail
cd "$(dirname "$0")/.."
. release/packages.sh
dist=$PWD/target/dist work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
fail() { echo "$1" >&2; exit 1; }

(cd "$dist" && sha256sum --check --quiet SHA256SUMS ./*.sha256)
tests/checks/static.sh "$dist/provision-linux-amd64"
version=$("$dist/provision-linux-amd64" --version)

for program in "$dist"/provision-linux-{amd,arm}64; do
    [ -e "$program" ] || continue
    arch=${program##*-}
    machine=$(machine_of "$arch") emulator=()
    [ "$arch" = amd64 ] || emulator=("qemu-$machine-static")
    # The key of the hosts in memory is part of the tests only.
    if grep -qF -e "$(sed -n 2p src/fake/key.pem)" -e "$PWD/target" "$program"; then fail "$program contains a part of the tests or a path"; fi

    mkdir -p "$work/$arch"/{tar/usr,rpm} "$work/$arch"/deb/{var/lib/dpkg,var/log/apt,var/cache/apt/archives/partial,etc/apt/{preferences,sources.list}.d}
    tar -xf "$dist"/provision-*-linux-"$arch".tar.gz -C "$work/$arch/tar/usr" --strip-components 1
    root=$work/$arch/deb
    touch "$root/var/lib/dpkg/status"
    apt-get -qq -o Dir="$root" -o Dir::State::status="$root/var/lib/dpkg/status" -o APT::Architecture="$arch" \
        -o DPkg::Options::=--root="$root" -o DPkg::Options::=--log=/dev/null -o DPkg::Options::=--force-architecture \
        -o Dpkg::Use-Pty=0 install -y "$dist"/provision_*_"$arch".deb >"$work/said" 2>&1 || fail "$(cat "$work/said")"
    dnf -qy --installroot "$work/$arch/rpm" --releasever 9 --forcearch "$machine" --setopt reposdir=/dev/null \
        install "$dist"/provision-*."$machine".rpm >"$work/said" 2>&1 || fail "$(cat "$work/said")"

    for kind in tar deb rpm; do
        usr=$work/$arch/$kind/usr
        cmp "$program" "$usr/bin/provision"
        [ "$("${emulator[@]}" "$usr/bin/provision" --version)" = "$version" ] || fail "the $kind for $arch is not $version"
        for file in man/man1/provision-apply.1.gz bash-completion/completions/provision doc/provision/{LICENSE,THIRD-PARTY,sbom.cdx.json}; do
            [ -s "$usr/share/$file" ] || fail "the $kind for $arch lacks $file"
        done
    done
    echo "$arch: the tar, the deb and the rpm install $version"
done
