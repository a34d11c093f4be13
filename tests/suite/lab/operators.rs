//! Two operators on two machines.

use std::process::Command;

use super::harness::{Lab, stderr, stdout, wait_for};

pub fn signal(name: &str, pid: u32) {
    let sent = Command::new("kill").args(["-s", name, &pid.to_string()]).status().unwrap();
    assert!(sent.success(), "{name}");
}

/// An operator is suspended in the middle of a change. Another one is refused, ends the lock, and makes the change. The
/// first one then changes nothing more.
pub fn exclude_each_other(lab: &Lab, inventory: &str, bundle: &str) {
    println!("-- two operators");
    let text = std::fs::read_to_string(inventory).unwrap();
    let changed = lab.file("pods.toml");
    std::fs::write(&changed, text.replacen("[kubelet.config]\n", "[kubelet.config]\nmaxPods = 98\n", 1)).unwrap();
    let both = ["-i", &changed, "-b", bundle];
    let apply = [&["apply", "-y"][..], &both].concat();
    let state = lab.file("second-operator");
    let second = |args: &[&str]| lab.provision_env(args, &[("PROVISION_STATE", &state)]);
    let (code, said) = lab.disturbed(&both, "settings-control-plane/cp1/kubelet", 0, |child| {
        signal("STOP", child.id());
        let out = second(&apply);
        assert_eq!(out.status.code(), Some(5), "{}{}", stdout(&out), stderr(&out));
        assert!(stderr(&out).contains("is locked by `provision apply` of "), "{}", stderr(&out));
        println!("   {}", stderr(&out).lines().next().unwrap_or_default());
        let out = second(&["lock", "break", "--confirm", "plain", "-i", &changed]);
        assert!(out.status.success(), "{}", stderr(&out));
        // The last command of the first operator may still run on cp1.
        wait_for("the change of the second operator", 120, || {
            let out = second(&apply);
            if out.status.success() { Ok(()) } else { Err(format!("{}{}", stdout(&out), stderr(&out))) }
        });
        signal("CONT", child.id());
    });
    assert_eq!(code, 5, "{said}");
    assert!(said.contains("another operation took over the lock of the cluster"), "{said}");
    let out = lab.provision(&[&["plan", "--detailed-exitcode"][..], &both].concat());
    assert_eq!(out.status.code(), Some(0), "{}{}", stdout(&out), stderr(&out));
    change_is_signed(lab, &text, bundle);
}

/// The first operator restores the settings of the inventory `text`, which now requires signed journals.
fn change_is_signed(lab: &Lab, text: &str, bundle: &str) {
    println!("-- signed journal");
    let password = "password of the operator";
    let (public, key, _) = provision::bundle::keygen(lab.file("operator").as_ref(), &password.into()).unwrap();
    let signed = lab.file("signed.toml");
    std::fs::write(&signed, format!("{text}\n[[trust.operators]]\nname = \"on-call\"\nkey = \"{public}\"\n")).unwrap();
    let apply = ["apply", "-y", "-i", &signed, "-b", bundle];
    let out = lab.provision(&apply);
    assert!(out.status.code() == Some(5) && stderr(&out).contains("must be signed"), "{}", stderr(&out));
    let env = [("PROVISION_OPERATOR_KEY", key.to_str().unwrap()), ("PROVISION_OPERATOR_PASSWORD", password)];
    let out = lab.provision_env(&apply, &env);
    assert!(out.status.success(), "{}", stderr(&out));
    let verify = ["journal", "verify", "-i", &signed, "--allow-unsigned"];
    let report = lab.done(&verify);
    assert!(report.contains("signed by on-call, the last hash is that on cp1"), "{report}");
    assert!(report.contains("no valid journal of it"), "the change of the second operator is missing: {report}");

    let journal = lab.journals().pop().unwrap();
    let whole = std::fs::read_to_string(&journal).unwrap();
    assert!(!whole.contains(password));
    std::fs::write(&journal, whole.split_inclusive('\n').take(3).collect::<String>()).unwrap();
    let out = lab.provision(&verify);
    assert!(out.status.code() == Some(3) && stderr(&out).contains("differs from that on cp1"), "{}", stderr(&out));
    std::fs::write(&journal, whole).unwrap();
}
