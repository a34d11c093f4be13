# Imports an image into containerd from an OCI layout of links to the content store. Hashes every blob again first.
# Arguments: $1 the name of the image; $2 to $4 sha256, size and media type of its manifest; then the paths of its blobs.
name=$1 manifest=$2 size=$3 type=$4; shift 4
t=/var/lib/provision/import/$manifest
# The import of a killed run may still be running.
mkdir -p "${t%/*}" && exec 7<"${t%/*}" && flock 7 || exit 1
remove_tree "$t" && mkdir -p "$t/blobs/sha256" || exit 1
trap 'remove_tree "$t"' EXIT
for b in "$@"; do
    h=${b##*/}
    [ "$(sha256 "$b")" = "$h" ] || { rm -f -- "$b"; echo "blob $h in the node's store is damaged or missing; it was removed" >&2; exit 65; }
    ln "$b" "$t/blobs/sha256/$h" || exit 1
done
echo '{"imageLayoutVersion":"1.0.0"}' >"$t/oci-layout"
printf '{"schemaVersion":2,"manifests":[{"mediaType":"%s","digest":"sha256:%s","size":%s,"annotations":{"io.containerd.image.name":"%s","org.opencontainers.image.ref.name":"%s"}}]}' \
    "$type" "$manifest" "$size" "$name" "$name" >"$t/index.json"
# containerd records an image before its unpacked files are on disk, and never checks them: a power loss leaves them
# empty. While this marker exists, the probe of images omits the image.
marker=$t.unflushed
[ ! -e "$marker" ] || remove_unpacked "$@" || exit 1
touch "$marker" && sync "$marker" "${t%/*}" || exit 1
(cd "$t" && tar_of oci-layout index.json blobs/sha256/*) | ctr -n k8s.io images import - >"$t/log" 2>&1 || { cat "$t/log" >&2; exit 1; }
ctr -n k8s.io images label "$name" io.cri-containerd.image=managed io.cri-containerd.pinned=pinned >/dev/null || exit 1
root=$(containerd config dump 2>/dev/null | sed -n 's/^root = .\(.*\).$/\1/p')
sync -f "${root:-/var/lib/containerd}" && rm -f "$marker" && sync "${t%/*}"
