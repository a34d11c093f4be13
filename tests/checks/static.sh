#!/usr/bin/env bash
# tests/checks/static.sh [BINARY]: checks that the program is static, by running it where only the program and the CAs exist.
# Without BINARY, the release is built first. glibc is linked statically, because a musl target needs more than Rust and
# Debian's compiler. Names are resolved from files and DNS, without loading a library.
set -euo pipefail
cd "$(dirname "$0")/../.."
binary=${1:-}
if [ -z "$binary" ]; then
    target=$(rustc -vV | sed -n 's/^host: //p')
    # The flags of the test build must not change the release.
    env -u RUSTC_WORKSPACE_WRAPPER -u CLIPPY_ARGS RUSTFLAGS='-C target-feature=+crt-static' \
        cargo build --quiet --release --no-default-features --target "$target"
    binary=target/$target/release/provision
    # The key of the hosts in memory is part of the tests only.
    if grep -qF "$(sed -n 2p src/fake/key.pem)" "$binary"; then
        echo "the release contains the hosts in memory of the tests" >&2
        exit 1
    fi
fi
fail() { echo "$1" >&2; exit 1; }
ldd "$binary" 2>&1 | grep -qE 'statically linked|not a dynamic' || fail "$binary is not static: $(ldd "$binary")"
sections=$(readelf --sections "$binary")
[[ $sections != *.symtab* ]] || fail "$binary has its symbols, which every bundle would carry"
root=$(mktemp -d)
trap 'rm -rf "$root"' EXIT
# HTTPS needs the CAs of the site, which a host in a DMZ has and which are not part of the binary.
mkdir -p "$root/etc/ssl/certs" && cp /etc/ssl/certs/ca-certificates.crt "$root/etc/ssl/certs/"
cp "$binary" "$root/provision" && mkdir "$root/tmp" "$root/w" && echo '127.0.0.9 upstream.test' >"$root/etc/hosts"
in_root() { chroot "$root" /provision "$@"; }
in_root --version
in_root init /w >/dev/null
# The program resolves the name: the port refuses the connection, and not the name. No source is external, so that the
# result does not depend on what this machine can resolve.
cat >"$root/w/names.toml" <<'T'
[cluster]
name = "t"
version = "1.36.2"
[endpoint]
mode = "haproxy"
[sources]
kubernetes = "http://upstream.test:9"
containerd = "http://upstream.test:9"
runc = "http://upstream.test:9"
cni_plugins = "http://upstream.test:9"
etcd = "http://upstream.test:9"
crictl = "http://upstream.test:9"
[[hosts]]
name = "a"
address = "192.0.2.1"
role = "both"
user = "root"
key_file = "/k"
T
said=$(PROVISION_CACHE=/tmp/cache in_root bundle lock -i /w/names.toml -l /w/lock 2>&1) && fail "a lock without an upstream went well"
grep -q 'refused' <<<"$said" || fail "names are not resolved: $said"
echo "static: $binary, $(stat -c %s "$binary") bytes, runs in an empty root, resolves names"
