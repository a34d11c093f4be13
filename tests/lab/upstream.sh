#!/usr/bin/env bash
# Runs a command while the names of upstream's sites lead to servers on this machine, with a certificate of a CA that is
# created for this run. The servers have binaries and images of the lab under the names, versions and tags of upstream.
# They redirect, require tokens and write checksum files like upstream. This shows that addresses, layouts, checksums and
# tags fit together, but not that upstream has them.
# Usage: upstream.sh COMMAND...        like: upstream.sh tests/nightly.sh defaults upgrade
# Needs PROVISION_LAB_DIST with two versions of Kubernetes and with CoreDNS. The command gets them in PROVISION_TEST_FROM and
# PROVISION_TEST_TO. PROVISION_TEST_WITH is a part of an inventory for the programs that cannot replace the defaults.
# Needs root, because it mounts a file with the names over /etc/hosts, in a mount namespace that ends with this script.
# PROVISION_LAB_PROGRAM: the program to test; by default, the release binary is built
set -euo pipefail
cd "$(dirname "$0")/../.."
: "${PROVISION_LAB_DIST:?needs a directory of release binaries}"
: "${1:?usage: upstream.sh COMMAND...}"
if [ -z "${PROVISION_UPSTREAM_INSIDE:-}" ]; then
    hosts=$(sha256sum </etc/hosts)
    code=0
    # Only mounts over the root file system stay inside of this namespace. The network namespaces of containers are
    # mounts too, and podman outside of this namespace must find those of this lab.
    PROVISION_UPSTREAM_INSIDE=1 unshare --mount --propagation unchanged sh -c 'mount --make-slave / && exec bash "$@"' sh tests/lab/upstream.sh "$@" || code=$?
    left=$({ podman ps -a --format '{{.Names}}'; podman volume ls --format '{{.Name}}'; podman network ls --format '{{.Name}}'; } | grep -E '^provision-(upstream|nightly)\b' || true)
    [ -z "$left" ] || { echo "failed: left behind: $left" >&2; code=1; }
    [ "$hosts" = "$(sha256sum </etc/hosts)" ] || { echo "failed: /etc/hosts was changed" >&2; code=1; }
    [ -z "$(ss -Hltn src 127.0.89.1)" ] || { echo "failed: a server still listens at 127.0.89.1" >&2; code=1; }
    exit $code
fi
dist=$PROVISION_LAB_DIST
unset PROVISION_LAB_DIST
root=$PWD
provision=${PROVISION_LAB_PROGRAM:+$(realpath "$PROVISION_LAB_PROGRAM")}
[ -n "$provision" ] || { cargo build --quiet --release; provision=$PWD/target/release/provision; }
work=$(mktemp -d)
export PROVISION_LAB_DIR=$work/labs PROVISION_STATE=$work/state
servers=()
end() {
    local code=$?
    trap - EXIT
    "$provision" lab down --name upstream >"$work/down.log" 2>&1 || { cat "$work/down.log" >&2; [ $code != 0 ] || code=1; }
    for p in "${servers[@]}"; do kill "$p" 2>/dev/null || true; wait "$p" 2>/dev/null || true; done
    [ $code = 0 ] || { rm -rf "$root/lab-evidence/upstream"; mkdir -p "$root/lab-evidence/upstream"; cp "$work"/*.log "$root/lab-evidence/upstream/" || true; echo "failed; evidence is in lab-evidence/upstream" >&2; }
    rm -rf "$work"
    exit $code
}
trap end EXIT
trap 'exit 130' INT TERM HUP
say() { printf '%5d s  %s\n' $SECONDS "$*"; }
fail() { echo "failed: $*" >&2; exit 1; }
# Runs a step, and prints its output if it fails.
step() { # LOG COMMAND...
    local log=$work/$1.log
    shift
    "$@" >"$log" 2>&1 || { tail -n 30 "$log" >&2; fail "${*/#$provision/provision}"; }
}

mapfile -t versions < <(find "$dist" -mindepth 1 -maxdepth 1 -name 'v*' -printf '%f\n' | sort -V | sed -n 's/^v//; 1p; $p')
from=${versions[0]} to=${versions[1]}
default() { # VERSION PART
    awk -v m="$(cut -d. -f2 <<<"$1")" -v k="$2" '$1 == "minor" {if (on) exit; on = ($3 <= m)} on && $1 == k {gsub(/"/, "", $3); print $3}' bundles/versions.toml
}
own() { sed -n "s/^$1 = \"\(.*\)\"/\1/p" "$work/own.toml" | tail -n 1; } # KEY in the inventory of a lab with these binaries

# The parts are built as for any lab with these binaries, in the cache of all labs.
step parts "$provision" lab up --name upstream --source "dir:$dist" --also "$to" --control-planes 1 --workers 0 --no-apply
cp "$PROVISION_LAB_DIR/upstream/$to/inventory.toml" "$work/own.toml"
step down "$provision" lab down --name upstream
parts=${PROVISION_CACHE:-$HOME/.cache/provision}/lab/debian
www_of() { find "$parts"/dist-* -maxdepth 1 -name "www-$1-*" ! -name '*.partial' -printf '%T@ %p\n' | sort -n | sed -n '$s/^[^ ]* //p'; }
www=$(www_of "$to")
# From here on, an empty cache is used.
export PROVISION_CACHE=$work/cache
say "parts of $from and $to"

# Another minor version of these programs needs another configuration.
differs() { [ "$(default "$from" "$1" | cut -d. -f1,2) $(default "$to" "$1" | cut -d. -f1,2)" != "${2%.*} ${2%.*}" ]; } # PART VERSION
{
    echo '[runtime]'
    ! differs containerd "$(own containerd_version)" || echo "containerd_version = \"$(own containerd_version)\""
    [ -n "$(own crictl_version)" ] || echo 'crictl_version = ""'
    echo '[etcd]'
    ! differs etcd "$(own version)" || printf 'version = "%s"\nimage_tag = "%s-0"\n' "$(own version)" "$(own version)"
    echo '[kubeadm]'
    [ -z "$(own coredns_tag)" ] || echo "coredns_tag = \"$(own coredns_tag)\""
} >"$work/with.toml"

site=$work/site
nothing=$(printf %064d 0)
put() { # PART VERSION FILE SUMS FORM REPOSITORY: copies a part to its upstream name, and writes its digest
    local from to dir
    # Without crictl in the lab, no node installs this archive.
    [ -d "$www/$1" ] || set -- containerd "${@:2}"
    from=$(find "$www/$1" -type f ! -name '*sha256*' ! -name SHA256SUMS)
    dir=$site/github.com/$6/releases/download/v$2
    to=$dir/$3
    mkdir -p "$dir"
    cp "$from" "$to"
    case $5 in
    line) (cd "$dir" && sha256sum "$3") >"$dir/$4" ;;
    # hack/release.sh of cri-tools
    bare) sha256sum "$to" | cut -d' ' -f1 >"$dir/$4" ;;
    # scripts/release.sh of etcd: all files of the release
    lines) (cd "$dir" && echo "$nothing  ${3/amd64/arm64}" && sha256sum "$3" && echo "$nothing  etcd-v$2-windows-amd64.zip") >"$dir/$4" ;;
    # script/release_sign.sh of runc: all files of the release, in a clear-signed text
    signed) {
        printf -- '-----BEGIN PGP SIGNED MESSAGE-----\nHash: SHA256\n\n'
        (cd "$dir" && sha256sum "$3" && echo "$nothing  runc.arm64" && echo "$nothing  runc.tar.xz")
        printf -- '-----BEGIN PGP SIGNATURE-----\n\niQ%s=\n=%s\n-----END PGP SIGNATURE-----\n' "$nothing" AAAA
    } >"$dir/$4" ;;
    esac
}
served() { default "$from" "$1"; default "$to" "$1"; [ $# = 1 ] || own "$2"; } # PART [KEY of its own version]
for v in $(served containerd containerd_version); do
    put containerd "$v" "containerd-static-$v-linux-amd64.tar.gz" "containerd-static-$v-linux-amd64.tar.gz.sha256sum" line containerd/containerd
done
for v in $(served runc); do put runc "$v" runc.amd64 runc.sha256sum signed opencontainers/runc; done
for v in $(served cni-plugins); do put cni "$v" "cni-plugins-linux-amd64-v$v.tgz" "cni-plugins-linux-amd64-v$v.tgz.sha256" line containernetworking/plugins; done
for v in $(served crictl); do put crictl "$v" "crictl-v$v-linux-amd64.tar.gz" "crictl-v$v-linux-amd64.tar.gz.sha256" bare kubernetes-sigs/cri-tools; done
for v in $(served etcd version); do put etcd "$v" "etcd-v$v-linux-amd64.tar.gz" SHA256SUMS lines etcd-io/etcd; done
mkdir -p "$site/dl.k8s.io/release"
for v in "$from" "$to"; do ln -s "$(www_of "$v")/k8s/release/v$v" "$site/dl.k8s.io/release/"; done
echo "v$to" >"$site/dl.k8s.io/release/stable.txt"

# The servers: dl.k8s.io and github.com redirect every file. registry.k8s.io redirects manifests to one place and blobs
# to another, and issues tokens to clients that request /v2/ (kubernetes/registry.k8s.io
# cmd/archeio/internal/app/handlers.go). docker.io requires a token of its token service for every request, and
# redirects blobs. The target of a redirect refuses a token, like S3 and similar services.
aws=prod-registry-k8s-io-us-east-1.s3.dualstack.us-east-1.amazonaws.com
names=(dl.k8s.io cdn.dl.k8s.io github.com release-assets.githubusercontent.com registry.k8s.io us-west1-docker.pkg.dev "$aws"
    registry-1.docker.io auth.docker.io production.cloudflare.docker.com)
openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -keyout "$work/ca.key" -out "$work/ca.crt" -days 2 -subj "/CN=upstream of this test" 2>/dev/null
openssl req -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -keyout "$work/tls.key" -out "$work/tls.csr" -subj "/CN=upstream" 2>/dev/null
printf 'subjectAltName=%s\n' "$(printf 'DNS:%s,' "${names[@]}" | sed 's/,$//')" >"$work/san"
openssl x509 -req -in "$work/tls.csr" -CA "$work/ca.crt" -CAkey "$work/ca.key" -days 2 -extfile "$work/san" -out "$work/tls.crt" 2>/dev/null
registry=$(python3 -c 'import socket; s = socket.socket(); s.bind(("127.0.0.1", 0)); print(s.getsockname()[1])')
blobs=$work/store/docker/registry/v2/blobs
cat >"$work/registry.yml" <<END
version: 0.1
log: { level: warn }
storage:
  filesystem: { rootdirectory: $work/store }
http:
  addr: 127.0.0.1:$registry
END
# A separate loopback address, because another program may use port 443 of 127.0.0.1.
address=127.0.89.1
tls="listen $address:443 ssl; ssl_certificate $work/tls.crt; ssl_certificate_key $work/tls.key;"
pass="proxy_set_header Host \$host; proxy_set_header X-Forwarded-Proto https; proxy_buffering off"
bare="if (\$http_authorization) { return 400; }"
token=0123456789abcdef0123456789abcdef
cat >"$work/nginx.conf" <<END
daemon off; master_process off; pid $work/nginx.pid; error_log $work/nginx.log;
events {}
http {
  log_format names '\$host \$status \$request_uri "\$http_user_agent" \$bytes_sent'; access_log $work/access.log names;
  default_type application/octet-stream; client_max_body_size 0; server_names_hash_bucket_size 128;
  client_body_temp_path $work/t1; proxy_temp_path $work/t2; fastcgi_temp_path $work/t3; uwsgi_temp_path $work/t4; scgi_temp_path $work/t5;
  server { $tls server_name dl.k8s.io; return 302 https://cdn.dl.k8s.io\$request_uri; }
  server { $tls server_name cdn.dl.k8s.io; $bare root $site/dl.k8s.io; }
  server { $tls server_name github.com;
    location ~ ^/[^/]+/[^/]+/releases/download/ { return 302 "https://release-assets.githubusercontent.com\$uri?sp=r&sig=a%2Fb%3D&rscd=attachment"; }
    location / { return 404; } }
  server { $tls server_name release-assets.githubusercontent.com; $bare if (\$arg_sig != "a%2Fb%3D") { return 403; } root $site/github.com; }
  server { $tls server_name registry.k8s.io;
    location = /token { return 200 '{"token":"$token","expires_in":3600}'; }
    location = /v2/ {
      if (\$http_authorization = "Bearer $token") { return 200; }
      add_header WWW-Authenticate 'Bearer realm="https://registry.k8s.io/token",service="registry.k8s.io"' always; return 401; }
    location ~ ^/v2/.*/blobs/(.*)\$ { return 307 https://$aws/containers/images/\$1?rid=$token; }
    location ~ ^/v2/(.*)\$ { return 307 https://us-west1-docker.pkg.dev/v2/k8s-artifacts-prod/images/\$1?rid=$token; } }
  server { $tls server_name us-west1-docker.pkg.dev; $bare
    location ~ ^/v2/k8s-artifacts-prod/images/(.*)\$ { proxy_pass http://127.0.0.1:$registry/v2/k8s/\$1; $pass; } }
  server { $tls server_name $aws; $bare
    location ~ ^/containers/images/sha256:(..)(.*)\$ { alias $blobs/sha256/\$1/\$1\$2/data; } }
  server { $tls server_name registry-1.docker.io;
    set \$challenge 'Bearer realm="https://auth.docker.io/token",service="registry.docker.io"';
    if (\$uri ~ ^/v2/(library/[^/]+)/) { set \$challenge '\$challenge,scope="repository:\$1:pull"'; }
    error_page 401 @login; if (\$http_authorization != "Bearer $token") { return 401; }
    location @login { add_header WWW-Authenticate \$challenge always; return 401; }
    location ~ ^/v2/.*/blobs/sha256:(..)(.*)\$ { return 307 https://production.cloudflare.docker.com/registry-v2/docker/registry/v2/blobs/sha256/\$1/\$1\$2/data?verify=1-a%3D; }
    location ~ ^/v2/(.*)\$ { proxy_pass http://127.0.0.1:$registry/v2/docker/\$1; $pass; } }
  server { $tls server_name auth.docker.io; if (\$arg_service != registry.docker.io) { return 400; } if (\$arg_scope !~ ^repository(:|%3A)library(/|%2F)) { return 400; }
    default_type application/json; location = /token { return 200 '{"token":"$token","access_token":"$token","expires_in":300}'; } }
  server { $tls server_name production.cloudflare.docker.com; $bare if (\$arg_verify = "") { return 403; }
    location /registry-v2/docker/registry/v2/blobs/ { alias $blobs/; } }
}
END
docker-registry serve "$work/registry.yml" >"$work/registry.log" 2>&1 & servers+=($!)
nginx -p "$work" -c "$work/nginx.conf" >"$work/nginx-out.log" 2>&1 & servers+=($!)
{ cat /etc/hosts; printf "$address %s\n" "${names[@]}"; } >"$work/hosts"
mount --bind "$work/hosts" /etc/hosts
# The CAs that this machine trusts, and the CA of this run.
cat /etc/ssl/certs/ca-certificates.crt "$work/ca.crt" >"$work/trusted.crt"
export SSL_CERT_FILE=$work/trusted.crt no_proxy='*' NO_PROXY='*'
for _ in $(seq 50); do [ "$(curl -sL --cacert "$work/ca.crt" https://dl.k8s.io/release/stable.txt)" = "v$to" ] && break; sleep 0.2; done
until curl -sf "http://127.0.0.1:$registry/v2/" >/dev/null; do kill -0 "${servers[0]}" || fail "the registry does not run"; sleep 0.2; done

# Images as upstream publishes them: an index for several architectures. That of Kubernetes is a manifest list of
# Docker, and that of docker.io contains attestations too.
cat >"$work/index.py" <<'END'
import hashlib, json, sys, urllib.request
registry, name, tag, docker = sys.argv[1], sys.argv[2], sys.argv[3], sys.argv[4] == "docker.io"
base = f"http://{registry}/v2/{name}"
oci = "application/vnd.oci.image."
def call(method, url, data=None, kind="application/octet-stream"):
    request = urllib.request.Request(url, data, {"Content-Type": kind, "Accept": oci + "manifest.v1+json"}, method=method)
    with urllib.request.urlopen(request) as answer:
        return answer.headers, answer.read()
def described(data, kind):
    return {"mediaType": kind, "digest": "sha256:" + hashlib.sha256(data).hexdigest(), "size": len(data)}
def blob(data, kind):
    made = described(data, kind)
    place = call("POST", base + "/blobs/uploads/", b"")[0]["Location"]
    call("PUT", place + "&digest=" + made["digest"], data)
    return made
def manifest(config, layers, **platform):
    text = json.dumps({"schemaVersion": 2, "mediaType": oci + "manifest.v1+json", "config": config, "layers": layers}).encode()
    made = described(text, oci + "manifest.v1+json")
    call("PUT", base + "/manifests/" + made["digest"], text, made["mediaType"])
    return {**made, "platform": platform}
own = call("GET", f"{base}/manifests/{tag}")[1]
parsed = json.loads(own)
config = json.loads(call("GET", f"{base}/blobs/{parsed['config']['digest']}")[1])
amd64 = {**described(own, oci + "manifest.v1+json"), "platform": {"architecture": "amd64", "os": "linux"}}
config["architecture"] = "arm64"
arm64 = manifest(blob(json.dumps(config).encode(), oci + "config.v1+json"), parsed["layers"], architecture="arm64", os="linux", variant="v8")
entries = [arm64, amd64]
if docker:
    about = manifest(blob(b"{}", oci + "config.v1+json"), [blob(b'{"predicate":{}}', "application/vnd.in-toto+json")], architecture="unknown", os="unknown")
    about["annotations"] = {"vnd.docker.reference.digest": amd64["digest"], "vnd.docker.reference.type": "attestation-manifest"}
    entries.insert(0, about)
kind = oci + "index.v1+json" if docker else "application/vnd.docker.distribution.manifest.list.v2+json"
call("PUT", f"{base}/manifests/{tag}", json.dumps({"schemaVersion": 2, "mediaType": kind, "manifests": entries}).encode(), kind)
END
haproxy=$(sed -n 's/.*endpoint("docker.io\/\(library\/haproxy:[^"]*\)").*/\1/p' src/bundle/lock/requirements.rs | head -n 1)
publish() { # LAYOUT NAME PATH in the registry
    local kind=registry.k8s.io
    [[ $3 != docker/* ]] || kind=docker.io
    ! curl -sfI -H 'Accept: application/vnd.oci.image.index.v1+json' "http://127.0.0.1:$registry/v2/${3%:*}/manifests/${3##*:}" >/dev/null || return 0
    skopeo copy --quiet --dest-tls-verify=false "oci:$1:$2" "docker://127.0.0.1:$registry/$3"
    python3 "$work/index.py" "127.0.0.1:$registry" "${3%:*}" "${3##*:}" $kind
}
for v in "$from" "$to"; do
    images=$(www_of "$v")
    images=${images/www-/images-}
    listed=$("$dist/v$v/kubeadm" config images list --kubernetes-version "v$v" 2>/dev/null | sed 's#^registry.k8s.io/##')
    for name in $(python3 -c 'import json, sys; [print(m["annotations"]["org.opencontainers.image.ref.name"]) for m in json.load(open(sys.argv[1]))["manifests"]]' "$images/index.json"); do
        case $name in
        library/haproxy:*) paths=docker/$haproxy ;;
        library/*) paths=docker/$name ;;
        *) paths=$({ echo "$name"; grep "^${name%:*}:" <<<"$listed" || true; } | sort -u | sed 's#^#k8s/#') ;;
        esac
        [[ $name != etcd:* ]] || paths+=" $(default "$v" etcd-image | sed 's#^#k8s/etcd:#')"
        for path in $paths; do publish "$images" "$name" "$path"; done
    done
done
say "servers for ${names[*]}"
: >"$work/access.log"

PROVISION_LAB_PROGRAM=$provision PROVISION_TEST_FROM=$from PROVISION_TEST_TO=$to PROVISION_TEST_WITH=$work/with.toml "$@"

for name in "${names[@]}"; do grep -q "^$name 20[06] \|^$name 30[27] " "$work/access.log" || fail "nothing was fetched of $name"; done
bad=$(awk '$2 !~ /^(200|206|302|307)$/ && !($1 == "registry-1.docker.io" && $2 == 401)' "$work/access.log")
[ -z "$bad" ] || { echo "$bad" | head -n 20 >&2; fail "a request was refused"; }
[ "$(grep -c '^production.cloudflare.docker.com 20[06] ' "$work/access.log")" -ge 4 ] || fail "docker.io's layers came from elsewhere"
say "$(wc -l <"$work/access.log") requests to ${#names[@]} names, $(awk '$2 ~ /^30/' "$work/access.log" | wc -l) redirected, none refused"
