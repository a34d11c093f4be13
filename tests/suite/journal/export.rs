//! `provision journal export` to the real rsyslog over TLS, and messages to a webhook.

use std::net::TcpListener;
use std::path::Path;
use std::process::{Child, Command, Output, Stdio};
use std::time::{Duration, Instant};

use provision::core::{Event, Outcome, PhaseId, Sink as _};
use provision::engine::Journal;

use crate::support::site::text;

fn provision(args: &[&str]) -> Output {
    Command::new(env!("CARGO_BIN_EXE_provision")).args(args).stdin(Stdio::null()).output().unwrap()
}

/// A journal of three events.
fn journal(dir: &Path) -> String {
    let journal = Journal::create_in(dir, "prod", "op-1", "apply", None).unwrap();
    journal.event(&Event::Started { operation: "op-1".into(), command: "apply".into(), steps: 1 });
    journal.event(&Event::PhaseStarted { phase: PhaseId::Init, steps: 1 });
    let outcome = Outcome::Failed { error: "an error with \"quotes\"".into() };
    journal.event(&Event::StepEnded { step: "init/cp1/kubeadm".into(), host: "cp1".into(), outcome, seconds: 1.0 });
    journal.finish().unwrap();
    journal.path().to_str().unwrap().to_owned()
}

/// Ends the process when the test ends.
struct Server(Child);

impl Drop for Server {
    fn drop(&mut self) {
        let _ = self.0.kill();
        let _ = self.0.wait();
    }
}

/// With the mode `x509/certvalid`, it accepts only a client with its own certificate.
fn rsyslog(dir: &Path, port: u16, mode: &str) -> Server {
    let key = rcgen::KeyPair::generate().unwrap();
    let certificate = rcgen::CertificateParams::new(vec!["localhost".into()]).unwrap().self_signed(&key).unwrap();
    std::fs::write(dir.join("cert.pem"), certificate.pem()).unwrap();
    std::fs::write(dir.join("key.pem"), key.serialize_pem()).unwrap();
    let here = dir.display();
    let settings = format!(
        "global(workDirectory=\"{here}\" DefaultNetstreamDriver=\"gtls\" DefaultNetstreamDriverCAFile=\"{here}/cert.pem\"\n\
         DefaultNetstreamDriverCertFile=\"{here}/cert.pem\" DefaultNetstreamDriverKeyFile=\"{here}/key.pem\")\n\
         module(load=\"imtcp\" StreamDriver.Name=\"gtls\" StreamDriver.Mode=\"1\" StreamDriver.AuthMode=\"{mode}\")\n\
         input(type=\"imtcp\" port=\"{port}\" address=\"127.0.0.1\")\n\
         template(name=\"all\" type=\"string\" string=\"%syslogseverity-text% %app-name% %msgid% %structured-data%%msg%\\n\")\n\
         action(type=\"omfile\" file=\"{here}/received\" template=\"all\")\n"
    );
    std::fs::write(dir.join("rsyslog.conf"), settings).unwrap();
    let config = dir.join("rsyslog.conf");
    let mut command = Command::new("rsyslogd");
    command.args(["-n", "-i", "NONE", "-f", config.to_str().unwrap()]).stdout(Stdio::null());
    Server(command.spawn().unwrap())
}

fn until<T>(what: &str, mut poll: impl FnMut() -> Option<T>) -> T {
    let begun = Instant::now();
    loop {
        if let Some(found) = poll() {
            return found;
        }
        assert!(begun.elapsed() < Duration::from_secs(60), "{what}");
        std::thread::sleep(Duration::from_millis(100));
    }
}

#[test]
#[ignore = "needs root or packages: tests/run --cluster"]
fn journal_export_sends_every_event_to_a_syslog_server_over_tls() {
    let dir = tempfile::tempdir().unwrap();
    let journal = journal(dir.path());
    let port = TcpListener::bind("127.0.0.1:0").unwrap().local_addr().unwrap().port();
    let _server = rsyslog(dir.path(), port, "anon");
    until("rsyslog does not listen", || std::net::TcpStream::connect(("127.0.0.1", port)).ok());
    let (to, ca) = (format!("localhost:{port}"), dir.path().join("cert.pem"));
    let out = provision(&["journal", "export", &journal, "--to", &to, "--ca", ca.to_str().unwrap()]);
    assert!(out.status.success(), "{}", String::from_utf8_lossy(&out.stderr));
    let received = until("the messages did not arrive", || {
        let text = std::fs::read_to_string(dir.path().join("received")).unwrap_or_default();
        (text.lines().count() >= 3).then_some(text)
    });
    let lines: Vec<&str> = received.lines().collect();
    assert!(
        lines[0].starts_with("notice provision started [provision@32473 cluster=\"prod\" operation=\"op-1\""),
        "{received}"
    );
    assert!(
        lines[2].starts_with("err provision step-ended ") && lines[2].contains("init/cp1/kubeadm: failed"),
        "{received}"
    );
    // The certificate of the server is not trusted without --ca.
    let out = provision(&["journal", "export", &journal, "--to", &to]);
    assert_eq!(out.status.code(), Some(1), "{}", String::from_utf8_lossy(&out.stderr));
}

#[test]
#[ignore = "needs root or packages: tests/run --cluster"]
fn export_that_the_syslog_server_drops_fails_and_a_client_certificate_delivers_it() {
    let dir = tempfile::tempdir().unwrap();
    let journal = journal(dir.path());
    let port = TcpListener::bind("127.0.0.1:0").unwrap().local_addr().unwrap().port();
    let _server = rsyslog(dir.path(), port, "x509/certvalid");
    until("rsyslog does not listen", || std::net::TcpStream::connect(("127.0.0.1", port)).ok());

    let [certificate, key] = ["cert.pem", "key.pem"].map(|name| dir.path().join(name).display().to_string());
    let to = format!("localhost:{port}");
    let export = ["journal", "export", &journal, "--to", &to, "--ca", &certificate];
    let out = provision(&export);
    assert!(out.status.code() == Some(1) && text(&out).contains("--tls-cert"), "{}", text(&out));

    let out = provision(&[&export[..], &["--tls-cert", &certificate, "--tls-key", &key]].concat());
    assert!(out.status.success(), "{}", text(&out));
    let received = || std::fs::read_to_string(dir.path().join("received")).unwrap_or_default();
    until("the messages did not arrive", || (received().matches(" provision ").count() == 3).then_some(()));
}

#[test]
fn each_export_format_of_the_journal_has_one_line_per_event() {
    let dir = tempfile::tempdir().unwrap();
    let journal = journal(dir.path());
    for (form, begin) in [("json", "{\"at\":"), ("syslog", "<109>1 "), ("cef", "<109>1 ")] {
        let out = provision(&["journal", "export", &journal, "--as", form]);
        let text = String::from_utf8(out.stdout).unwrap();
        assert!(text.lines().count() == 3 && text.starts_with(begin), "{text}");
    }
}
