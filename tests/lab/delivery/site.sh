# shellcheck shell=bash disable=SC2154 # delivery.sh sets these variables
# A part of delivery.sh: the registry, the git server and the S3 store of the site, on the lab's network.

cosign() { COSIGN_PASSWORD='' SSL_CERT_FILE=ca.crt "$("$root/tests/tools/tool.sh" cosign 3.0.4)" "$@"; }

create_keys() {
    local secret
    rm -rf site.key other.key registry git s3
    openssl req -x509 -newkey rsa:2048 -nodes -days 2 -subj /CN=site -keyout ca.key -out ca.crt 2>/dev/null
    cosign generate-key-pair --output-key-prefix site
    cosign generate-key-pair --output-key-prefix other

    secret=$(openssl rand -hex 16)
    cat >s3.json <<END
{"identities": [{"name": "velero", "credentials": [{"accessKey": "velero", "secretKey": "$secret"}], "actions": ["Admin"]}]}
END
    cat >velero.secret.yaml <<END
credentials:
  existingSecret: ""
  secretContents:
    cloud: |
      [default]
      aws_access_key_id = velero
      aws_secret_access_key = $secret
END
}

serve_registry() {
    cat >registry.yaml <<END
version: 0.1
storage: {filesystem: {rootdirectory: $work/registry}}
http: {addr: "$registry", tls: {certificate: server.crt, key: server.key}}
END
    docker-registry serve registry.yaml >registry.log 2>&1 &
    servers+=($!)
    must "the registry answers" curl -fsS --noproxy '*' --cacert ca.crt "https://$registry/v2/"
}

serve_git() {
    git init -q --bare -b main git/shop.git 2>/dev/null
    "$(git --exec-path)/git-daemon" --listen="$site" --reuseaddr --base-path="$work/git" --export-all >git.log 2>&1 &
    servers+=($!)
    must "the git server answers" git ls-remote "git://$site/shop.git"
}

serve_store() {
    local weed
    weed=$("$root/tests/tools/tool.sh" weed 4.18 seaweedfs)
    mkdir -p s3
    "$weed" server -dir s3 -ip 127.0.0.1 -ip.bind 127.0.0.1 -master.telemetry=false -master.volumeSizeLimitMB 256 \
        -volume.max 32 -volume.preStopSeconds 0 -s3.port.iceberg 0 \
        -s3 -s3.ip.bind "$site" -s3.config s3.json -s3.cert.file server.crt -s3.key.file server.key >s3.log 2>&1 &
    servers+=($!)
    must "the store refuses a stranger" says AccessDenied curl -sS --noproxy '*' --cacert ca.crt "https://$site:8333/velero"
    timeout 60 "$weed" shell -master 127.0.0.1:9333 <<<'s3.bucket.create -name velero' >>s3.log 2>&1
}

# Sets `site` to the address of this machine, `registry`, and `busybox`.
find_site() {
    site=$(sed -n 's/^address = "\(.*\)\.11"$/\1.1/p' inventory.toml)
    registry=$site:5443
    # shellcheck disable=SC2034 # clients.sh uses it
    busybox=$registry/signed:1
    openssl req -x509 -CA ca.crt -CAkey ca.key -newkey rsa:2048 -nodes -days 2 -subj /CN=server -keyout server.key -out server.crt \
        -addext "subjectAltName=IP:$site" -addext basicConstraints=CA:FALSE 2>/dev/null
}

serve_site() {
    find_site
    serve_registry
    serve_git
    serve_store
}

# The options are those of the component's page.
sign() { # KEY REPOSITORY [OPTION]
    cosign sign --key "$1" "${@:3}" --use-signing-config=false --tlog-upload=false "$registry/$2@$(cat digest)"
}

publish_images() {
    local repository
    for repository in signed unsigned foreign signed-bundle foreign-bundle; do
        SSL_CERT_FILE=ca.crt skopeo copy -q --digestfile digest "oci:$dir/images:docker.io/library/busybox:1.37.0" "docker://$registry/$repository:1"
    done
    sign site.key signed --new-bundle-format=false
    sign other.key foreign --new-bundle-format=false
    sign site.key signed-bundle
    sign other.key foreign-bundle
}

publish() {
    publish_images
    "$provision" bundle push-git shop "file://$work/git/shop.git" -b bundle -i inventory.toml
}
