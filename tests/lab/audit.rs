//! The audit of a cluster with the hardened profile.

use super::harness::{Lab, stderr, stdout};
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
