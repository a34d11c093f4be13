//! TLS servers of the real openssl, and curl for comparison.

use std::net::TcpListener;
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};
use std::time::{Duration, Instant};

fn openssl(args: &[&str]) {
    let out = Command::new("openssl").args(args).output().unwrap();
    assert!(out.status.success(), "{args:?}: {}", String::from_utf8_lossy(&out.stderr));
}

/// How a server's certificate is created.
pub struct Signed {
    subject: &'static str,
    /// Extensions, one on each line.
    extensions: &'static str,
    by_ca: bool,
    expired: bool,
}

impl Signed {
    /// A self-signed certificate of `openssl req -x509` with these extensions.
    pub fn itself(subject: &'static str, extensions: &'static str) -> Self {
        Self { subject, extensions, by_ca: false, expired: false }
    }

    /// A certificate that a new CA signs.
    pub fn by_ca(extensions: &'static str) -> Self {
        Self { subject: "/CN=server", extensions, by_ca: true, expired: false }
    }

    pub fn expired(mut self) -> Self {
        self.expired = true;
        self
    }

    /// Writes `ca.crt`, `server.crt` and `server.key`.
    pub fn write(&self, dir: &Path) {
        let at = |name: &str| dir.join(name).to_str().unwrap().to_owned();
        let key = ["-newkey", "ec", "-pkeyopt", "ec_paramgen_curve:prime256v1", "-nodes"];
        if self.by_ca {
            let (ca, ca_key) = (at("ca.crt"), at("ca.key"));
            let args = ["req", "-x509", "-days", "2", "-subj", "/CN=test CA", "-out", &ca, "-keyout", &ca_key];
            openssl(&[&args[..], &key].concat());
            let (request, server_key, extensions) = (at("server.csr"), at("server.key"), at("extensions"));
            std::fs::write(&extensions, self.extensions).unwrap();
            openssl(&[&["req", "-subj", self.subject, "-out", &request, "-keyout", &server_key][..], &key].concat());
            let args = ["x509", "-req", "-days", "2", "-in", &request, "-CA", &ca, "-CAkey", &ca_key];
            openssl(&[&args[..], &["-CAcreateserial", "-out", &at("server.crt"), "-extfile", &extensions]].concat());
            return;
        }
        let (server, server_key) = (at("server.crt"), at("server.key"));
        let mut args = vec!["req", "-x509", "-days", "2", "-subj", self.subject, "-out", &server];
        args.extend(["-keyout", &server_key]);
        args.extend(key);
        for extension in self.extensions.lines() {
            args.extend(["-addext", extension]);
        }
        openssl(&args);
        if self.expired {
            // `openssl req` cannot create an expired certificate, so the same one is signed again.
            let request = at("server.csr");
            openssl(&[
                "x509",
                "-x509toreq",
                "-in",
                &server,
                "-signkey",
                &server_key,
                "-out",
                &request,
                "-copy_extensions",
                "copyall",
            ]);
            let args = ["x509", "-req", "-days", "-1", "-in", &request, "-signkey", &server_key, "-out", &server];
            openssl(&[&args[..], &["-copy_extensions", "copyall"]].concat());
        }
        std::fs::copy(&server, at("ca.crt")).unwrap();
    }
}

/// `openssl s_server`, which serves `remote.yaml`.
pub struct TlsServer {
    child: Child,
    pub address: String,
    /// The certificate that a client has to trust.
    pub ca: PathBuf,
}

impl TlsServer {
    pub fn start(dir: &Path, signed: &Signed) -> Self {
        Self::start_with(dir, signed, &[])
    }

    /// A server with more arguments.
    pub fn start_with(dir: &Path, signed: &Signed, more: &[&str]) -> Self {
        let dir = tempfile::tempdir_in(dir).unwrap().keep();
        signed.write(&dir);
        std::fs::write(dir.join("remote.yaml"), ANSWER).unwrap();
        let port = TcpListener::bind("127.0.0.1:0").unwrap().local_addr().unwrap().port();
        let address = format!("127.0.0.1:{port}");
        let child = Command::new("openssl")
            .args(["s_server", "-quiet", "-HTTP", "-accept", &address, "-cert", "server.crt", "-key", "server.key"])
            .args(more)
            .current_dir(&dir)
            .stdin(Stdio::null())
            .stdout(Stdio::null())
            .stderr(Stdio::null())
            .spawn()
            .unwrap();
        let until = Instant::now() + Duration::from_secs(20);
        while std::net::TcpStream::connect(&address).is_err() {
            assert!(Instant::now() < until, "openssl s_server does not answer");
            std::thread::sleep(Duration::from_millis(50));
        }
        Self { child, address, ca: dir.join("ca.crt") }
    }

    /// Whether curl accepts the server with these certificates.
    pub fn curl(&self, ca: &str) -> bool {
        let url = format!("https://{}/remote.yaml", self.address);
        let args = ["--silent", "--noproxy", "*", "--cacert", ca, &url];
        let out = Command::new("curl").args(args).output().unwrap();
        out.status.success() && out.stdout.ends_with(b"kind: ConfigMap\n")
    }
}

/// With `-HTTP`, s_server sends a file as the complete answer, including the headers.
const ANSWER: &str = "HTTP/1.1 200 OK\r\nContent-Length: 51\r\nConnection: close\r\n\r\napiVersion: v1\nmetadata: {name: a}\nkind: ConfigMap\n";

impl Drop for TlsServer {
    fn drop(&mut self) {
        let _ = self.child.kill();
        let _ = self.child.wait();
    }
}
