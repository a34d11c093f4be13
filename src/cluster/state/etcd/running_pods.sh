# Prints what would keep a rollback from copying the running pods, as key=value lines. $1 the prefix of the cluster's keys.
# It follows access.sh, and needs no quorum.
prefix=${1:-}
# first RESOURCE [OPTION]: prints the first object of a resource.
# shellcheck disable=SC2086 # These are arguments.
first() { etcdctl $a --command-timeout=5s get "$prefix/$1/" --prefix --limit=1 --consistency=s ${2:-} 2>/dev/null; }
copied() { first pods --write-out=json && first replicasets --write-out=json && first endpointslices --write-out=json; }

if ! objects=$(copied) || ! blocks=$(first crd.projectcalico.org/ipamblocks --keys-only) ||
    ! volumes=$(first volumeattachments --keys-only); then
    echo etcd=no
    exit 0
fi
echo etcd=yes
# This is `k8s:enc` in base64.
case $objects in *'"value":"azhzOmVuY'*) echo encrypted=yes ;; *) echo encrypted=no ;; esac
if [ -n "$blocks" ]; then echo calico=yes; else echo calico=no; fi
if [ -n "$volumes" ]; then echo volumes=yes; else echo volumes=no; fi
