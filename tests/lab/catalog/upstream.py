"""A server on loopback with the download site of helm, and a registry that has the same empty image under every name."""

import contextlib
import gzip
import hashlib
import http.server
import io
import json
import subprocess
import tarfile
import threading

OCI = "application/vnd.oci.image"


def digest(content):
    return "sha256:" + hashlib.sha256(content).hexdigest()


def tar_of(name, content):
    out, entry = io.BytesIO(), tarfile.TarInfo(name)
    entry.size, entry.mode = len(content), 0o755
    with tarfile.open(fileobj=out, mode="w") as tar:
        tar.addfile(entry, io.BytesIO(content))
    return out.getvalue()


def serve(helm, bundle):
    """Returns the URL of the server and the version of helm. It also has the blobs of the bundle, for the lab's own images."""
    version = subprocess.check_output([helm, "version", "--template", "{{.Version}}"], text=True)
    with open(helm, "rb") as program:
        archive = gzip.compress(tar_of("linux-amd64/helm", program.read()), 1, mtime=0)
    layer = tar_of("placeholder", b"")
    config = json.dumps({"os": "linux", "architecture": "amd64", "rootfs": {"type": "layers", "diff_ids": [digest(layer)]}}).encode()

    def descriptor(kind, content):
        return {"mediaType": f"{OCI}.{kind}", "digest": digest(content), "size": len(content)}

    image = {"config": descriptor("config.v1+json", config), "layers": [descriptor("layer.v1.tar", layer)]}
    manifest = json.dumps({"schemaVersion": 2, "mediaType": f"{OCI}.manifest.v1+json"} | image).encode()
    name = f"helm-{version}-linux-amd64.tar.gz"
    files = {name: archive, f"{name}.sha256sum": f"{digest(archive)[7:]}  {name}\n".encode(), "": b"{}"}
    files |= {digest(blob): blob for blob in (layer, config, manifest)}
    blobs = {f"sha256:{path.name}": path for path in (bundle / "blobs/sha256").iterdir()}

    class Handler(http.server.BaseHTTPRequestHandler):
        def do_HEAD(self):
            directory, _, last = self.path.rpartition("/")
            is_manifest = directory.endswith("/manifests")
            content = blobs[last].read_bytes() if last in blobs else manifest if is_manifest and ":" not in last else files.get(last)
            self.send_response(404 if content is None else 200)
            if is_manifest and content:
                self.send_header("Content-Type", json.loads(content).get("mediaType", f"{OCI}.manifest.v1+json"))
            self.send_header("Content-Length", len(content or b""))
            self.end_headers()
            return content or b""

        def do_GET(self):
            with contextlib.suppress(ConnectionError):
                self.wfile.write(self.do_HEAD())

        def log_message(self, *_):
            pass

    server = http.server.ThreadingHTTPServer(("127.0.0.1", 0), Handler)
    threading.Thread(target=server.serve_forever, daemon=True).start()
    return f"http://127.0.0.1:{server.server_port}", version.removeprefix("v")
