# Waits until an API server answers at $1 (HOST:PORT). A refused login counts as an answer.
n=0
until said=$(kubectl --kubeconfig /dev/null --token none --server "https://$1" --insecure-skip-tls-verify --request-timeout=5s get --raw /version 2>&1 </dev/null) ||
    printf %s "$said" | grep -qiE 'unauthorized|forbidden|logged in'; do
    n=$((n + 1))
    [ "$n" -lt 5 ] || { printf '%s\n' "$said" >&2; exit 1; }
    sleep 3
done
