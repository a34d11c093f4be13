#!/usr/bin/env bash
# release/image.sh ROOT VERSION ARCH FILE
#
# Writes the container image of a release as an OCI archive: the files of ROOT, and the CAs of Mozilla from Debian's package.
# It also has the list of images that Docker before version 25 reads. SOURCE_DATE_EPOCH is its time.
set -euo pipefail
root=$1 version=$2 arch=$3 file=$4
name=localhost/provision:$version
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT

pack() { # DIRECTORY
    tar -c --sort=name --mtime="@$SOURCE_DATE_EPOCH" --owner=0 --group=0 --numeric-owner -C "$1" .
}

# Stores a file as a blob, and prints the fields of its descriptor.
blob() { # FILE TYPE
    cp "$work/$1" "$work/layout/$(path_of "$1")"
    printf '"mediaType":"application/vnd.oci.image.%s","digest":"sha256:%s","size":%s' "$2" "$(digest_of "$1")" "$(stat -c %s "$work/$1")"
}
digest_of() { sha256sum <"$work/$1" | cut -c1-64; }
path_of() { echo "blobs/sha256/$(digest_of "$1")"; }

cp -a "$root" "$work/root"
mkdir -p "$work/root"/{etc/ssl/certs,root,work} "$work/layout/blobs/sha256"
mkdir -m 1777 "$work/root/tmp"
cat /usr/share/ca-certificates/mozilla/*.crt >"$work/root/etc/ssl/certs/ca-certificates.crt"
echo 'root:x:0:0::/root:' >"$work/root/etc/passwd"
pack "$work/root" >"$work/layer"
gzip -nk "$work/layer"

cat >"$work/config" <<END
{"architecture":"$arch","os":"linux","rootfs":{"type":"layers","diff_ids":["sha256:$(digest_of layer)"]},
"config":{"Entrypoint":["/usr/bin/provision"],"Env":["HOME=/root","PATH=/usr/bin"],"WorkingDir":"/work"}}
END
cat >"$work/manifest" <<END
{"schemaVersion":2,"mediaType":"application/vnd.oci.image.manifest.v1+json",
"config":{$(blob config config.v1+json)},"layers":[{$(blob layer.gz layer.v1.tar+gzip)}]}
END
cat >"$work/layout/index.json" <<END
{"schemaVersion":2,"manifests":[{$(blob manifest manifest.v1+json),
"annotations":{"io.containerd.image.name":"$name","org.opencontainers.image.ref.name":"$name"}}]}
END
cat >"$work/layout/manifest.json" <<END
[{"Config":"$(path_of config)","RepoTags":["$name"],"Layers":["$(path_of layer.gz)"]}]
END
echo '{"imageLayoutVersion":"1.0.0"}' >"$work/layout/oci-layout"
pack "$work/layout" >"$file"
