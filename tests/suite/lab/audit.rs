//! The audit of a cluster with the hardened profile.

use std::collections::BTreeSet;

use serde_json::Value;

use super::harness::{Lab, stderr, stdout};
use super::load::kubectl;
use super::release;

/// Every item that can be read passes or has a reason.
pub fn passes(lab: &Lab) {
    println!("-- audit");
    let page = lab.file("audit.html");
    let out = lab.provision(&["audit", "-i", &lab.inventory(), "--html", &page]);
    if release::minor(lab) < 33 {
        assert!(matches!(out.status.code(), Some(0 | 2)), "{}", stderr(&out));
        println!("   the profile omits parts that this version does not have");
        return;
    }
    assert_eq!(out.status.code(), Some(0), "{}{}", stdout(&out), stderr(&out));
    println!("   {}", stdout(&out).lines().last().unwrap_or_default());
    assert!(std::fs::read_to_string(&page).unwrap().contains("mode 600, owner 0:0"));
    // Pods of other namespaces cannot use the network of their host.
    let pod = "kubectl --kubeconfig /etc/kubernetes/admin.conf run bad --image=x --overrides='{\"spec\":{\"hostNetwork\":true}}'";
    let (ok, said) = lab.exec("cp1", pod);
    assert!(!ok && said.contains("violates PodSecurity"), "{said}");
    lab.must("cp1", "test -s /var/log/kubernetes/audit/audit.log");
}

/// The items of a benchmark that failed.
fn failed(lab: &Lab, benchmark: &str) -> BTreeSet<String> {
    let out = lab.provision(&["audit", "--benchmark", benchmark, "--format", "json", "-i", &lab.inventory()]);
    assert!(matches!(out.status.code(), Some(0 | 2)), "{}", stderr(&out));
    let report: Value = serde_json::from_str(&stdout(&out)).unwrap();
    println!("   {benchmark}: {}", report["counts"]);
    let failed = report["findings"].as_array().unwrap().iter().filter(|finding| finding["status"] == "failed");
    failed.map(|finding| finding["id"].as_str().unwrap().to_owned()).collect()
}

/// Every item of the STIG that can be read passes or has a reason, and fails after a change that violates it.
pub fn stig_passes(lab: &Lab) {
    println!("-- audit of the STIG");
    let before = &failed(lab, "stig") | &failed(lab, "cis");
    let shown = || stdout(&lab.provision(&["audit", "--benchmark", "stig", "-i", &lab.inventory()]));
    // The profile omits parts that older versions do not have.
    assert!(release::minor(lab) < 33 || before.is_empty(), "{before:?}\n{}", shown());
    kubectl(lab, "create clusterrolebinding other --clusterrole=cluster-admin --user=other");
    let pod = |namespace: &str, name: &str, container: &str| {
        let spec =
            format!(r#"{{"spec":{{"nodeSelector":{{"no":"node"}},"containers":[{{"name":"a",{container}}}]}}}}"#);
        kubectl(
            lab,
            &format!("-n {namespace} run {name} --image=x -l k8s-app=kubernetes-dashboard --overrides='{spec}'"),
        );
    };
    kubectl(lab, "label namespace default pod-security.kubernetes.io/enforce=privileged");
    pod("default", "one", r#""image":"x:1","ports":[{"containerPort":80,"hostPort":80}]"#);
    pod("default", "two", r#""image":"x:2","envFrom":[{"secretRef":{"name":"a"}}]"#);
    lab.must(
        "cp2",
        "cd /etc/kubernetes; install -m 664 -o admin /dev/null pki/a.key; echo 'AllAlpha=true' >manifests/gates.txt",
    );
    let new = &(&failed(lab, "stig") | &failed(lab, "cis")) - &before;
    let wanted =
        ["5.1.1", "V-242383", "V-242395", "V-242400", "V-242414", "V-242415", "V-242442", "V-242451", "V-242467"];
    assert_eq!(new, wanted.map(str::to_owned).into(), "{}", shown());
    lab.must("cp2", "cd /etc/kubernetes; rm pki/a.key manifests/gates.txt");
    kubectl(lab, "delete clusterrolebinding/other pod/one pod/two");
}

/// The node of a renamed host keeps its name, and fails one item of the STIG until the remedy is followed.
pub fn renamed_host_is_reported(lab: &Lab) {
    println!("-- audit of a renamed host");
    for (name, fails) in [("renamed", true), ("W1", false)] {
        lab.must("w1", &format!("hostname {name} && systemctl restart kubelet"));
        kubectl(lab, "-n kube-node-lease delete lease w1");

        let lease = "kubectl --kubeconfig /etc/kubernetes/admin.conf -n kube-node-lease get lease w1";
        lab.until("cp1", "a heartbeat of w1", 90, lease);
        assert_eq!(failed(lab, "stig").contains("V-242404"), fails, "{name}");
    }
    lab.must("w1", "hostname w1");
}
