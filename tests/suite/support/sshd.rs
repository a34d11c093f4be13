//! A real sshd on loopback, in its own directory. It is stopped when this is dropped.

use std::net::{TcpListener, TcpStream};
use std::os::unix::fs::PermissionsExt as _;
use std::path::PathBuf;
use std::process::{Child, Command, Stdio};
use std::time::{Duration, Instant};

pub struct Sshd {
    child: Child,
    pub dir: tempfile::TempDir,
    pub port: u16,
    /// The host key, as in a .pub file, without comment.
    pub host_key: String,
}

fn keygen(path: &std::path::Path, passphrase: &str) {
    let status = Command::new("ssh-keygen")
        .args(["-q", "-t", "ed25519", "-C", "", "-N", passphrase, "-f"])
        .arg(path)
        .status()
        .expect("ssh-keygen: install openssh-client");
    assert!(status.success());
}

impl Sshd {
    /// Starts sshd. Its directory contains the keys `good`, `secret` (passphrase "open sesame") and `stranger`. sshd
    /// accepts the first two.
    pub fn start() -> Self {
        Self::start_with("PasswordAuthentication no\nUsePAM no\n")
    }

    /// The same with these settings. sshd writes its log to the file `log`.
    pub fn start_with(settings: &str) -> Self {
        Self::start_after(settings, "")
    }

    /// The same on a machine with other file systems: sshd and its commands see the mounts that `mounts` makes, and no
    /// other process does. `$1` is the directory of this sshd. /run is empty, as after a boot.
    pub fn start_on(mounts: &str) -> Self {
        let run = "mount -t tmpfs tmpfs /run && mkdir /run/sshd";
        Self::start_after("PasswordAuthentication no\nUsePAM no\n", &format!("{run} && {mounts}"))
    }

    fn start_after(settings: &str, mounts: &str) -> Self {
        let sshd = "/usr/sbin/sshd";
        assert!(std::path::Path::new(sshd).exists(), "there is no {sshd}: install openssh-server");
        let dir = tempfile::tempdir().unwrap();
        let path = |name: &str| dir.path().join(name);
        keygen(&path("host"), "");
        keygen(&path("good"), "");
        keygen(&path("secret"), "open sesame");
        keygen(&path("stranger"), "");
        let public = |name: &str| std::fs::read_to_string(path(name).with_extension("pub")).unwrap();
        std::fs::write(path("authorized"), public("good") + &public("secret")).unwrap();
        // sshd reads the file as the user who logs in.
        std::fs::set_permissions(dir.path(), std::fs::Permissions::from_mode(0o711)).unwrap();
        let port = TcpListener::bind("127.0.0.1:0").unwrap().local_addr().unwrap().port();
        let d = dir.path().display();
        // With the real HOME, bash would run the user's .bashrc before each command, which can take any time.
        let config = format!(
            "{settings}ListenAddress 127.0.0.1\nPort {port}\nHostKey {d}/host\nAuthorizedKeysFile {d}/authorized\nPidFile {d}/pid\n\
             StrictModes no\nPermitRootLogin yes\nAllowTcpForwarding yes\nSetEnv HOME={d}\n"
        );
        std::fs::write(path("config"), config).unwrap();
        std::fs::create_dir_all("/run/sshd").unwrap();
        let log = Stdio::from(std::fs::File::create(path("log")).unwrap());
        let mut command = Command::new(sshd);
        command.args(["-D", "-e", "-f"]).arg(path("config"));
        if !mounts.is_empty() {
            let start = format!("{mounts} && exec {sshd} -D -e -f \"$1/config\"");
            command = Command::new("unshare");
            command.args(["--mount", "sh", "-c", &start, "sh"]).arg(dir.path());
        }
        let child = command.stderr(log).spawn().unwrap();
        let until = Instant::now() + Duration::from_secs(10);
        while TcpStream::connect(("127.0.0.1", port)).is_err() {
            assert!(Instant::now() < until, "sshd does not listen: {}", std::fs::read_to_string(path("log")).unwrap());
            std::thread::sleep(Duration::from_millis(50));
        }
        let host_key = public("host").trim().to_owned();
        Self { child, dir, port, host_key }
    }

    pub fn file(&self, name: &str) -> PathBuf {
        self.dir.path().join(name)
    }
}

impl Drop for Sshd {
    fn drop(&mut self) {
        let _ = self.child.kill();
        let _ = self.child.wait();
    }
}
