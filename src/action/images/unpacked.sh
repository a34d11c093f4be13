# remove_unpacked BLOB...: removes the unpacked layers of the image with these blobs, so that containerd unpacks them
# again. containerd keeps a layer that a container or a layer of another image uses. It names layers by their chain ID:
# https://github.com/opencontainers/image-spec/blob/v1.1.1/config.md#layer-chainid
remove_unpacked() {
    chain='' top_first=''
    for blob in "$@"; do
        [ "$(head -c 1 "$blob")" = '{' ] || continue
        for layer in $(tr -d ' \t\r\n' <"$blob" | sed -n 's/.*"diff_ids":\[\([0-9a-z:",]*\)\].*/\1/p' | tr '",' '  '); do
            if [ -z "$chain" ]; then chain=$layer; else chain=sha256:$(printf %s "$chain $layer" | sha256sum | cut -c1-64); fi
            top_first="$chain $top_first"
        done
    done
    snapshots=$(ctr -n k8s.io snapshots ls) || return 1
    for chain in $top_first; do
        # A layer that was unpacked only in part has a temporary name.
        printf '%s\n' "$snapshots" | sed -n "s/^\(\(extract-[^ ]* \)\{0,1\}$chain\) .*/\1/p" | while read -r key; do
            error=$(ctr -n k8s.io snapshots rm "$key" 2>&1 </dev/null) || case $error in
            # The layer is in use, or the garbage collector has removed it meanwhile.
            *'failed precondition'* | *'not found'*) ;;
            *) printf '%s\n' "$error" >&2 && exit 1 ;;
            esac
        done || return 1
    done
}
