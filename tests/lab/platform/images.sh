#!/usr/bin/env bash
# Prints a directory with the layers of the images that only the platform of the lab needs: NAME.tar.gz, and NAME.diff
# with the sha256 of the tar. Traefik is that of conda-forge, and the others are Debian's: Prometheus of unstable, which has
# version 3 with the discovery of Kubernetes, and node-exporter of two suites, to upgrade from one to the other.
set -euo pipefail
export LC_ALL=C

dir=${XDG_CACHE_HOME:-$HOME/.cache}/provision/tests/platform
mkdir -p "$dir"
exec 9>"$dir/.lock"
flock 9

work=$dir/.partial
rm -rf "$work"
trap 'rm -rf "$work"' EXIT

debian() { # SUITE PACKAGE PROGRAM: unpacks the package with the C library of its suite into root/
    local apt=$work/apt-$1 mirror package
    if [ ! -e "$apt" ]; then
        mkdir -p "$apt/lists/partial" "$apt/cache/archives/partial"
        # shellcheck disable=SC2016 # apt-get expands it
        mirror=$(apt-get indextargets --format '$(REPO_URI)' 'Identifier: Packages' | grep -m 1 '/debian/$') ||
            { echo "images.sh: apt has no address of Debian's packages" >&2; exit 1; }
        echo "deb [signed-by=/usr/share/keyrings/debian-archive-keyring.gpg] $mirror $1 main" >"$apt/sources.list"
    fi
    local options=(-qq -o "Dir::Etc::sourcelist=$apt/sources.list" -o Dir::Etc::sourceparts=- -o "Dir::State::lists=$apt/lists" -o "Dir::Cache=$apt/cache" -o APT::Sandbox::User=root)
    # apt would prefer a newer version that this machine has installed, which the suite lacks.
    options+=(-o Dir::State::status=/dev/null)
    apt-get "${options[@]}" update
    local libraries=$work/root/lib/x86_64-linux-gnu
    mkdir -p "$work/unpacked" "$work/root/bin" "$work/root/lib64" "$libraries"
    (cd "$work" && apt-get "${options[@]}" download "$2" libc6)
    for package in "$work"/*.deb; do dpkg-deb -x "$package" "$work/unpacked"; done
    install -m 755 "$work/unpacked/usr/bin/$2" "$work/root/bin/$3"
    # Alertmanager does not start without its templates.
    [ ! -e "$work/unpacked/usr/share/prometheus" ] || { mkdir -p "$work/root/usr/share" && mv "$work/unpacked/usr/share/prometheus" "$work/root/usr/share/"; }
    # Releases before and after the merge of /usr have them in different directories.
    find "$work/unpacked" -name libc.so.6 -exec cp -L {} "$libraries/" \;
    find "$work/unpacked" -name ld-linux-x86-64.so.2 -exec cp -L {} "$work/root/lib64/" \;
    rm -rf "$work/unpacked" "$work"/*.deb
}

conda() { # PACKAGE=VERSION PROGRAM
    command -v micromamba >/dev/null || { echo "images.sh needs micromamba to install packages of conda-forge" >&2; exit 1; }
    MAMBA_ROOT_PREFIX=$work/mamba micromamba create -y -q -p "$work/conda" --override-channels -c conda-forge "$1"
    mkdir -p "$work/root/bin"
    strip -o "$work/root/bin/$2" "$work/conda/bin/$2"
    # The program needs the dynamic loader and no library.
    install -D /lib64/ld-linux-x86-64.so.2 "$work/root/lib64/ld-linux-x86-64.so.2"
}

image() { # NAME COMMAND...: the command fills root/
    [ ! -e "$dir/$1.diff" ] || return 0
    local name=$1
    shift
    mkdir -p "$work/root/etc"
    "$@"
    echo 'nobody:x:65534:65534:nobody:/:/sbin/nologin' >"$work/root/etc/passwd"
    tar --sort=name --mtime=@0 --owner=0 --group=0 --numeric-owner -C "$work/root" -cf "$work/layer.tar" .
    sha256sum "$work/layer.tar" | cut -d' ' -f1 | tr -d '\n' >"$work/diff"
    gzip -n -1 <"$work/layer.tar" >"$dir/$name.tar.gz"
    mv "$work/diff" "$dir/$name.diff"
    rm -rf "$work/root" "$work/layer.tar"
}

image traefik-v3.7 conda traefik=3.7 traefik
image prometheus-v3 debian sid prometheus prometheus
image alertmanager-v0.25.0 debian bookworm prometheus-alertmanager alertmanager
image node-exporter-v1.5.0 debian bookworm prometheus-node-exporter node_exporter
image node-exporter-v1.9.0 debian trixie prometheus-node-exporter node_exporter
echo "$dir"
