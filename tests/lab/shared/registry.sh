# shellcheck shell=bash disable=SC2154 # shared.sh sets these variables
# A part of shared.sh: Harbor behind Traefik, and Spegel.

domain=harbor.example.internal
harbor=$domain:30443

create_harbor_secrets() {
    local account
    openssl req -x509 -newkey rsa:2048 -nodes -days 2 -subj /CN=site -keyout ca.key -out ca.crt 2>/dev/null
    openssl req -x509 -CA ca.crt -CAkey ca.key -newkey rsa:2048 -nodes -days 2 -subj /CN=harbor -keyout harbor.key -out harbor.crt \
        -addext "subjectAltName=DNS:$domain" -addext basicConstraints=CA:FALSE 2>/dev/null

    for account in admin ci nodes; do printf 'Aa1%s' "$(openssl rand -hex 12)" >$account.password; done
    cat >harbor.secret.yaml <<END
database: {internal: {password: "$(openssl rand -hex 12)"}}
registry: {credentials: {password: "$(openssl rand -hex 12)"}}
END
}

# Its page says to add Harbor after the first `apply`.
postpone_harbor() {
    awk -v RS= -v ORS='\n\n' '/^\[\[platform.registry\]\]/ { gone = /name = "harbor"/ } !/^\[+platform.registry/ { gone = 0 } !gone' \
        "$lab/inventory.toml" >inventory.toml
}

hosts_line() { sed -n 's/^address = "\(.*\.11\)"$/\1 '$domain'/p' inventory.toml; }

# The lab has no DNS server, so a client gets an /etc/hosts of its own.
client() { # COMMAND...
    hosts_line >etc.hosts
    SSL_CERT_FILE=ca.crt no_proxy=$domain NO_PROXY=$domain unshare --mount sh -c 'mount --bind etc.hosts /etc/hosts && exec "$@"' - "$@"
}

api() { # METHOD PATH [BODY]
    client curl -sS --fail-with-body -m 60 --cacert ca.crt --config <(echo "user = admin:$(<admin.password)") \
        -X "$1" "https://$harbor/api/v2.0/$2" --json @- <<<"${3:-}"
}

harbor_is_healthy() { api GET health | jq -en 'input | ., .status == "healthy"'; }

add_harbor() {
    k apply -f - <<END
apiVersion: v1
kind: List
items:
- {apiVersion: v1, kind: Namespace, metadata: {name: harbor}}
- {apiVersion: v1, kind: Secret, metadata: {name: harbor-passwords, namespace: harbor},
   stringData: {HARBOR_ADMIN_PASSWORD: $(<admin.password), secretKey: "$(openssl rand -hex 8)"}}
- {apiVersion: v1, kind: Secret, metadata: {name: harbor-tls, namespace: harbor}, type: kubernetes.io/tls,
   data: {tls.crt: $(base64 -w0 harbor.crt), tls.key: $(base64 -w0 harbor.key)}}
END
    use "$lab"
    "$provision" apply -y
    must "Harbor is healthy" harbor_is_healthy
    settled
}

create_robot() { # NAME ACTION...
    local robot id
    robot=$(jq -n --arg name "$1" '{name: $name, level: "project", duration: -1,
        permissions: [{kind: "project", namespace: "site", access: [{resource: "repository", action: $ARGS.positional[]}]}]}' --args "${@:2}")
    id=$(api POST robots "$robot" | jq .id)
    api PATCH "robots/$id" "$(jq -Rs '{secret: .}' "$1.password")" >/dev/null
}

push_as() { # ROBOT
    client "$provision" bundle push "$harbor/site" -b bundle --allow-unsigned --ca ca.crt --user "robot\$site+$1" --password-file "$1.password"
}

run_on() { # NODE IMAGE SCRIPT [PULL POLICY]: prints the output of a pod with this image
    hosts_line | on "$1" "grep -q $domain /etc/hosts || cat >>/etc/hosts"
    k delete pod puller --ignore-not-found
    busybox=$2 pod puller "$3" '.spec += {nodeName: "'"$1"'", restartPolicy: "Never"} |
        .spec.containers[0].imagePullPolicy = "'"${4:-Always}"'"' | k create -f -
    k wait pod/puller --for 'jsonpath={.status.phase}=Succeeded' --timeout 40s || k events --for pod/puller
    k logs puller
    k delete pod puller
}

fill_harbor() {
    api POST projects '{"project_name": "site", "public": false}'
    create_robot ci pull push
    create_robot nodes pull

    ! push_as nodes || fail "a robot that may only pull has pushed"
    push_as ci
    must "a pull without a login is refused" says unauthorized client skopeo inspect --no-creds "docker://$harbor/site/$busybox"
}

# Pushes busybox with a layer that no node has, and writes the files `word` and `digest`.
push_new_image() {
    local layers
    openssl rand -hex 16 >word
    tar --mode 644 -czf word.tar.gz word
    layers=$(skopeo inspect --raw "oci:$dir/images:$busybox" | jq -j --arg blobs "$dir/images/blobs/sha256" '.layers[] | "\($blobs)/\(.digest[7:]):"')

    client skopeo login --authfile auth.json --username 'robot$site+ci' --password-stdin $harbor <ci.password
    client skopeo copy -q --authfile auth.json --digestfile digest "tarball:${layers}word.tar.gz" "docker://$harbor/site/new:1"
}

images_arrive() {
    must "Harbor is healthy" harbor_is_healthy
    must "a node pulls an image of the bundle from Harbor" says Linux run_on w3 "$harbor/site/$busybox" uname
    must "it still starts that image by its preloaded name" says Linux run_on w3 "$busybox" uname IfNotPresent

    push_new_image
    must "a node pulls a new image from Harbor" says "$(<word)" run_on w1 "$harbor/site/new:1" 'cat /word'

    api DELETE projects/site/repositories/new
    must "Harbor has deleted it" says "not found" client skopeo inspect --authfile auth.json "docker://$harbor/site/new@$(<digest)"
    must "another node gets it from the first" says "$(<word)" run_on w2 "$harbor/site/new@$(<digest)" 'cat /word'
}
