//! The clients of the applications and of the cluster's DNS. They use the port of each node in turn, like a load balancer.

use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::net::{SocketAddr, UdpSocket};
use std::sync::Mutex;
use std::time::{Duration, Instant};

use chrono::Utc;

use super::observation::Observation;
use super::{Shared, pause};
use crate::lab::load::ask_within;

/// A request to a pod that is gone never gets an answer, so a long limit excuses only a machine that pauses.
const ANSWER: Duration = Duration::from_secs(20);
const SLOW: Duration = Duration::from_secs(5);
/// The limit for a node that has not answered since it has started or joined.
const HEALTH_CHECK: Duration = Duration::from_millis(500);

/// When the last query was sent from a port of this machine to a server.
static FLOWS: Mutex<BTreeMap<(SocketAddr, SocketAddr), Instant>> = Mutex::new(BTreeMap::new());

pub struct Target {
    pub name: &'static str,
    node_port: u16,
    /// Without it, the target speaks HTTP.
    query: Option<Vec<u8>>,
}

impl Target {
    pub fn http(name: &'static str, node_port: u16) -> Self {
        Self { name, node_port, query: None }
    }

    /// Asks for the address of the Service of the API in this domain of the cluster.
    pub fn dns(node_port: u16, domain: &str) -> Self {
        let mut query = b"\0\x01\x01\0\0\x01\0\0\0\0\0\0".to_vec();
        for label in format!("kubernetes.default.svc.{domain}").split('.') {
            query.push(label.len().try_into().unwrap());
            query.extend(label.bytes());
        }
        query.extend(b"\0\0\x01\0\x01");

        Self { name: "DNS", node_port, query: Some(query) }
    }

    fn ask(&self, server: SocketAddr, limit: Duration) -> io::Result<()> {
        match &self.query {
            Some(query) => look_up(query, server, limit),
            None => ask_within(server, limit),
        }
    }
}

fn look_up(query: &[u8], server: SocketAddr, limit: Duration) -> io::Result<()> {
    let socket = UdpSocket::bind(SocketAddr::new(gateway_of(server), 0))?;
    socket.set_read_timeout(Some(limit))?;
    socket.connect(server)?;
    socket.send(query)?;

    // A node sends a port that it remembers to the same pod again, also when that pod of CoreDNS has just ended.
    let earlier = FLOWS.lock().unwrap().insert((socket.local_addr()?, server), Instant::now());
    let port = earlier.map_or("is new".to_owned(), |at| format!("was used {} s before", at.elapsed().as_secs()));

    let mut answer = [0; 512];
    socket.recv(&mut answer).map_err(|error| io::Error::other(format!("{error}; its port {port}")))?;
    let (code, records) = (answer[3] & 0x0f, answer[7]);
    if code == 0 && records > 0 { Ok(()) } else { Err(io::Error::other(format!("code {code}, {records} records"))) }
}

/// The address of this machine in the network of the lab.
fn gateway_of(node: SocketAddr) -> std::net::IpAddr {
    format!("{}.1", node.ip().to_string().rsplit_once('.').unwrap().0).parse().unwrap()
}

pub(super) fn run(shared: &Shared, target: &Target) {
    // Each node that has answered, as a member with this uid and since this start of its machine.
    let mut in_service: BTreeSet<(String, u32)> = BTreeSet::new();

    while shared.runs() {
        let nodes = shared.state().nodes.clone();
        for (name, node) in &nodes {
            pause(150);
            let (Some(pid), Ok(address)) = (shared.hosts.pid(name), node.address.parse()) else { continue };
            let (member, port) = ((node.uid.clone(), pid), SocketAddr::new(address, target.node_port));

            if in_service.contains(&member) {
                request(shared, target, name, port);
            } else if target.ask(port, HEALTH_CHECK).is_ok() {
                in_service.insert(member);
            }
        }

        if !nodes.is_empty() && in_service.len() >= nodes.len() {
            shared.state().answers.entry(target.name).or_default();
        }
        pause(10);
    }
}

fn request(shared: &Shared, target: &Target, node: &str, port: SocketAddr) {
    let (at, begun) = (Utc::now(), Instant::now());
    if let Err(error) = target.ask(port, ANSWER) {
        let (node, error) = (node.to_owned(), error.to_string());
        return shared.record(at, Observation::RequestFailed { target: target.name, node, error });
    }

    if begun.elapsed() > SLOW {
        shared.record(at, Observation::SlowAnswer { target: target.name });
    }
    shared.state().answers.entry(target.name).and_modify(|count| *count += 1);
}
