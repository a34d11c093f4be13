//! A component with real Traefik: its definitions, fields that others have changed, a Secret from a file, and its checks.

use super::harness::{Lab, stderr, stdout};
use super::network::{changed, must, table};

const DEFINITION: &str = "crd issuers.gateway.example";

fn set(lab: &Lab, file: &str, more: &str) -> String {
    changed(lab, file, |all| {
        let mut more = table(more);
        more["ingress"].as_table_mut().unwrap().insert("name".into(), "gateway".into());
        all["platform"]["ingress"] = more.remove("ingress").unwrap();
        all.extend(more);
    })
}

pub(super) fn is_upgraded_and_checked(lab: &Lab) {
    println!("-- definitions, other managers and a Secret from a file");
    let older = r#"[{"op":"replace","path":"/spec/versions/0/schema/openAPIV3Schema/description","value":"older"}]"#;
    must(lab, &format!("patch {DEFINITION} --type=json -p '{older}'"));
    must(lab, r#"-n gateway patch deployment gateway -p '{"spec":{"minReadySeconds":2}}'"#);
    std::fs::write(lab.file("ca.txt"), "canary-of-a-key").unwrap();
    set(lab, "inventory.toml", "ingress = { level = \"WARN\", ca_file = \"ca.txt\" }");
    let generated = || must(lab, "-n gateway get secret generated -o jsonpath={.data.key}");
    let (before, out) = (generated(), lab.apply());
    let said = stdout(&out) + &stderr(&out);
    assert!(out.status.success() && !said.contains("canary"), "{said}");
    let lines: Vec<&str> =
        said.lines().map(str::trim).filter(|l| l.starts_with("changes ") || l.starts_with("creates ")).collect();
    assert_eq!(
        lines,
        ["changes Deployment gateway: spec.template.spec.containers[0].args[0]", "creates Secret gateway/ca"],
        "{said}"
    );
    assert_eq!(before, generated());
    assert_eq!(must(lab, &format!("get {DEFINITION} -o jsonpath={{..description}}")).trim(), "current");
    assert_eq!(
        must(lab, "-n gateway get secret ca -o 'go-template={{.data.key | base64decode}}'").trim(),
        "canary-of-a-key"
    );

    println!("-- a check that fails");
    let wrong = set(lab, "wrong.toml", "ingress.class = \"other\"\nverify.timeout_s = 15");
    let out = lab.provision(&["verify", "gateway", "-i", &wrong]);
    let said = stdout(&out);
    assert!(
        out.status.code() == Some(1) && said.contains("FAILED gateway: an Ingress serves TLS"),
        "{said}{}",
        stderr(&out)
    );
    assert_eq!(lab.plan().1.iter().map(|step| &step["id"]).collect::<Vec<_>>(), ["verify/cp1/check-gateway"]);
    assert!(lab.done(&["verify", "gateway", "-i", &lab.inventory()]).contains("passed gateway"));
    lab.settled();
}
