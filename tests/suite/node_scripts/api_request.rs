//! Requests to the API with openssl, against a real TLS server that requires a client certificate.

use provision::core::escape::shell_quote;

const SERVER: &str = r#"
ip link set lo up
for name in own other; do
    openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -subj /CN=$name \
        -addext subjectAltName=IP:127.0.0.1 -keyout $name.key -out $name.crt
done
printf 'HTTP/1.0 200 OK\r\nA: b\r\n\r\nbody\n' >fine
printf 'HTTP/1.0 403 Forbidden\r\n\r\nrefused\n' >forbidden
printf 'HTTP/1.0 200 OK\r\nA: b\r\n' >short
timeout 120 openssl s_server -HTTP -accept 6443 -cert own.crt -key own.key -Verify 1 -CAfile own.crt >log 2>&1 &
trap "kill $!" EXIT
# The server waits for ever when it opens this file.
mkfifo slow
until grep -q ACCEPT log; do kill -0 $!; sleep 0.1; done

kubectl() { echo kubectl; }
request() { # HOST CA PATH [LINE]
    printf '  %s\n' "server: https://$1:6443" "certificate-authority-data: $(base64 -w0 "$2.crt")" \
        "client-certificate: $PWD/own.crt" "client-key-data: $(base64 -w0 own.key)" "${4:-name: a}" >config
    API_ANSWER=answer api_get config 5 "$3" 2>&1 || echo failed
}
"#;

#[test]
#[ignore = "needs root or packages: tests/run --cluster"]
fn kubectl_repeats_a_request_that_failed_and_none_that_timed_out() {
    let functions = include_str!("../../../src/cluster/api/request.sh");

    for (request, printed) in [
        ("127.0.0.1 own /fine", "body\n"),
        ("127.0.0.1 own /forbidden", "kubectl\n"),
        ("127.0.0.1 own /short", "kubectl\n"),
        ("127.0.0.1 own /slow", "Unable to connect to the server: no answer within 5 s\nfailed\n"),
        ("127.0.0.1 own /fine 'server: https://127.0.0.1:6443'", "kubectl\n"),
        ("127.0.0.1 own '/fine HTTP/1.0'", "kubectl\n"),
        ("127.0.0.1 other /fine", "kubectl\n"),
        ("127.0.0.2 own /fine", "kubectl\n"),
        ("localhost own /fine", "kubectl\n"),
        ("127.0.0.1 own /fine 'proxy-url: http://127.0.0.1:1'", "kubectl\n"),
    ] {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().to_string_lossy();
        let script = format!("cd {}\n{functions}{SERVER}request {request}", shell_quote(&path));

        assert_eq!(super::in_namespace(&script), printed, "{request}");
    }
}
