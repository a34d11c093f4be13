# api_get KUBECONFIG SECONDS PATH [SERVER]: prints the answer of the API, or fails with an error like those of kubectl.
#
# A probe tries openssl first, which needs half the processor time of kubectl. kubectl repeats a request that has failed, and
# explains why. With --raw, it needs no discovery and holds no object in its memory.
api_get() {
    if [ -n "${API_ANSWER:-}" ] && is_plain "$1" 2>/dev/null; then
        _ended=0
        by_openssl "$1" "$3" "${4:-}" "$2" 2>/dev/null >"$API_ANSWER" || _ended=$?
        case $_ended in
        0) { skip_head && { cat; return; }; } <"$API_ANSWER" ;;
        # A second request would add load to a slow API.
        124 | 143) echo "Unable to connect to the server: no answer within $2 s" >&2 && return 1 ;;
        esac
    fi
    kubectl --kubeconfig "$1" --request-timeout="$2s" ${4:+--server "$4"} get --raw "$3"
}

# Whether a kubeconfig has one server, one user, and only the keys that kubeadm writes. Sets $_server.
is_plain() {
    _server=$(awk '{ sub(/^[ -]*/, "") }
        $1 == "server:" { server = $2; servers++; next }
        /^client-key(-data)?:/ { keys++; next }
        /^(apiVersion|kind|preferences|name|clusters?|contexts?|current-context|namespace|users?):/ { next }
        !/^(certificate-authority|client-certificate)(-data)?:/ { others++ }
        END { print server; exit servers != 1 || keys != 1 || others }' "$1")
}

# pem KUBECONFIG KEY: prints a certificate or a key, which is in the kubeconfig or in a file that it names.
pem() {
    awk -v key="$2" '$1 == key "-data:" { print $2 | "exec base64 -d" }
        $1 == key ":" && $2 ~ /^\// { while ((getline line <$2) > 0) print line }' "$1"
}

# by_openssl KUBECONFIG PATH SERVER SECONDS: prints the response. With HTTP/1.0, a long body has neither chunks nor a
# length, so its parser must notice an early end.
by_openssl() {
    case $2 in *[!!-~]*) return 1 ;; esac
    _server=${3:-$_server}
    _server=${_server#https://}
    _host=${_server%:*} _check=-verify_ip
    case $_host in
    \[*\]) _host=${_host#?} && _host=${_host%?} ;;
    *[!0-9.]*) _check=-verify_hostname ;;
    esac

    # The key passes only through pipes.
    pem "$1" certificate-authority | { pem "$1" client-certificate | { pem "$1" client-key | {
        printf 'GET %s HTTP/1.0\r\nHost: %s\r\nUser-Agent: provision\r\n\r\n' "$2" "$_server" |
            timeout "$4" openssl s_client -quiet -verify_return_error "$_check" "$_host" -connect "$_server" \
                -CAfile /dev/fd/7 -cert /dev/fd/8 -key /dev/fd/9
    } 9<&0; } 8<&0; } 7<&0
}

# Reads the head of a response, and fails unless its status is 200.
skip_head() {
    read -r _ _status _ && [ "$_status" = 200 ] || return 1
    while read -r _header; do [ ${#_header} -gt 1 ] || return 0; done
    return 1
}
