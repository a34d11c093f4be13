#!/bin/sh
# Functions for tests of a power loss. Runs in an empty directory, in its own namespaces of mounts and processes.
set -eu
mount -t tmpfs none /run
truncate -s 64M disk
mkfs.ext4 -q disk
mount -o loop disk /var/lib

# Replaces the file system by a copy of its disk, which lacks what the kernel has not written yet.
power_loss() {
    [ -z "${daemon:-}" ] || { kill -9 "$daemon" && wait "$daemon"; } || true
    cp disk copy
    umount /var/lib
    mount -o loop copy /var/lib
}

start_containerd() {
    printf 'version = 2\ndisabled_plugins = ["io.containerd.grpc.v1.cri", "io.containerd.internal.v1.opt"]\n' >config.toml
    containerd -c config.toml >>containerd.log 2>&1 &
    daemon=$!
    until ctr namespaces ls >/dev/null 2>&1; do kill -0 "$daemon" && sleep 0.1 || exit 1; done
}

# store FILE TYPE: stores a blob, and prints its descriptor.
store() {
    cp "$1" "/var/lib/blobs/$(digest "$1")"
    printf '{"mediaType":"application/vnd.oci.image.%s","digest":"sha256:%s","size":%s}' "$2" "$(digest "$1")" "$(stat -c %s "$1")"
}
digest() { sha256sum "$1" | cut -c1-64; }

# An image of two layers, with the files "lower" and "upper".
store_image() {
    mkdir /var/lib/blobs
    for layer in lower upper; do echo "$layer" >$layer && tar -cf $layer.tar $layer; done
    printf '{"os":"linux","architecture":"%s","rootfs":{"type":"layers","diff_ids": [\n"sha256:%s", "sha256:%s"]}}' \
        "$(dpkg --print-architecture)" "$(digest lower.tar)" "$(digest upper.tar)" >config
    printf '{"schemaVersion":2,"config":%s,"layers":[%s,%s]}' \
        "$(store config config.v1+json)" "$(store lower.tar layer.v1.tar)" "$(store upper.tar layer.v1.tar)" >manifest
    store manifest manifest.v1+json >/dev/null
    sync -f /var/lib
}

import() {
    sh -c "$IMPORT" sh example.com/app:1 "$(digest manifest)" "$(stat -c %s manifest)" \
        application/vnd.oci.image.manifest.v1+json /var/lib/blobs/*
}

# Kills the import when containerd has unpacked the image.
import_until_killed() {
    # shellcheck disable=SC2016 # the wrapper expands them
    echo '/usr/bin/ctr "$@"; [ "$4" != import ] || kill -9 $PPID' >ctr && chmod +x ctr
    import || rm ctr
}

# Prints how often the probe of images lists the image, and the content of its unpacked files.
report() {
    # containerd deletes the files of a removed layer with its next collection of garbage, which a slow disk delays.
    { ctr leases create --id collect && ctr leases delete --sync collect; } >/dev/null
    listed=$(sh -c "$PROBE" | sed -n 's/^0 images //p' | base64 -d | grep -c example.com/app:1 || true)
    echo "listed $listed: $(cat /var/lib/containerd/*.overlayfs/snapshots/*/fs/* | sort | xargs)"
}
