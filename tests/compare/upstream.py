#!/usr/bin/env python3
"""A download site and a registry on loopback, with a placeholder for every release file and every tagged image.

It prints the lines that an inventory needs, and serves until it is interrupted. Bundles of it cannot install a cluster.
"""

import argparse
import functools
import gzip
import hashlib
import io
import json
import re
import shlex
import shutil
import tarfile
from collections.abc import Iterable
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer

OCI = "application/vnd.oci.image."
SOURCES = ["kubernetes", "containerd", "runc", "cni_plugins", "crictl", "etcd", "helm"]
REGISTRIES = ["docker.io", "registry-1.docker.io", "registry.k8s.io", "quay.io", "ghcr.io", "gcr.io", "public.ecr.aws"]
ARCHES = ["amd64", "arm64"]
# The arguments are `config images list --kubernetes-version VERSION --image-repository REPOSITORY`.
KUBEADM = b"""#!/bin/sh
for name in apiserver controller-manager scheduler proxy; do echo "$7/kube-$name:$5"; done
printf '%s\\n' "$7/coredns/coredns:v1.12.1" "$7/pause:3.10.1" "$7/etcd:3.5.21-0"
"""


def sha256(content: bytes) -> str:
    return hashlib.sha256(content).hexdigest()


def tar_gz(members: dict[str, bytes]) -> bytes:
    packed = io.BytesIO()
    with tarfile.open(fileobj=packed, mode="w") as archive:
        for name, content in members.items():
            header = tarfile.TarInfo(name)
            header.size, header.mode = len(content), 0o755
            archive.addfile(header, io.BytesIO(content))
    return gzip.compress(packed.getvalue(), mtime=0)


@functools.cache
def release_file(path: str, helm: str) -> bytes:
    """The file at `SOURCE/.../NAME`. The archive of helm has a script that starts the program `helm`."""
    source, (directory, name) = path.split("/")[0], path.rsplit("/", 1)

    if name.endswith(("sha256", "sha256sum", "SHA256SUMS")):
        version = directory.rsplit("/", 1)[-1]
        lists = {"runc": [f"runc.{arch}" for arch in ARCHES], "etcd": [f"etcd-{version}-linux-{arch}.tar.gz" for arch in ARCHES]}
        files = lists.get(source, [name.rsplit(".", 1)[0]])
        return "".join(f"{sha256(release_file(f'{directory}/{file}', helm))}  {file}\n" for file in files).encode()

    if source == "helm":
        return tar_gz({"linux/helm": f'#!/bin/sh\nexec {shlex.quote(helm)} "$@"\n'.encode()})

    members = {
        "containerd": ["bin/containerd", "bin/containerd-shim-runc-v2", "bin/ctr"],
        "cni_plugins": ["./bridge", "./host-local", "./loopback", "./portmap"],
        "crictl": ["crictl"],
        "etcd": [f"{name.removesuffix('.tar.gz')}/{program}" for program in ("etcd", "etcdctl", "etcdutl")],
    }
    if source in members:
        return tar_gz(dict.fromkeys(members[source], path.encode()))
    return KUBEADM if name == "kubeadm" else path.encode()


class Upstream(ThreadingHTTPServer):
    """As a proxy, it refuses every request: `environment` keeps a program from reaching any other server."""

    request_queue_size = 64

    def __init__(self, port: int, helm: str) -> None:
        super().__init__(("127.0.0.1", port), Handler)
        self.url = f"http://127.0.0.1:{self.server_port}"
        self.helm = helm
        self.blobs: dict[str, tuple[str, bytes]] = {}

    def environment(self) -> dict[str, str]:
        proxies = {"HTTP_PROXY": self.url, "HTTPS_PROXY": self.url, "ALL_PROXY": self.url, "NO_PROXY": "127.0.0.1"}
        return proxies | {name.lower(): value for name, value in proxies.items()}

    def sources(self, registries: Iterable[str]) -> str:
        """The tables of an inventory that lead here."""
        lines = ["[sources]", *(f'{source} = "{self.url}/files/{source}"' for source in SOURCES), "[sources.registries]"]
        lines += [f'"{registry}" = "{self.url}/{registry.replace(":", "-")}"' for registry in sorted({*REGISTRIES, *registries})]
        return "\n".join(lines) + "\n"

    def store(self, kind: str, content: bytes | dict) -> dict:
        encoded = content if isinstance(content, bytes) else json.dumps(content).encode()
        digest = f"sha256:{sha256(encoded)}"
        self.blobs[digest] = (OCI + kind, encoded)
        return {"mediaType": OCI + kind, "digest": digest, "size": len(encoded)}

    def image(self, name: str) -> str:
        """Creates an image, and returns the digest of its index."""
        manifests = []
        for arch in ARCHES:
            platform, layer = {"architecture": arch, "os": "linux"}, tar_gz({"name": f"{name} {arch}".encode()})
            rootfs = {"type": "layers", "diff_ids": [f"sha256:{sha256(gzip.decompress(layer))}"]}
            manifest = {
                "schemaVersion": 2,
                "mediaType": OCI + "manifest.v1+json",
                "config": self.store("config.v1+json", platform | {"rootfs": rootfs}),
                "layers": [self.store("layer.v1.tar+gzip", layer)],
            }
            manifests.append(self.store("manifest.v1+json", manifest) | {"platform": platform})

        return self.store("index.v1+json", {"schemaVersion": 2, "mediaType": OCI + "index.v1+json", "manifests": manifests})["digest"]


class Handler(BaseHTTPRequestHandler):
    server: Upstream

    def do_GET(self) -> None:
        content = self.find()
        if content is None:
            return self.send_error(404)

        media_type, body = content
        self.send_response(200)
        self.send_header("Content-Type", media_type)
        self.send_header("Content-Length", str(len(body)))
        self.end_headers()
        self.wfile.write(body)

    def do_CONNECT(self) -> None:
        self.send_error(403)

    def find(self) -> tuple[str, bytes] | None:
        if file := re.fullmatch(r"/files/(.+/.+)", self.path):
            return "application/octet-stream", release_file(file[1], self.server.helm)
        if by_digest := re.fullmatch(r"/v2/.+/(?:manifests|blobs)/(sha256:\w+)", self.path):
            return self.server.blobs.get(by_digest[1])
        if by_tag := re.fullmatch(r"/v2/(.+)/manifests/([^/]+)", self.path):
            return self.server.blobs[self.server.image(f"{by_tag[1]}:{by_tag[2]}")]
        return None

    def log_message(self, format: str, *args: object) -> None:
        """The output of a comparison has no lines of the server."""


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--port", type=int, default=8700)
    parser.add_argument("registries", nargs="*", help=f"registries in addition to {', '.join(REGISTRIES)}")
    arguments = parser.parse_args()

    helm = shutil.which("helm") or parser.error("helm is not in PATH")
    upstream = Upstream(arguments.port, helm)
    print(upstream.sources(arguments.registries), flush=True)
    upstream.serve_forever()


if __name__ == "__main__":
    main()
