//! The work of the operator grows no faster than the number of hosts.

use std::fmt::Write as _;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::{Duration, Instant};

use async_trait::async_trait;
use provision::core::error::Result;
use provision::core::{Blob, Digest};
use provision::fake::{FakeCluster, FakeConnector};
use provision::host::{Answer, Command, Connector, Fence, FileSpec, Host, Output, Probe, Script};
use provision::inventory::{Inventory, Node};
use provision::ops::{self, Apply, Given, Request};

use super::distribution::large;
use super::upgrade::has_bundle;
use crate::support::operator::{Operator, content};
use crate::support::world::{bundle, fresh, inventory, plan_ids, read, undisturbed};

/// The time of a round trip.
const LATENCY: Duration = Duration::from_millis(20);

/// Three control planes and workers in three racks. With `bridge`, each node would have a route to every other one.
pub fn fleet(hosts: usize, version: &str) -> Inventory {
    let mut text = format!(
        "[cluster]\nname = 'lab'\nversion = '{version}'\n[endpoint]\nmode = 'haproxy'\n[platform]\ncni = 'cilium'\n\
         [network]\npods = ['100.64.0.0/10']\n[defaults]\nuser = 'root'\nkey_file = '/k'\n\
         [upgrade]\nsoak_s = 0\n[preflight]\nmax_unreachable = 1\n"
    );
    for n in 0..hosts {
        let (name, role) = if n < 3 { ("cp", "control-plane") } else { ("w", "worker") };
        let address = format!("10.0.{}.{}", n / 200, n % 200 + 1);
        writeln!(text, "[[hosts]]\nname = '{name}{n}'\nrole = '{role}'\naddress = '{address}'\nrack = 'r{}'", n % 3)
            .unwrap();
    }
    read(&text)
}

#[derive(Default)]
struct Counts {
    calls: AtomicU64,
    /// Calls to control planes, which make the requests to the API.
    to_planes: AtomicU64,
    leases: AtomicU64,
    answer_bytes: AtomicU64,
    /// The time in which the hosts in memory computed.
    host_micros: AtomicU64,
}

struct Distant<T>(T, Arc<Counts>);

#[async_trait]
impl Connector for Distant<FakeConnector> {
    async fn connect(&self, node: &Node) -> Result<Arc<dyn Host>> {
        tokio::time::sleep(5 * LATENCY).await;
        Ok(Arc::new(Distant(self.0.connect(node).await?, Arc::clone(&self.1))))
    }
}

impl Distant<Arc<dyn Host>> {
    async fn call<T>(&self, mut call: impl Future<Output = T> + Unpin) -> T {
        self.1.calls.fetch_add(1, Ordering::Relaxed);
        self.1.to_planes.fetch_add(self.0.name().starts_with("cp").into(), Ordering::Relaxed);
        tokio::time::sleep(LATENCY).await;
        std::future::poll_fn(|context| {
            let begun = Instant::now();
            let polled = std::pin::Pin::new(&mut call).poll(context);
            self.1.host_micros.fetch_add(begun.elapsed().as_micros().try_into().unwrap(), Ordering::Relaxed);
            polled
        })
        .await
    }
}

#[async_trait]
impl Host for Distant<Arc<dyn Host>> {
    fn name(&self) -> &str {
        self.0.name()
    }
    async fn probe(&self, probes: &[Probe]) -> Result<Vec<Answer>> {
        let answers = self.call(self.0.probe(probes)).await?;
        self.1.answer_bytes.fetch_add(answers.iter().map(|a| a.transcript().0.len() as u64).sum(), Ordering::Relaxed);
        Ok(answers)
    }
    async fn run(&self, command: &Command) -> Result<Output> {
        self.1.leases.fetch_add(matches!(command.as_script(), Some((Script::Lease, _))).into(), Ordering::Relaxed);
        self.call(self.0.run(command)).await
    }
    async fn write_file(&self, file: &FileSpec) -> Result<()> {
        self.call(self.0.write_file(file)).await
    }
    async fn put_blob(
        &self,
        blob: &Blob,
        digest: &Digest,
        size: u64,
        sent: &(dyn Fn(u64) + Send + Sync),
    ) -> Result<()> {
        self.call(self.0.put_blob(blob, digest, size, sent)).await
    }
    fn fence(&self, fence: Fence) {
        self.0.fence(fence);
    }
    fn round_trips(&self) -> u64 {
        self.0.round_trips()
    }
}

/// Figures that are the same in every run, and those that depend on the machine.
type Figures = (Vec<(String, u64)>, Vec<(String, u64)>);

async fn measure(what: &str, fake: &FakeCluster, inv: &Inventory, figures: &mut Figures) {
    let (operator, counts) = (Operator::default(), Arc::new(Counts::default()));
    let mut env = operator.env(fake);
    env.connector = Arc::new(Distant(FakeConnector(fake.clone()), Arc::clone(&counts)));
    env.probing.concurrency = 64;
    env.skips_backup = true;
    fake.world().is_unchecked = true;
    let request = Request { given: Given { yes: true, name: None }, ..Request::default() };
    let (begun, simulated) = (Instant::now(), tokio::time::Instant::now());
    Box::pin(ops::run(&env, inv, &request, Apply(content(large(inv)))))
        .await
        .unwrap_or_else(|e| panic!("{}", e.report()));
    let took = begun.elapsed();
    let journals = std::fs::read_dir(operator.dir.path().join("journal/lab")).into_iter().flatten();
    let steps = operator.shown.steps();
    let get = |count: &AtomicU64| count.load(Ordering::Relaxed);
    let exact = [
        ("calls", get(&counts.calls)),
        ("calls to control planes", get(&counts.to_planes)),
        ("bytes of answers", get(&counts.answer_bytes)),
        ("bytes of the plan", serde_json::to_vec(&steps).unwrap().len() as u64),
        ("dependencies of steps", steps.iter().map(|step| step.needs.len() as u64).sum()),
        ("bytes of the journal", journals.map(|file| file.unwrap().metadata().unwrap().len()).sum()),
        ("milliseconds of waiting", simulated.elapsed().as_millis().try_into().unwrap()),
    ];
    let own = u64::try_from(took.as_micros()).unwrap() - get(&counts.host_micros);
    let varying = [("calls for the lease", get(&counts.leases)), ("milliseconds of computing", own / 1000)];
    figures.0.extend(exact.map(|(name, n)| (format!("{what}: {name}"), n)));
    figures.1.extend(varying.map(|(name, n)| (format!("{what}: {name}"), n)));
}

async fn life(hosts: usize) -> Figures {
    let (old, new, mut figures) = (fleet(hosts, "1.35.6"), fleet(hosts, "1.36.2"), Figures::default());
    let fake = fresh(&old, &large(&old));
    measure("installation", &fake, &old, &mut figures).await;
    measure("no changes", &fake, &old, &mut figures).await;
    has_bundle(&fake, &new, &large(&new));
    measure("upgrade", &fake, &new, &mut figures).await;
    let status = std::fs::read_to_string("/proc/self/status").unwrap();
    let peak = status.lines().find_map(|line| line.strip_prefix("VmHWM:")).unwrap().trim().trim_end_matches(" kB");
    figures.1.push(("peak KiB, with the hosts and all events".into(), peak.parse().unwrap()));
    figures
}

#[tokio::test(start_paused = true)]
async fn three_times_the_workers_cost_at_most_three_times_as_much() {
    let (small, large) = (life(3 + 15).await, life(3 + 45).await);
    for ((what, few), (_, many)) in small.0.iter().zip(&large.0) {
        assert!(*many <= 3 * few, "{what}: {few} and {many}");
    }
}

/// `tests/bench/plan.sh` runs it.
#[tokio::test(start_paused = true)]
#[ignore = "a benchmark"]
#[expect(clippy::print_stdout, reason = "it prints figures")]
async fn benchmark() {
    let hosts: usize = std::env::var("PROVISION_BENCH_HOSTS").map_or(1000, |n| n.parse().unwrap());
    let (small, large) = (life(hosts / 4).await, life(hosts).await);
    println!("{:45} {:>12} {hosts:>12} ratio", "hosts", hosts / 4);
    for ((what, few), (_, many)) in small.0.iter().chain(&small.1).zip(large.0.iter().chain(&large.1)) {
        let tenths = 10 * many / few.max(&1);
        println!("{what:45} {few:>12} {many:>12} {:>3}.{}", tenths / 10, tenths % 10);
    }
}

#[tokio::test(start_paused = true)]
async fn new_worker_restarts_nothing_on_the_other_nodes() {
    let (all, mut fewer) = (inventory(), inventory());
    fewer.hosts.pop();
    let fake = undisturbed(&fewer, &bundle(&all)).await;
    let spare = fresh(&all, &bundle(&all)).world().machines["w2"].clone();
    fake.world().machines.insert("w2".into(), spare);
    let ids = plan_ids(&fake, &all, &bundle(&all)).await.unwrap();
    let on_w1: Vec<&String> = ids.iter().filter(|id| id.contains("/w1/")).collect();
    assert_eq!(on_w1, ["cni/w1/routes-file", "verify/w1/node"]);
}
