#!/bin/sh
# Turns the mount namespace of an sshd into a control plane with secrets, whose programs of Kubernetes are scripts. $1 is a directory.
set -e
mkdir "$1/layers" && mount -t tmpfs none "$1/layers" && mkdir "$1/layers/etc" "$1/layers/work"
mount -t overlay overlay -o "lowerdir=/etc,upperdir=$1/layers/etc,workdir=$1/layers/work" /etc
for d in /var/lib /var/log /usr/local; do mount -t tmpfs -o mode=755 none $d; done
rm -rf /etc/containerd /etc/provision /etc/kubernetes /etc/cni /etc/resolv.conf
write() { mkdir -p "${1%/*}" && cat >"$1"; }
program() { printf '#!/bin/sh\n%s\n' "$2" | write "/usr/local/bin/$1" && chmod +x "/usr/local/bin/$1"; }
for p in chronyc ctr etcdctl getent iptables-save ss; do program $p 'echo "$@"'; done
program systemctl 'exit 3'
program nft 'echo "<script> password=canary-of-an-error" >&2; exit 3'
program journalctl 'shift 8; echo "the journal of $*"; echo "sudo: COMMAND=/bin/join --token abcdef.0123456789abcdef"'
program kubectl 'case $* in
*"get secrets"*) printf "{\"key\":\"%s\",\"namespace\":\"a3ViZS1zeXN0ZW0=\"}\n" "$(printf canaryofasecret | base64)" ;;
*"/v1/pods?limit=1") echo "{\"metadata\":{\"remainingItemCount\":501}}" ;;
    *"/v1/pods?limit=500") echo "{\"metadata\":{\"continue\":\"a\"},\"items\":[$(cat /etc/kubernetes/manifests/app.yaml)]}" ;;
    *"/v1/pods?limit=500&continue=a") echo "{\"items\":[{\"metadata\":{\"name\":\"last\"},\"status\":{\"phase\":\"Pending\"}}]}" ;;
    *"get pods -n"*) cat /etc/kubernetes/manifests/app.yaml ;;
*"get events"*) echo "Warning BackOff pod/app: canaryofasecret was refused" ;;
*"get nodes -oj"*) echo "{\"metadata\":{\"name\":\"berlin1\"}}" ;;
esac'
echo 'search hidden-site.fr' | write /etc/resolv.conf
echo '{}' | write /etc/cni/net.d/10.conflist
echo 'canary of a kubeconfig' | write /etc/cni/net.d/calico-kubeconfig
echo 'canary of a key' | write /etc/kubernetes/pki/ca.key
echo '        secret: canary-of-etcd' | write /etc/provision/files/encryption.yaml
printf 'username = "robot"\npassword = "canary of containerd"\n' | write /etc/containerd/config.toml
echo 'Environment="HTTPS_PROXY=http://me:canary/1@proxy:3128" "DB_PASSWORD=two canary"' | write /etc/systemd/system/containerd.service.d/proxy.conf
printf 'kind: Pod\nspec: [canary\nenv: }\n' | write /etc/kubernetes/manifests/broken.yaml
tr -d '\n' <<'END' | write /etc/kubernetes/manifests/app.yaml
{"kind":"Pod","metadata":{"annotations":{"kubectl.kubernetes.io/last-applied-configuration":"canary"}},"spec":{"containers":[
{"image":"app:1","args":["--port=80","--db-password","canary of a flag","--api-key=canary-of-a-key"],
"env":[{"name":"MODE","value":"canary"},{"name":"DB_PASSWORD","value":"canary-of-a-variable"}],
"livenessProbe":{"httpGet":{"httpHeaders":[{"name":"X-A","value":"canary"}]}}}]}}
END
echo >>/etc/kubernetes/manifests/app.yaml
echo 'shop data' | write /var/log/pods/shop_web_1/web/0.log
write /var/log/pods/kube-system_app_1/names/0.log <<'END'
etcd-berlin1_x BERLIN12 ?node%3Dberlin1 192.0.2.11:6443 192.0.2.12/24 127.0.0.1 [fd12::7]:80 peer:FD12:0:0:0:0:0:0:7 std::vector 04:49:50
ip-192-0-2-11 git.acme.de ann@acme.de www.partner.com db.hidden-site.fr 52:54:00:12:34:56 moonshot-web falcon registry.k8s.io kubelet.go
END
write /var/log/pods/kube-system_app_1/app/0.log <<'END'
canary of a key whose start was cut
-----END RSA PRIVATE KEY-----
kept password=canary1 DB_PASSWORD=canary7 secret_key=canary8 auth_pass=canary9 kept
kept {"user":"a","accessToken":"canary \" canary","next":"kept"}
kept msg="body {\"client_secret\":\"canary canary\",\"a\":\"kept\"}"
kept Authorization: Bearer canary-of-a-header
kept postgres://app:canary2@db/x
kept run --password canary3 --verbose kept
kept ["login", "--token", "canary4"]
  passphrase: a canary of words
private_key: |
  canary5
  canary6
kept eyJhbGciOiJSUzI1NiJ9.canarycanary.canary
kept Zk3Qx9LmT7vBw2RtY8uNc5HsD1fGj4KpA6eXo0iW
kept canaryofasecret Y2FuYXJ5b2Zhc2VjcmV0
kept canary-of-etcd canary-of-a-variable canary-of-a-key canary of a flag canary-of-an-error canary-of-a-header
kept open sesame, canary/of+the key, canary%2Fof%2Bthe%20key, https://chat.acme.de/canary-of-the-hook
kept -----BEGIN EC PRIVATE KEY-----
2031-01-01T00:00:00Z stdout F canary
-----END EC PRIVATE KEY----- kept
kept failed to get token: connection refused
kept connection --anonymous-auth=false --client-key=/etc/a.key
kept sha256:0123456789abcdef0123456789abcdef01234567
END
printf 'kept \033[2J\n' >>/var/log/pods/kube-system_app_1/app/0.log
