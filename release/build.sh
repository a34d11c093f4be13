#!/usr/bin/env bash
# release/build.sh [amd64] [arm64]
#
# Builds the release of the last commit into target/dist: for each architecture the program, a tar, a deb, an rpm and an image, and
# for all an SBOM and the checksums. It needs no root. It runs on amd64. The compiler, its seed, paths and times are fixed,
# so that only the commit and Debian's packages decide the bytes.
set -euo pipefail
cd "$(dirname "$0")/.."
. release/packages.sh
export LC_ALL=C TZ=UTC
umask 022

[ $# -gt 0 ] || set -- amd64 arm64
[ "$1" = amd64 ] || { echo "the first architecture must be amd64: that program writes the man pages" >&2; exit 64; }
for arch; do machine_of "$arch" >/dev/null; done
for tool in rustup micromamba git jq dpkg-deb rpmbuild $(for arch; do echo "$(machine_of "$arch")-linux-gnu-gcc"; done); do
    command -v "$tool" >/dev/null && continue
    echo "a release needs $tool" >&2
    echo "Hint: install rustup and micromamba, and: apt-get install git jq rpm gcc libc6-dev gcc-aarch64-linux-gnu libc6-dev-arm64-cross" >&2
    exit 1
done
git diff --quiet HEAD || { echo "a release is built from a commit: commit or stash your changes" >&2; exit 1; }

work=$PWD/target/release-build dist=$PWD/target/dist
tools=$work/tools
SOURCE_DATE_EPOCH=$(git log -1 --format=%ct)
PROVISION_COMMIT=$(git rev-parse HEAD | cut -c1-8)
export SOURCE_DATE_EPOCH PROVISION_COMMIT

echo "== tools"
# The version of the compiler decides the bytes.
rust=1.100.1
for arch; do
    target=$(machine_of "$arch")-unknown-linux-gnu
    rustup target list --installed --toolchain $rust | grep -qx "$target" ||
        rustup toolchain install $rust --no-self-update --profile minimal --target "$target"
done
compiler=$(dirname "$(rustup which --toolchain $rust rustc)")

wanted=(syft=1.44.0)
if [ "$(cat "$tools/wanted" 2>/dev/null)" != "${wanted[*]}" ]; then
    rm -rf "$tools"
    micromamba create --quiet --yes --prefix "$tools" --override-channels --channel conda-forge "${wanted[@]}"
    echo "${wanted[*]}" >"$tools/wanted"
fi
release/seed.sh "$work/seed"

# Dependencies embed SOURCE_DATE_EPOCH, and Cargo does not compile them again when it changes.
if [ "$(cat "$work/commit" 2>/dev/null)" != "$PROVISION_COMMIT" ]; then
    rm -rf "$work/target"
    echo "$PROVISION_COMMIT" >"$work/commit"
fi
rm -rf "$work/source" "$work/root" "$dist"
mkdir -p "$work/source" "$dist"
git archive HEAD | tar -xm -C "$work/source"
cd "$work/source"
# No setting of the machine's own builds reaches the release, and no path of the machine.
crates=${CARGO_HOME:-$HOME/.cargo}
cargo() {
    env -u RUSTC_WORKSPACE_WRAPPER RUSTC_WRAPPER="$work/seed/rustc" RUSTC="$compiler/rustc" \
        CARGO_TARGET_DIR="$work/target" CARGO_INCREMENTAL=0 \
        CARGO_ENCODED_RUSTFLAGS=$'-Ctarget-feature=+crt-static\x1f'"--remap-path-prefix=$crates=/cargo"$'\x1f'"--remap-path-prefix=$work=/build" \
        CFLAGS="-ffile-prefix-map=$crates=/cargo" CARGO_TARGET_AARCH64_UNKNOWN_LINUX_GNU_LINKER=aarch64-linux-gnu-gcc \
        "$compiler/cargo" "$@" --locked
}
cargo metadata --format-version 1 >"$work/metadata.json"
version=$(jq -r '.packages[] | select(.name == "provision") | .version' "$work/metadata.json")

for arch; do
    echo "== the program for $arch"
    target=$(machine_of "$arch")-unknown-linux-gnu
    cargo build --release --no-default-features --target "$target"
    cp "$work/target/$target/release/provision" "$dist/provision-linux-$arch"
    cargo tree --no-default-features --target "$target" --edges normal --prefix none | cut -d' ' -f1,2 >>"$work/source/crates"
done

echo "== documents"
sort -u -o crates crates
documents "$dist/provision-linux-amd64" "$work/root"
sbom "$tools/bin/syft" "$version" crates >"$dist/provision-$version.cdx.json"
licences "$work/metadata.json" crates >"$work/root/usr/share/doc/provision/THIRD-PARTY"
cp "$dist/provision-$version.cdx.json" "$work/root/usr/share/doc/provision/sbom.cdx.json"

for arch; do
    echo "== the packages for $arch"
    install -D "$dist/provision-linux-$arch" "$work/root/usr/bin/provision"
    find "$work/root" -exec touch -d "@$SOURCE_DATE_EPOCH" {} +
    for kind in tar deb rpm; do "${kind}_of" "$work/root" "$version" "$arch" "$dist"; done
    release/image.sh "$work/root" "$version" "$arch" "$dist/provision-$version-image-$arch.tar"
done

cd "$dist"
sha256sum -- * >"$work/SHA256SUMS"
# `sources.provision` reads these.
for arch; do sha256sum "provision-linux-$arch" >"provision-linux-$arch.sha256"; done
mv "$work/SHA256SUMS" .
echo "target/dist has provision $version+$PROVISION_COMMIT:"
cat SHA256SUMS
