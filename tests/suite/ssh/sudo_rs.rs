//! The real sudo-rs, over the real sshd.

use super::sudo::{Admin, PASSWORD, assert_runs_as_root, error_of};
use super::*;

/// A user on a host whose sudo is sudo-rs with these rules. Each wrong password adds a line to the file `failures`.
fn admin(rules: &str) -> Admin {
    let sshd = Sshd::start_on(&format!(
        "mount -t tmpfs -o mode=755 tmpfs /usr/local/bin && install -m 4755 {}/usr/bin/sudo-rs /usr/local/bin/sudo && \
         install -m 440 /dev/null $1/sudoers && mount --bind $1/sudoers /etc/sudoers && \
         printf '%s\\n' 'auth sufficient pam_unix.so nodelay' \"auth optional pam_exec.so quiet seteuid log=$1/failures /bin/echo failed\" \
         'auth required pam_deny.so' 'account required pam_permit.so' 'session required pam_permit.so' >$1/pam && \
         mount --bind $1/pam /etc/pam.d/sudo",
        crate::support::trixie::programs().display()
    ));
    let admin = Admin::with("", sshd);
    std::fs::write(admin.sshd.file("sudoers"), format!("{rules}\n").replace("USER", &admin.name)).unwrap();
    admin
}

fn passwordless(admin: &Admin) -> Node {
    admin.node("w1", Sudo { method: SudoMethod::Passwordless, env: None, file: None })
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs root or packages: tests/run --cluster"]
async fn commands_run_as_root_with_sudo_rs() {
    let asks = admin("USER ALL=(ALL) ALL");
    assert_runs_as_root("with a password", &asks.with_password("w1", PASSWORD)).await;
    let asks_not = admin("USER ALL=(ALL) NOPASSWD: ALL");
    assert_runs_as_root("with a needless password", &asks_not.with_password("w1", PASSWORD)).await;
    assert_runs_as_root("without a password", &passwordless(&asks_not)).await;
}

/// sudo-rs reads the end of its input as further, empty passwords. Three failures lock an account with pam_faillock.
#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs root or packages: tests/run --cluster"]
async fn wrong_password_counts_once_for_sudo_rs() {
    let admin = admin("USER ALL=(ALL) ALL");
    let error = error_of(&admin.with_password("w1", "wrong horse")).await;
    assert!(error.contains("w1: sudo did not accept the password") && error.contains("[sudo: "), "{error}");
    assert_eq!(std::fs::read_to_string(admin.sshd.file("failures")).unwrap().matches("failed").count(), 1);
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs root or packages: tests/run --cluster"]
async fn each_refusal_of_sudo_rs_is_reported_with_its_cause() {
    const NOT_ALLOWED: &str = "may not run provision's commands with sudo";
    for (rules, cause) in [
        ("USER ALL=(ALL) ALL", "sudo asks for a password, but the inventory says"),
        ("USER ALL=(ALL) NOPASSWD: /usr/bin/true", NOT_ALLOWED),
        ("", NOT_ALLOWED),
    ] {
        let admin = admin(rules);
        let host = connect(&passwordless(&admin)).await.unwrap();
        let error = host.run(&Command::new(["true"])).await.unwrap_err().report();
        assert!(error.contains(cause), "{rules}: {error}");
        if cause == NOT_ALLOWED {
            let error = error_of(&admin.with_password("w1", PASSWORD)).await;
            assert!(error.contains(cause), "{rules}: {error}");
        }
    }
}
