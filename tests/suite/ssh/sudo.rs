//! Passwords for the real sudo, over the real sshd.

use std::os::unix::fs::PermissionsExt as _;
use std::sync::atomic::{AtomicUsize, Ordering};

use super::*;

/// A user of this machine who may use sudo, removed when this is dropped. sudo writes a log file for the user.
pub struct Admin {
    pub name: String,
    pub sshd: Sshd,
}

pub const PASSWORD: &str = "right horse";

impl Admin {
    /// `rules` are lines of sudoers, in which USER is replaced by the name.
    fn new(rules: &str) -> Self {
        Self::with(rules, Sshd::start())
    }

    /// The same with this sshd.
    pub fn with(rules: &str, sshd: Sshd) -> Self {
        static COUNT: AtomicUsize = AtomicUsize::new(0);
        let name = format!("prov{}-{}", std::process::id(), COUNT.fetch_add(1, Ordering::Relaxed));
        run("useradd", &["-M", "-d", "/", "-s", "/bin/sh", &name], "");
        let admin = Self { name, sshd };
        admin.set_password(PASSWORD);
        let log = admin.log_file();
        let rules = format!("Defaults:USER logfile={}, !syslog\n{rules}\n", log.display()).replace("USER", &admin.name);
        std::fs::write(admin.sudoers(), rules).unwrap();
        std::fs::set_permissions(admin.sudoers(), std::fs::Permissions::from_mode(0o440)).unwrap();
        run("visudo", &["-c", "-q", "-f", admin.sudoers().to_str().unwrap()], "");
        admin
    }

    fn sudoers(&self) -> PathBuf {
        PathBuf::from("/etc/sudoers.d").join(&self.name)
    }

    fn log_file(&self) -> PathBuf {
        self.sshd.file("sudo.log")
    }

    fn set_password(&self, password: &str) {
        run("chpasswd", &[], &format!("{}:{password}\n", self.name));
    }

    /// How many wrong passwords sudo has counted.
    fn wrong_passwords(&self) -> usize {
        let log = std::fs::read_to_string(self.log_file()).unwrap_or_default().replace("\n    ", " ");
        log.lines()
            .filter_map(|l| l.split_once(&format!(" : {} : ", self.name))?.1.split_once(" incorrect password attempt"))
            .filter_map(|(count, _)| count.parse::<usize>().ok())
            .sum()
    }

    pub fn node(&self, name: &str, sudo: Sudo) -> Node {
        let mut node = node(&self.sshd);
        node.name = name.into();
        node.ssh.user = self.name.clone();
        node.ssh.sudo = sudo;
        node
    }

    /// A node with this password for sudo.
    pub fn with_password(&self, name: &str, password: &str) -> Node {
        let file = self.sshd.file("password");
        std::fs::write(&file, format!("{password}\n")).unwrap();
        self.node(name, Sudo { method: SudoMethod::File, env: None, file: Some(file) })
    }
}

impl Drop for Admin {
    fn drop(&mut self) {
        let _ = std::fs::remove_file(self.sudoers());
        let _ = std::process::Command::new("userdel").args(["-f", &self.name]).output();
    }
}

pub fn run(program: &str, args: &[&str], input: &str) {
    use std::io::Write as _;
    let mut child = std::process::Command::new(program)
        .args(args)
        .stdin(std::process::Stdio::piped())
        .spawn()
        .unwrap_or_else(|e| panic!("{program}: {e}"));
    child.stdin.take().unwrap().write_all(input.as_bytes()).unwrap();
    assert!(child.wait().unwrap().success(), "{program} {args:?}");
}

pub async fn error_of(node: &Node) -> String {
    refused(node, "/nonexistent".into()).await.report()
}

/// Runs commands as root, with and without input.
pub async fn assert_runs_as_root(what: &str, node: &Node) {
    let host = connect(node).await.unwrap_or_else(|e| panic!("{what}: {}", e.report()));
    let sh = |text: &str| Command::new(["sh", "-c", text, "sh", "a b"]);
    let out = host.run(&sh("id -u; echo \"$1\"; echo err >&2; exit 3")).await.unwrap();
    assert_eq!(
        (out.exit.clone(), out.text().as_str(), &out.stderr[..]),
        (ExitState::Code(3), "0\na b\n", &b"err\n"[..]),
        "{what}"
    );
    let out = host.run(&sh("cat; echo end").timeout(patience(20))).await.unwrap();
    assert_eq!((out.text().as_str(), &out.stderr[..]), ("end\n", &b""[..]), "{what}");
    let lines = format!("first\n{PASSWORD}\nprovision: stdin follows\n\0\n last");
    let out = host.run(&sh("cat").stdin(lines.clone())).await.unwrap();
    assert_eq!((&out.stdout[..], &out.stderr[..]), (lines.as_bytes(), &b""[..]), "{what}");
    let out = host.run(&sh("wc -c").stdin(vec![b'x'; 3_000_000])).await.unwrap();
    assert_eq!(out.text(), "3000000\n", "{what}");
    // Output of a command that looks like a message of sudo has no effect.
    for text in [
        "Sorry, user x is not allowed to execute 'y' as root on z.",
        "sudo: a password is required",
        "sudo: 1 incorrect password attempt",
    ] {
        let out = host.run(&Command::new(["sh", "-c", "echo \"$1\" >&2; exit 1", "sh", text])).await.unwrap();
        assert_eq!(
            (out.exit, String::from_utf8(out.stderr).unwrap()),
            (ExitState::Code(1), format!("{text}\n")),
            "{what}"
        );
    }
    let out = host.run(&sh("cat /proc/[0-9]*/cmdline | tr '\\0' ' '").timeout(patience(20))).await.unwrap();
    assert!(!out.text().contains(PASSWORD), "{what}: the password is in a command line");
    assert_eq!(host.probe(&[Query::Swap.probe(&[])]).await.unwrap().len(), 1, "{what}");
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs root or packages: tests/run --cluster"]
async fn commands_run_as_root_with_each_setting_of_sudo() {
    for (what, rules) in [
        ("ordinary", "USER ALL=(ALL) ALL"),
        ("asks each time", "Defaults:USER timestamp_timeout=0\nUSER ALL=(ALL) ALL"),
        ("asks for some commands", "USER ALL=(ALL) ALL, NOPASSWD: /usr/bin/true, /bin/sh"),
        ("asks for none", "USER ALL=(ALL) NOPASSWD: ALL"),
        ("keeps its prompt", "Defaults:USER !passprompt_override, passprompt=\"Give it: \"\nUSER ALL=(ALL) ALL"),
        ("talks", "Defaults:USER lecture=always, insults\nUSER ALL=(ALL) ALL"),
    ] {
        let admin = Admin::new(rules);
        assert_runs_as_root(what, &admin.with_password("here", PASSWORD)).await;
        assert_eq!(admin.wrong_passwords(), 0, "{what}");
    }
    let admin = Admin::new("USER ALL=(ALL) NOPASSWD: ALL");
    assert_runs_as_root(
        "without a password",
        &admin.node("here", Sudo { method: SudoMethod::Passwordless, env: None, file: None }),
    )
    .await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs root or packages: tests/run --cluster"]
async fn wrong_sudo_password_is_sent_once_and_to_one_host_only() {
    let settings = [
        "",
        "Defaults:USER timestamp_timeout=0, passwd_tries=5",
        "Defaults:USER badpass_message=\"No.\"",
        "Defaults:USER insults, !passprompt_override, passprompt=\"Give it: \"",
    ];
    let checks = settings.map(|setting| async move {
        let admin = Admin::new(&format!("{setting}\nUSER ALL=(ALL) ALL"));
        let connector = SshConnector::new(SshOptions { known_hosts: "/nonexistent".into(), ..SshOptions::default() });
        let connect = |n: usize| {
            let (connector, node) = (Arc::clone(&connector), admin.with_password(&format!("w{n}"), "wrong horse"));
            async move { connector.connect(&node).await.map(drop).expect_err("it connected").report() }
        };
        let mut errors = futures::future::join_all((0..6).map(connect)).await;
        errors.push(connect(0).await);
        let refused = errors.iter().filter(|e| e.contains("sudo did not accept the password")).count();
        let spared = errors.iter().filter(|e| e.contains("so provision does not send it again")).count();
        assert_eq!((refused, spared), (1, 6), "{setting}: {errors:?}");
        assert!(errors.iter().all(|e| e.contains("Hint: ") && !e.contains("wrong horse")), "{errors:?}");
        assert_eq!(admin.wrong_passwords(), 1, "{setting}");
    });
    futures::future::join_all(checks).await;
}

/// The password changes while provision runs. sudo must not read the input of a command as another try.
#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs root or packages: tests/run --cluster"]
async fn input_of_a_command_is_not_read_as_a_sudo_password() {
    for setting in ["", "Defaults:USER badpass_message=\"No.\", !passprompt_override, passprompt=\"Give it: \""] {
        let admin = Admin::new(&format!("{setting}\nUSER ALL=(ALL) ALL"));
        let options =
            SshOptions { known_hosts: "/nonexistent".into(), login_timeout: patience(8), ..SshOptions::default() };
        let host = SshConnector::new(options).connect(&admin.with_password("w1", PASSWORD)).await.unwrap();
        admin.set_password("new horse");
        let command = Command::new(["cat"]).stdin("one\nnew horse\nthree\nnew horse\n");
        let error = host.run(&command).await.unwrap_err().report();
        assert!(error.contains("w1: sudo did not accept the password"), "{error}");
        for _ in 0..3 {
            let error = host.run(&command).await.unwrap_err().report();
            assert!(error.contains("so provision does not send it again"), "{error}");
        }
        assert_eq!(admin.wrong_passwords(), 1, "{setting}");
    }
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs root or packages: tests/run --cluster"]
async fn each_refusal_of_sudo_is_reported_with_its_cause() {
    let passwordless = || Sudo { method: SudoMethod::Passwordless, env: None, file: None };
    let admin = Admin::new("Defaults:USER requiretty\nUSER ALL=(ALL) NOPASSWD: ALL");
    let error = error_of(&admin.with_password("w1", PASSWORD)).await;
    assert!(error.contains(&format!("`Defaults:{} !requiretty`", admin.name)), "{error}");
    let host = connect(&admin.node("w1", passwordless())).await.unwrap();
    let error = host.run(&Command::new(["true"])).await.unwrap_err().report();
    assert!(error.contains("w1: sudo requires a terminal") && error.contains("!requiretty`"), "{error}");

    let admin = Admin::new("USER ALL=(ALL) /usr/bin/true");
    let error = error_of(&admin.with_password("w1", PASSWORD)).await;
    assert!(error.contains("may not run provision's commands with sudo"), "{error}");

    let admin = Admin::new("");
    let error = error_of(&admin.with_password("w1", PASSWORD)).await;
    assert!(error.contains("may not run provision's commands with sudo"), "{error}");
    let host = connect(&admin.node("w1", passwordless())).await.unwrap();
    let error = host.run(&Command::new(["true"])).await.unwrap_err().report();
    assert!(error.contains("sudo asks for a password, but the inventory says"), "{error}");
}
