//! `provision relay`, as it runs on hosts.

use std::io::{BufRead as _, BufReader, Read as _, Write as _};
use std::net::{SocketAddr, TcpStream};
use std::path::PathBuf;
use std::process::{Child, Command, Stdio};

use provision::core::Digest;
use provision::registry::{Fetch, Relay, Server};

use super::running::free_port;

const BLOB: &[u8] = b"the content of a blob";

struct Host {
    dir: tempfile::TempDir,
    relay: Relay,
    process: Child,
}

fn start(verb: &str, order: &impl serde::Serialize) -> Child {
    let mut command = Command::new(env!("CARGO_BIN_EXE_provision"));
    command.args(["relay", verb]).stdin(Stdio::piped()).stdout(Stdio::piped()).stderr(Stdio::piped());
    let mut child = command.spawn().unwrap();
    serde_json::to_writer(child.stdin.take().unwrap(), order).unwrap();
    child
}

fn lease(token: u32, seconds: i64) -> String {
    format!("{token}\nid\n{}\n{{}}\n", chrono::Utc::now().timestamp() + seconds)
}

impl Host {
    fn serving(content: &[u8]) -> Self {
        let dir = tempfile::tempdir().unwrap();
        std::fs::write(dir.path().join(Digest::of(BLOB).hex()), content).unwrap();
        std::fs::write(dir.path().join("lease"), lease(7, 600)).unwrap();
        let listen = SocketAddr::from(([127, 0, 0, 1], free_port()));
        let relay = Relay::new(listen, dir.path().into(), dir.path().join("lease"), Digest::of(b"program")).unwrap();
        let (mut process, mut line) = (start("serve", &relay), String::new());
        BufReader::new(process.stdout.as_mut().unwrap()).read_line(&mut line).unwrap();
        assert_eq!(line, format!("serving https://{listen}\n"));
        Self { dir, relay, process }
    }

    /// The files of an empty store after a fetch, or the error.
    fn fetch(&self, certificate: &str, ticket: String) -> Result<Vec<PathBuf>, String> {
        let (store, digest) = (tempfile::tempdir().unwrap(), Digest::of(BLOB));
        let url = format!("https://{}{}", self.relay.listen, Relay::path(&digest));
        let server = Server::Relay { certificate: certificate.into(), ticket };
        let order = Fetch { url, digest, size: BLOB.len() as u64, store: store.path().into(), server };
        let output = start("fetch", &order).wait_with_output().unwrap();
        let files: Vec<PathBuf> = std::fs::read_dir(store.path()).unwrap().map(|file| file.unwrap().path()).collect();
        assert!(files.iter().all(|file| std::fs::read(file).unwrap() == BLOB));
        assert_eq!(output.status.success(), !files.is_empty());
        if files.is_empty() { Err(String::from_utf8(output.stderr).unwrap()) } else { Ok(files) }
    }

    fn fetch_as_member(&self) -> Result<Vec<PathBuf>, String> {
        self.fetch(&self.relay.certificate, self.relay.ticket(&Digest::of(BLOB)))
    }

    /// The status of a request without TLS.
    fn plain(&self, digest: &Digest, ticket: &str) -> String {
        let (mut stream, mut head) = (TcpStream::connect(self.relay.listen).unwrap(), [0; 12]);
        write!(stream, "GET {} HTTP/1.0\r\nAuthorization: {ticket}\r\n\r\n", Relay::path(digest)).unwrap();
        stream.read_exact(&mut head).unwrap();
        String::from_utf8_lossy(&head[9..]).into_owned()
    }
}

impl Drop for Host {
    fn drop(&mut self) {
        let _ = self.process.kill();
        let _ = self.process.wait();
    }
}

#[test]
fn only_the_ticket_of_a_blob_at_this_relay_fetches_it() {
    let (host, other) = (Host::serving(BLOB), Host::serving(BLOB));
    let (blob, program) = (Digest::of(BLOB), Digest::of(b"program"));
    assert!(host.fetch_as_member().unwrap()[0].ends_with(blob.hex()));
    for ticket in [String::new(), host.relay.ticket(&program), other.relay.ticket(&blob)] {
        assert!(host.fetch(&host.relay.certificate, ticket).unwrap_err().contains("403"));
    }
    assert!(host.fetch(&other.relay.certificate, host.relay.ticket(&blob)).is_err());
    assert_eq!(host.plain(&blob, &host.relay.ticket(&blob)), "403");
    assert_eq!(host.plain(&program, &host.relay.ticket(&blob)), "403");
    assert_eq!(host.plain(&program, &host.relay.ticket(&program)), "200");
}

#[test]
fn relay_that_sends_other_content_changes_no_store() {
    for (content, said) in
        [(&b"the content of a glob"[..], "other content"), (b"the", "other content"), (&[0; 99], "more than")]
    {
        assert!(Host::serving(content).fetch_as_member().unwrap_err().contains(said));
    }
}

#[test]
fn relay_ends_when_its_lease_expires_or_is_taken() {
    for next in [lease(7, -1), lease(8, 600)] {
        let mut host = Host::serving(BLOB);
        std::fs::write(host.dir.path().join("lease"), next).unwrap();
        assert!(host.process.wait().unwrap().success());
        assert!(host.fetch_as_member().unwrap_err().contains("does not answer"));
    }
}
