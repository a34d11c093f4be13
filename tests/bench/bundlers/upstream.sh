# shellcheck shell=bash
# A part of bundlers.sh: the servers, and what they publish.

serve() { # NAME COMMAND...: starts a server that selects its own port, and sets `served` to its address
    "${@:2}" >"$1.log" 2>&1 &
    servers+=($!)
    served=''
    until [ -n "$served" ]; do
        kill -0 $! || { cat "$1.log" >&2; exit 1; }
        sleep 0.1
        served=$(ss -Hltnp | awk -v process="pid=$!," 'index($0, process) { print $4 }')
    done
}

serve_registry() { # DIRECTORY
    cat >"$1.yaml" <<END
version: 0.1
log: {level: error, accesslog: {disabled: true}}
storage: {filesystem: {rootdirectory: $PWD/$1}}
http: {addr: "127.0.0.1:0"}
END
    serve "$1" docker-registry serve "$1.yaml"
}

# Random bytes compress as badly as the compressed layers of real images.
publish_image() { # IMAGE BYTES...: one layer of each size
    local size layers=''
    for size in "${@:2}"; do
        openssl rand -out data "$size"
        python3 -c 'import sys, tarfile
with tarfile.open(sys.argv[1], "w:gz", compresslevel=0) as layer: layer.add("data")' "$size.tar.gz"
        layers+=:$size.tar.gz
    done
    skopeo copy -q --dest-tls-verify=false "tarball$layers" "docker://$1"
}

publish_file() { # PATH [NAME of the file with its checksum]: the content is on stdin
    install -D /dev/stdin "www/$1"
    (cd "www/${1%/*}" && sha256sum "${1##*/}" >"${2:-${1##*/}.sha256}")
}

archive_of() { # MEMBER...
    local member
    for member; do install -D /dev/stdin "members/$member" <<<"$member"; done
    tar -C members -cz "$@"
}

# Every bundle has Kubernetes. With these placeholders, it is as large as the archives of the other tools.
publish_placeholders() { # REGISTRY
    local image images=(kube-{apiserver,controller-manager,scheduler,proxy}:v1.36.3 coredns/coredns:v1.14.2 pause:3.10.2 etcd:3.6.16-0)
    for image in "${images[@]}" library/busybox:1.36; do publish_image "$1/$image" 100; done

    { echo '#!/bin/sh'; printf 'echo registry.k8s.io/%s\n' "${images[@]}"; } | publish_file v1.36.3/bin/linux/amd64/kubeadm
    publish_file v1.36.3/bin/linux/amd64/kubelet <<<kubelet
    publish_file v1.36.3/bin/linux/amd64/kubectl <<<kubectl
    publish_file v1.4.3/runc.amd64 runc.sha256sum <<<runc
    archive_of bin/containerd | publish_file v2.3.6/containerd-static-2.3.6-linux-amd64.tar.gz containerd-static-2.3.6-linux-amd64.tar.gz.sha256sum
    archive_of bridge | publish_file v1.9.1/cni-plugins-linux-amd64-v1.9.1.tgz
    archive_of etcd-v3.6.16-linux-amd64/etcd{ctl,utl} | publish_file v3.6.16/etcd-v3.6.16-linux-amd64.tar.gz SHA256SUMS
}

# Writes images.txt and inventory.toml.
serve_upstream() { # NUMBER of images
    local registry image
    serve_registry upstream
    registry=$served
    seq -f "$registry/bench/app%g:1" "$1" >images.txt
    while read -r image; do publish_image "$image" 150000000 70000000 25000000 5000000; done <images.txt

    publish_placeholders "$registry"
    serve files python3 -m http.server --bind 127.0.0.1 --directory www 0
    cat >inventory.toml <<END
cluster = { name = "bench", version = "1.36.3" }
endpoint.mode = "first-node"
hosts = [{ name = "a", address = "192.0.2.1", role = "both" }]
images.files = ["images.txt"]
runtime = { containerd_version = "2.3.6", runc_version = "1.4.3", cni_plugins_version = "1.9.1", crictl_version = "" }
etcd.version = "3.6.16"

[sources]
$(printf "%s = \"http://$served\"\n" kubernetes containerd runc cni_plugins etcd)

[sources.registries]
$(printf "\"%s\" = \"http://$registry\"\n" registry.k8s.io docker.io "$registry")
END
}
