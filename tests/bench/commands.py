#!/usr/bin/env python3
"""commands.py [PROGRAM]: times the commands that need no host, at a usual size and at ten times that.

Prints the seconds and the peak memory at both sizes, and how many times they grow. It marks a growth above 12, and checks nothing.
Without PROGRAM, it builds the release. Needs GNU time, gpg, and the lists of `apt-get update` on Debian.
"""
import gzip
import hashlib
import io
import ipaddress
import json
import os
import re
import shutil
import subprocess
import sys
import tarfile
import tempfile
import threading
import time
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from pathlib import Path

RUNS = 3
MANIFEST = "application/vnd.oci.image.manifest.v1+json"
OF_KUBEADM = [f"{name}:v1.36.2" for name in ("kube-apiserver", "kube-controller-manager", "kube-scheduler", "kube-proxy")]
OF_KUBEADM += ["coredns/coredns:v1.14.2", "pause:3.10.2", "etcd:3.6.8-0"]
PACKAGES = ["conntrack", "socat", "chrony", "open-iscsi", "nfs-common", "build-essential"]
PASSWORD = "--password-env BENCH_PASSWORD"

# Each command with the files that are removed before each run.
OF_HOSTS = [
    ("init site --hosts hosts.csv", "site"),
    ("validate", ""),
    ("inventory", ""),
    ("bundle lock", "bundle.lock.toml"),
    ("bundle build", "bundle"),
    ("bundle verify bundle -i inventory.toml", ""),
]
OF_IMAGES = [
    ("validate", ""),
    ("bundle lock", "bundle.lock.toml cache"),
    ("bundle lock --keep", ""),
    ("bundle build", "bundle cache"),
    ("bundle build --out cached", "cached"),
    ("bundle verify bundle -i inventory.toml", ""),
    (f"bundle sign bundle --key release.key {PASSWORD}", "bundle/signatures"),
    ("bundle inspect bundle", ""),
    ("bundle inspect bundle --html page.html", ""),
    ("bundle sbom bundle", ""),
    ("bundle diff bundle.lock.toml bundle", ""),
    ("bundle pack bundle -o bundle.tar", "bundle.tar"),
    ("bundle verify bundle.tar -i inventory.toml", ""),
    ("bundle unpack bundle.tar -o unpacked", "unpacked"),
    ("bundle delta --have bundle.tar bundle -o delta", "delta"),
    ("bundle merge bundle.tar delta -o merged", "merged"),
    ("bundle prune merged", ""),
    ("bundle extract kubectl", "kubectl"),
]
OF_INDEX = [("bundle lock --update packages", "")]

files = {}


class Upstream(BaseHTTPRequestHandler):
    protocol_version = "HTTP/1.1"
    disable_nagle_algorithm = True

    def do_HEAD(self):
        path = self.path.partition("?")[0]
        body = files.get(path, b"")
        self.send_response(200 if path in files else 404)
        self.send_header("Content-Type", MANIFEST if "/manifests/" in path else "application/octet-stream")
        self.send_header("Content-Length", str(len(body)))
        self.end_headers()
        return body

    def do_GET(self):
        self.wfile.write(self.do_HEAD())

    def log_message(self, *_):
        pass


def sha256(body):
    return hashlib.sha256(body).hexdigest()


def archive(*names):
    packed = io.BytesIO()
    with tarfile.open(fileobj=packed, mode="w:gz") as tar:
        for name in names:
            member = tarfile.TarInfo(name)
            member.size, member.mode = len(name), 0o755
            tar.addfile(member, io.BytesIO(name.encode()))
    return packed.getvalue()


def publish_image(name, layers):
    repository, tag = name.split(":")

    def blob(kind, body):
        files[f"/v2/{repository}/blobs/sha256:{sha256(body)}"] = body
        return {"mediaType": f"application/vnd.oci.image.{kind}", "digest": f"sha256:{sha256(body)}", "size": len(body)}

    config = blob("config.v1+json", json.dumps({"architecture": "amd64", "os": "linux", "name": name}).encode())
    layers = [blob("layer.v1.tar+gzip", archive(f"{name}/{number}")) for number in range(layers)]
    manifest = json.dumps({"schemaVersion": 2, "mediaType": MANIFEST, "config": config, "layers": layers}).encode()
    for reference in (tag, f"sha256:{sha256(manifest)}"):
        files[f"/v2/{repository}/manifests/{reference}"] = manifest


def publish_cluster():
    kubeadm = "#!/bin/sh\n" + "".join(f"echo registry.k8s.io/{image}\n" for image in OF_KUBEADM)
    for name, body in {"kubeadm": kubeadm.encode(), "kubelet": b"kubelet", "kubectl": b"kubectl"}.items():
        path = f"/k8s/v1.36.2/bin/linux/amd64/{name}"
        files.update({path: body, f"{path}.sha256": sha256(body).encode()})

    containerd, plugins = "containerd-2.0.0-linux-amd64.tar.gz", "cni-plugins-linux-amd64-v1.0.0.tgz"
    for directory, name, sums, body in [
        ("runc/v1.0.0", "runc.amd64", "runc.sha256sum", b"runc"),
        ("containerd/v2.0.0", containerd, f"{containerd}.sha256sum", archive("bin/containerd")),
        ("cni/v1.0.0", plugins, f"{plugins}.sha256", archive("./bridge")),
        ("etcd/v3.6.8", "etcd-v3.6.8-linux-amd64.tar.gz", "SHA256SUMS", archive("etcd/etcdctl", "etcd/etcdutl")),
    ]:
        files.update({f"/{directory}/{name}": body, f"/{directory}/{sums}": f"{sha256(body)}  {name}\n".encode()})

    for image in [*OF_KUBEADM, "library/busybox:1.36", "library/haproxy:3.2"]:
        publish_image(image, 1)


def write_inventory(base, hosts=3, more=""):
    rows = [(f"node{n}", ipaddress.ip_address("172.16.0.1") + 2 * n, "worker" if n > 2 else "control-plane") for n in range(hosts)]
    rows = [(name, address, role if hosts > 3 else "both") for name, address, role in rows]
    Path("hosts.csv").write_text("Name,IP,Role\n" + "".join(f"{name},{address},{role}\n" for name, address, role in rows))
    Path("inventory.toml").write_text(f"""
cluster = {{ name = "bench", version = "1.36.2" }}
network = {{ pods = ["10.0.0.0/10"], services = ["10.96.0.0/16"] }}
endpoint.mode = "haproxy"
etcd.version = "3.6.8"
runtime = {{ containerd_version = "2.0.0", runc_version = "1.0.0", cni_plugins_version = "1.0.0", crictl_version = "" }}
trust.allow_unsigned_bundle = "I accept unsigned bundles"
[sources]
kubernetes = "{base}/k8s"
containerd = "{base}/containerd"
runc = "{base}/runc"
cni_plugins = "{base}/cni"
etcd = "{base}/etcd"
registries = {{ "registry.k8s.io" = "{base}", "docker.io" = "{base}" }}
{more}
""" + "".join(f'[[hosts]]\nname = "{name}"\naddress = "{address}"\nrole = "{role}"\n' for name, address, role in rows))


def with_hosts(base, times):
    write_inventory(base, hosts=500 * times)


def with_images(base, times):
    names = [f"shop/service{number}:1.0.0" for number in range(100 * times)]
    for name in names:
        publish_image(name, 10)
    write_inventory(base, more=f"[images]\nnames = {json.dumps(names)}")
    measure(f"bundle keygen -o release {PASSWORD}")


def needed(stanzas):
    """The packages of a base system and of PACKAGES, with the first choice for each dependency."""
    def field(stanza, pattern):
        return ",".join(re.findall(rf"^(?:{pattern}): (.*)", stanza, re.MULTILINE))

    def names(text):
        return re.findall(r"(?:^|,) *([^ :,]+)", text)

    by_name = {name: stanza for stanza in stanzas for name in names(field(stanza, "Provides"))}
    by_name |= {field(stanza, "Package"): stanza for stanza in stanzas}
    wanted = [stanza for stanza in stanzas if field(stanza, "Priority") in ("required", "important")]
    wanted += [by_name[name] for name in PACKAGES]

    found = set()
    while wanted:
        stanza = wanted.pop()
        if stanza not in found:
            found.add(stanza)
            wanted += [by_name[name] for name in names(field(stanza, "Depends|Pre-Depends")) if name in by_name]
    return found


def with_index(base, times):
    """The large size is the main index of this machine's Debian. The usual one has a tenth of its packages."""
    lists = "apt-get indextargets --format '$(FILENAME)' 'Created-By: Packages' 'Origin: Debian' 'Label: Debian' 'Component: main'"
    text = subprocess.check_output(f"{lists} | head -n 1 | xargs /usr/lib/apt/apt-helper cat-file", shell=True, text=True)
    stanzas = text.strip().split("\n\n")
    index = gzip.compress("\n\n".join(needed(stanzas) | set(stanzas[:: 10 // times])).encode() + b"\n", 1)

    def gpg(*args, given=b""):
        return subprocess.run(["gpg", "--homedir", ".", "--batch", *args], input=given, capture_output=True, check=True).stdout

    gpg("--passphrase", "", "--quick-generate-key", "Archive", "ed25519")
    Path("keys.gpg").write_bytes(gpg("--export"))
    release = f"SHA256:\n {sha256(index)} {len(index)} main/binary-amd64/Packages.gz\n"
    files["/debian/dists/stable/InRelease"] = gpg("--clearsign", given=release.encode())
    files["/debian/dists/stable/main/binary-amd64/Packages.gz"] = index
    subprocess.run(["gpgconf", "--homedir", ".", "--kill", "gpg-agent"], check=True)

    repository = f'name = "debian"\ntype = "deb"\nurl = "{base}/debian"\nsuite = "stable"\ncomponents = ["main"]\nkeyring = "keys.gpg"'
    write_inventory(base, more=f"[[packages.repository]]\n{repository}\nnames = {json.dumps(PACKAGES)}")
    measure("bundle lock")


def measure(line, removed=""):
    """Returns the seconds and the MiB of one run."""
    subprocess.run(["rm", "-rf", *removed.split()], check=True)
    env = {"PATH": os.environ["PATH"], "HOME": os.getcwd(), "PROVISION_CACHE": os.path.abspath("cache"), "BENCH_PASSWORD": "any words"}

    begun = time.monotonic()
    run = subprocess.run(["/usr/bin/time", "-f", "%M", "-o", "time", program, *line.split()], env=env, capture_output=True, text=True)
    if run.returncode != 0:
        sys.exit(f"{line}: {run.stderr[-2000:]}")
    return time.monotonic() - begun, int(Path("time").read_text()) / 1024


def compare(title, prepare, commands):
    results = []
    for times in (1, 10):
        os.chdir(tempfile.mkdtemp(dir=work))
        prepare(f"http://127.0.0.1:{server.server_port}", times)
        results.append([sorted(measure(*command) for _ in range(RUNS))[RUNS // 2] for command in commands])

    print(f"\n{title}")
    for (line, _), (seconds, mib), (large_seconds, large_mib) in zip(commands, *results, strict=True):
        growth = (large_seconds / seconds, large_mib / mib)
        print(
            f"  {line.removesuffix(PASSWORD):48}{seconds:7.2f} s{large_seconds:7.2f} s{growth[0]:6.1f}x"
            f"{mib:7.0f} MiB{large_mib:5.0f} MiB{growth[1]:6.1f}x{'  above 12' if max(growth) > 12 else ''}",
            flush=True,
        )


if len(sys.argv) < 2:
    os.chdir(Path(__file__).parents[2])
    subprocess.run(["cargo", "build", "--quiet", "--release"], check=True)
program = os.path.abspath(sys.argv[1] if len(sys.argv) > 1 else "target/release/provision")
work = tempfile.mkdtemp()
server = ThreadingHTTPServer(("127.0.0.1", 0), Upstream)
threading.Thread(target=server.serve_forever, daemon=True).start()
try:
    publish_cluster()
    compare("500 and 5,000 hosts", with_hosts, OF_HOSTS)
    compare("100 and 1,000 images of ten layers", with_images, OF_IMAGES)
    compare("a tenth of Debian's index, and all of it", with_index, OF_INDEX)
finally:
    shutil.rmtree(work)
