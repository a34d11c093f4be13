//! Clients that request a workload over HTTP and write to the API, while a cluster is changed.

use std::io::{Read as _, Write as _};
use std::net::{SocketAddr, TcpStream};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};
use std::time::Duration;

use super::harness::{Lab, wait_for};
use super::release;

const WORKLOAD: &str = include_str!("../../lab/web.yaml");

const ANSWER: Duration = Duration::from_secs(5);

const WRITER: &str = include_str!("../../lab/writer.sh");

/// A workload of two replicas behind a Service, and a disruption budget that keeps this number of them, as objects for
/// the lab's version.
pub fn workload(lab: &Lab, available: u32) -> String {
    let text = WORKLOAD.replace("minAvailable: 1", &format!("minAvailable: {available}"));
    release::objects(&text, release::minor(lab))
}

/// Requests the workload through each node in turn until this is dropped.
pub struct Reader {
    stop: Arc<AtomicBool>,
    pub succeeded: Arc<AtomicUsize>,
    pub failed: Arc<AtomicUsize>,
}

impl Reader {
    pub fn start(nodes: Vec<SocketAddr>) -> Self {
        Self::through(nodes, |_| true)
    }

    /// The same like a load balancer that omits nodes while they are out of service.
    pub fn through(nodes: Vec<SocketAddr>, serves: impl Fn(&SocketAddr) -> bool + Send + 'static) -> Self {
        Self::waiting(ANSWER, nodes, serves)
    }

    /// The same with another time limit for each request.
    pub fn waiting(
        limit: Duration,
        nodes: Vec<SocketAddr>,
        serves: impl Fn(&SocketAddr) -> bool + Send + 'static,
    ) -> Self {
        let this = Self { stop: Arc::default(), succeeded: Arc::default(), failed: Arc::default() };
        let (stop, succeeded, failed) = (Arc::clone(&this.stop), Arc::clone(&this.succeeded), Arc::clone(&this.failed));
        std::thread::spawn(move || {
            for node in nodes.iter().cycle() {
                if stop.load(Ordering::Relaxed) {
                    break;
                }
                if !serves(node) {
                    continue;
                }
                match ask_within(*node, limit) {
                    Ok(()) => succeeded.fetch_add(1, Ordering::Relaxed),
                    Err(e) => {
                        println!("   {node} did not answer: {e}");
                        failed.fetch_add(1, Ordering::Relaxed)
                    }
                };
                std::thread::sleep(Duration::from_millis(100));
            }
        });
        this
    }

    pub fn had_no_failure(self) {
        let (succeeded, failed) = (self.succeeded.load(Ordering::Relaxed), self.failed.load(Ordering::Relaxed));
        println!("   asked {succeeded} times, {failed} failed");
        assert!(succeeded > 50 && failed == 0, "{failed} of {} requests failed", succeeded + failed);
    }
}

impl Drop for Reader {
    fn drop(&mut self) {
        self.stop.store(true, Ordering::Relaxed);
    }
}

pub fn ask(node: SocketAddr) -> std::io::Result<()> {
    ask_within(node, ANSWER)
}

fn ask_within(node: SocketAddr, limit: Duration) -> std::io::Result<()> {
    let mut stream = TcpStream::connect_timeout(&node, limit)?;
    stream.set_read_timeout(Some(limit))?;
    stream.write_all(b"GET /hostname HTTP/1.0\r\nHost: web\r\n\r\n")?;
    let mut said = String::new();
    stream.read_to_string(&mut said)?;
    if said.starts_with("HTTP/1.") && said.contains(" 200 ") {
        return Ok(());
    }
    Err(std::io::Error::other(format!("it said {said:?}")))
}

/// Waits until the workload answers at each of these addresses.
pub fn answers(doors: &[SocketAddr]) {
    for door in doors {
        wait_for(&format!("the workload at {door}"), 60, || ask(*door).map_err(|e| e.to_string()));
    }
}

pub fn kubectl(lab: &Lab, line: &str) -> String {
    let (ok, text) = lab.exec("cp1", &format!("kubectl --kubeconfig /etc/kubernetes/admin.conf {line}"));
    assert!(ok, "kubectl {line}: {text}");
    text
}

/// Starts the workload with a disruption budget that keeps this number of replicas. Returns its address on each node,
/// when it answers there.
pub fn deploy(lab: &Lab, available: u32) -> Vec<SocketAddr> {
    lab.must("cp1", &format!("cat >/run/web.yaml <<'EOF'\n{}\nEOF", workload(lab, available)));
    kubectl(lab, "apply -f /run/web.yaml");
    kubectl(lab, "rollout status deploy/web --timeout=300s");
    let addresses: Vec<SocketAddr> =
        lab.nodes().iter().map(|n| format!("{}:30080", lab.address(n)).parse().unwrap()).collect();
    answers(&addresses);
    addresses
}

/// The workload with a reader, and a writer on w1.
pub struct Load<'a> {
    lab: &'a Lab,
    reader: Reader,
}

impl<'a> Load<'a> {
    pub fn start(lab: &'a Lab) -> Self {
        let addresses = deploy(lab, 1);
        // Removes what an earlier client left.
        lab.must("w1", "cd /run && rm -f stop writes failed");
        kubectl(lab, "delete configmap probe --ignore-not-found");
        let (ok, admin) = lab.exec("cp1", "cat /etc/kubernetes/admin.conf");
        assert!(ok);
        lab.must(
            "w1",
            &format!(
                "umask 077; cat >/run/admin.conf <<'EOF'\n{admin}\nEOF\ncat >/run/writer.sh <<'EOF'\n{WRITER}\nEOF"
            ),
        );
        lab.must(
            "w1",
            "systemd-run --quiet --unit lab-writer --setenv=PATH=\"$PATH:/usr/local/bin\" sh /run/writer.sh openssl",
        );
        Self { lab, reader: Reader::start(addresses) }
    }

    /// Stops the clients, and checks that requests did not fail and that no write was lost.
    pub fn end(self) {
        let Self { lab, reader } = self;
        lab.must("w1", "touch /run/stop");
        lab.until("w1", "the end of the writer", 60, "! systemctl is-active lab-writer");
        let (_, writes) = lab.exec("w1", "cat /run/writes");
        println!("{}", lab.exec("w1", "cat /run/failed 2>/dev/null").1);
        let (succeeded, failed) = (reader.succeeded.load(Ordering::Relaxed), reader.failed.load(Ordering::Relaxed));
        println!(
            "   asked {succeeded} times, {failed} failed; writes (succeeded, at the second try, lost): {}",
            writes.trim()
        );
        // The target is no failed request, as on a machine without other load. One in a thousand is allowed for a machine
        // that pauses.
        assert!(succeeded > 200 && failed * 1000 <= succeeded, "{failed} of {} requests failed", succeeded + failed);
        let counts: Vec<u32> = writes.split_whitespace().map(|count| count.parse().expect(&writes)).collect();
        assert!(counts[2] == 0, "writes were lost: {writes}");
        assert!(counts[0] > counts[1], "most writes failed at the first try: {writes}");
    }
}
