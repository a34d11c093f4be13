//! A workload with a budget, and a client that requests it over HTTP.

use std::io::{Read as _, Write as _};
use std::net::{SocketAddr, TcpStream};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};
use std::time::Duration;

use super::harness::{Lab, wait_for};
use super::release;
use super::watcher::{Watcher, applications};

const WORKLOAD: &str = include_str!("../../lab/web.yaml");

const ANSWER: Duration = Duration::from_secs(5);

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
                match ask(*node) {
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

pub fn ask_within(node: SocketAddr, limit: Duration) -> std::io::Result<()> {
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

/// Starts the workload, and a watcher that requests it too.
pub fn watched(lab: &Lab) -> Watcher<'_> {
    applications::create(lab);
    deploy(lab, 1);
    Watcher::start(lab).with_budgeted_workload()
}
