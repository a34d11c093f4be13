# shellcheck shell=bash disable=SC2154 # delivery.sh sets these variables
# A part of delivery.sh: Argo CD.

# Creates the repository that the bundle carries.
commit_application() {
    local tag
    rm -rf shop
    git init -q -b main shop
    cp "$root/tests/lab/delivery/shop.jsonnet" shop/
    for tag in v1 v2; do
        echo "page of $tag" >shop/page.txt
        git -C shop add .
        git -C shop -c user.name=lab -c user.email=lab@example.internal commit -q -m $tag
        git -C shop tag $tag
    done
}

page() { k -n shop exec deployment/web -- wget -qO- http://127.0.0.1:8080; }

state_of_application() {
    k -n argocd get application shop -o 'jsonpath={.status.sync.revision} {.status.sync.status} {.status.health.status} {.status.conditions}'
}

deploy() { # TAG
    k apply -f - <<END
apiVersion: argoproj.io/v1alpha1
kind: Application
metadata: {name: shop, namespace: argocd}
spec:
  project: default
  destination: {name: in-cluster, namespace: shop}
  syncPolicy: {automated: {}, syncOptions: [CreateNamespace=true]}
  source:
    repoURL: git://$site/shop.git
    targetRevision: $1
    path: .
    directory: {jsonnet: {extVars: [{name: image, value: "$registry/signed:1@$(cat digest)"}]}}
END
    must "the commit of $1 is deployed" says "$(git -C shop rev-parse "$1") Synced Healthy" state_of_application
    must "the application serves it" says "page of $1" page
}

gitops() { deploy v1; }
