# Imports an image into containerd as an OCI layout of blobs in the content store. Hashes every blob again first.
# Arguments: $1 the name of the image; $2 to $4 sha256, size and media type of its manifest; then the paths of its blobs.
name=$1 manifest=$2 size=$3 type=$4; shift 4
dir=/var/lib/provision/import
# The import of a killed run may still be running.
{ [ -d $dir ] || mkdir -p $dir; } && exec 7<$dir && flock 7 || exit 1
# A killed import of a release may have left its layout as a directory.
[ ! -e "$dir/$manifest" ] || remove_tree "$dir/$manifest" || exit 1
for b; do check "$b" "${b##*/}"; done
layout() {
    annotations="\"io.containerd.image.name\":\"$name\",\"org.opencontainers.image.ref.name\":\"$name\""
    descriptor="\"mediaType\":\"$type\",\"digest\":\"sha256:$manifest\",\"size\":$size,\"annotations\":{$annotations}"
    tar_text oci-layout '{"imageLayoutVersion":"1.0.0"}' && tar_text index.json "{\"schemaVersion\":2,\"manifests\":[{$descriptor}]}" || return
    for b; do bytes=$(stat -c %s -- "$b") && tar_entry "blobs/sha256/${b##*/}" "$bytes" cat -- "$b" || return; done
    tar_end
}
# containerd records an image before its unpacked files are on disk, and never checks them: a power loss leaves them
# empty. While this marker exists, the probe of images omits the image.
marker=$dir/$manifest.unflushed
[ ! -e "$marker" ] || remove_unpacked "$@" || exit 1
: >>"$marker" && sync "$marker" $dir || exit 1
layout "$@" | ctr -n k8s.io images import - >"$dir/log" 2>&1 || { cat "$dir/log" >&2; exit 1; }
ctr -n k8s.io images label "$name" io.cri-containerd.image=managed io.cri-containerd.pinned=pinned >/dev/null || exit 1
# containerd creates its socket at each start, and keeps its directory until the next one.
known=/run/provision/containerd-root
# shellcheck disable=SC3013 # dash, bash and BusyBox have -nt.
if ! { [ $known -nt /run/containerd/containerd.sock ] && read -r root <$known; }; then
    root=$(containerd config dump 2>/dev/null | sed -n 's/^root = .\(.*\).$/\1/p')
    [ -z "$root" ] || (umask 077 && mkdir -p ${known%/*} && echo "$root" >$known)
fi
sync -f "${root:-/var/lib/containerd}" && rm -f "$marker" "$dir/log" && sync $dir
