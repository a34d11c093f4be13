//! The cluster's CA signs the certificates with which kubelets serve logs and `kubectl exec`.

use std::process::Command;

use super::harness::{Lab, stderr, stdout};

const KUBECTL: &str = "kubectl --kubeconfig /etc/kubernetes/admin.conf --request-timeout=10s";

/// Sets `kubelet_certificates` in a running cluster. Meanwhile the logs of a pod on the worker are read all the time:
/// no request may fail because of a certificate. While the kubelet itself restarts, its port is closed.
pub fn turned_on(lab: &Lab) {
    println!("-- kubelet_certificates");
    let text = std::fs::read_to_string(lab.inventory()).unwrap();
    assert!(text.contains("\n[security]\n"), "{text}");
    let setting = "\n[security]\nkubelet_certificates = \"cluster\"\n";
    std::fs::write(lab.inventory(), text.replacen("\n[security]\n", setting, 1)).unwrap();
    let read = format!("{KUBECTL} -n kube-system logs --tail=1 {}", pod(lab));
    let reader = format!(
        "rm -f /run/logs-*; for n in $(seq 5000); do [ ! -e /run/logs-end ] || break; \
         {read} >/dev/null 2>>/run/logs-errors && echo >>/run/logs-read; sleep 0.3; done"
    );
    std::thread::scope(|scope| {
        let reading = scope.spawn(|| lab.exec("cp1", &reader));
        lab.until("cp1", "the first log", 30, "test -s /run/logs-read");
        let out = lab.apply();
        lab.must("cp1", "touch /run/logs-end");
        reading.join().unwrap();
        assert!(out.status.success(), "{}{}", stdout(&out), stderr(&out));
    });
    let (_, errors) = lab.exec("cp1", "cat /run/logs-errors");
    println!("   {} logs read, {} not", lab.exec("cp1", "wc -l </run/logs-read").1.trim(), errors.lines().count());
    assert!(!errors.contains("tls") && !errors.contains("x509"), "{errors}");
    is_signed(lab);
    assert!(lab.applied().ends_with("no changes\n"));
    lab.done(&["certs", "check", "-i", &lab.inventory()]);
}

/// The name of the pod of kube-proxy on the worker.
fn pod(lab: &Lab) -> String {
    let select = "-l k8s-app=kube-proxy --field-selector spec.nodeName=w1";
    lab.until("cp1", "kube-proxy of w1", 60, &format!("{KUBECTL} -n kube-system get pods {select} -o name | grep ."))
        .trim()
        .to_owned()
}

/// Checks the certificate of every kubelet with openssl and the CA alone, and that `kubectl logs` and `exec` work.
pub fn is_signed(lab: &Lab) {
    let authority = lab.copy_from("cp1", "/etc/kubernetes/pki/ca.crt");
    for node in lab.nodes() {
        let address = lab.address(&node);
        let out = Command::new("openssl")
            .args(["s_client", "-connect", &format!("{address}:10250"), "-CAfile", &authority])
            .args(["-verify_return_error", "-verify_ip", &address])
            .stdin(std::process::Stdio::null())
            .output()
            .unwrap();
        let said = stdout(&out) + &stderr(&out);
        assert!(said.contains("Verify return code: 0 (ok)"), "{node}: {said}");
        assert!(said.contains(&format!("system:node:{node}")), "{node}: {said}");
    }
    let pod = pod(lab);
    lab.must("cp1", &format!("{KUBECTL} -n kube-system logs --tail=1 {pod}"));
    lab.must("cp1", &format!("{KUBECTL} -n kube-system exec {pod} -- /usr/local/bin/kube-proxy --version"));
}
