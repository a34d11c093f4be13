//! known_hosts files, compared with the real ssh.

use super::*;

fn ssh_connects(sshd: &Sshd, file: &std::path::Path) -> bool {
    let known = |name: &str, path: &std::path::Path| format!("{name}={}", path.display());
    let out = std::process::Command::new("ssh")
        .args(["-F", "/dev/null", "-o", "BatchMode=yes", "-o", "StrictHostKeyChecking=yes", "-o", "UpdateHostKeys=no"])
        .args(["-o", &known("UserKnownHostsFile", file), "-o", &known("GlobalKnownHostsFile", "/dev/null".as_ref())])
        .args(["-o", "IdentitiesOnly=yes", "-p", &sshd.port.to_string(), "-i"])
        .arg(sshd.file("good"))
        .args(["root@127.0.0.1", "true"])
        .stdin(std::process::Stdio::null())
        .output()
        .expect("ssh: install openssh-client");
    out.status.success()
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs root or packages: tests/run --cluster"]
async fn known_hosts_entries_have_the_same_effect_as_with_ssh() {
    let (sshd, other) = (Sshd::start(), Sshd::start());
    let hashed = {
        let path = sshd.file("to-hash");
        std::fs::write(&path, format!("[127.0.0.1]:{} {}\n", sshd.port, sshd.host_key)).unwrap();
        assert!(
            std::process::Command::new("ssh-keygen")
                .args(["-q", "-H", "-f"])
                .arg(&path)
                .output()
                .unwrap()
                .status
                .success()
        );
        std::fs::read_to_string(&path).unwrap().split(' ').next().unwrap().to_owned()
    };
    // N: the host with its port. K: its key. O: another key.
    let files: &[(&str, bool)] = &[
        ("N K", true),
        (" \t N  \t K  comment", true),
        ("N K\r\n", true),
        ("#N K", false),
        ("N O", false),
        ("N O\nN K", true),
        ("H K", true),
        ("H O", false),
        // The address without the port is used when the address with the port has no plain key.
        ("127.0.0.1 K", true),
        ("127.0.0.1 K\nN O", false),
        ("127.0.0.1 K\n@revoked N O", true),
        ("127.0.0.1 K\n@revoked N K", false),
        ("127.0.0.1 K\n@cert-authority N O", true),
        ("[127.0.0.1]:1 K", false),
        ("[127.0.0.?]:* K", true),
        // Without the port it matches.
        ("*,!N K", true),
        ("*,!N,!127.* K", false),
        ("N,!N K", false),
        ("127.0.0.1,!127.0.0.1 K", false),
        ("!10.*,* K", true),
        ("N K\n @revoked * K", false),
        ("N K\n\t@revoked\tN K", false),
        ("N K\n@revoked H K", false),
        ("N K\n@revoked * O", true),
        ("N K\n@revoked elsewhere K", true),
        ("N K\n@revoked N,!N K", true),
        ("@revoked N K", false),
        ("@cert-authority N K", false),
        ("@cert-authority * K\nN K", true),
        ("@unknown N K", false),
        ("N ssh-ed25519 AAAA\nN K", true),
        ("N ssh-ed25519\n@revoked\nN\n|1|x|y K\nN K", true),
        ("N ssh-rsa KBLOB", false),
    ];
    let blob = sshd.host_key.split(' ').nth(1).unwrap();
    for (index, (text, expected)) in files.iter().enumerate() {
        let name = format!("[127.0.0.1]:{}", sshd.port);
        let text = text
            .replace("KBLOB", blob)
            .replace(" K", &format!(" {}", sshd.host_key))
            .replace("\tK", &format!("\t{}", sshd.host_key));
        let text = text.replace(" O", &format!(" {}", other.host_key));
        let text: String = text
            .split_inclusive(['\n', ' ', '\t', ',', '!'])
            .map(|w| match (w.strip_prefix('N'), w.strip_prefix('H')) {
                (Some(rest), _) if rest.len() < 2 => format!("{name}{rest}"),
                (_, Some(rest)) if rest.len() < 2 => format!("{hashed}{rest}"),
                _ => w.to_owned(),
            })
            .collect();
        let path = sshd.file(&format!("known-{index}"));
        // The file begins with a line in Latin-1.
        std::fs::write(&path, [b"# caf\xe9\nh\xf6st ssh-ed25519 AAAA\n", text.as_bytes(), b"\n"].concat()).unwrap();
        let mut unpinned = node(&sshd);
        unpinned.ssh.host_key = None;
        let ours = connect_with(&unpinned, path.clone()).await;
        let shown = ours.as_ref().err().map(Error::report).unwrap_or_default();
        assert_eq!(ours.is_ok(), *expected, "provision and {text}: {shown}");
        // ssh ignores a marker with a tab after it. provision does not, so that a revoked key stays revoked.
        if !text.contains("@revoked\t") {
            assert_eq!(ssh_connects(&sshd, &path), *expected, "ssh and {text}");
        }
        if text.contains("@revoked * ssh") && !expected {
            assert!(shown.contains("is revoked in"), "{shown}");
        }
    }
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs root or packages: tests/run --cluster"]
async fn unreadable_known_hosts_file_is_reported() {
    let sshd = Sshd::start();
    let mut unpinned = node(&sshd);
    unpinned.ssh.host_key = None;
    let error = refused(&unpinned, sshd.dir.path().to_owned()).await;
    assert!(error.to_string().contains("failed to read the known host keys in"), "{error}");
}
