//! The one loop of the fault tests: it runs a command once for each fault at each call at which that fault has an effect.

use std::cell::RefCell;
use std::collections::BTreeMap;

use provision::bundle::BundleManifest;
use provision::core::error::Result;
use provision::fake::{Call, FakeCluster, Fault, FaultRow};
use provision::inventory::Inventory;

use super::world::{apply_once, converge, copy, sampled, snapshot};

pub const KILLS: [Fault; 2] = [Fault::Kill, Fault::KillAfterEffect];
pub const KILLS_AND_CUTS: [Fault; 3] = [Fault::Kill, Fault::KillAfterEffect, Fault::DropAfterEffect];
pub const USUAL: [Fault; 5] =
    [Fault::Kill, Fault::KillAfterEffect, Fault::DropAfterEffect, Fault::Reboot, Fault::DiskFull];

thread_local! {
    /// How many sweeps of each operation this test has begun. Each needs rows of its own in the table.
    static BEGUN: RefCell<BTreeMap<String, usize>> = RefCell::default();
}

/// The faults that remain to be tried with one command.
pub struct Sweep<F> {
    /// The world after the command without a fault.
    pub reference: FakeCluster,
    operation: String,
    start: FakeCluster,
    command: F,
    points: Vec<(Fault, Call)>,
    /// The indexes of the points that remain.
    remaining: Option<std::vec::IntoIter<usize>>,
    one_in: usize,
    rows: BTreeMap<&'static str, FaultRow>,
    /// The row of the run that the test checks now.
    open: Option<&'static str>,
}

/// The world after a command with one fault, and the result of that command.
pub struct Faulted {
    pub fake: FakeCluster,
    pub fault: Fault,
    pub result: Result<()>,
    /// The fault and its place, for messages.
    pub what: String,
}

impl<F: AsyncFn(&FakeCluster) -> Result<()>> Sweep<F> {
    /// Runs the command without a fault on a copy of `start`, and selects the calls for each fault from that run.
    pub async fn new(operation: &str, start: &FakeCluster, faults: &[Fault], command: F) -> Self {
        let (start, reference) = (copy(start), copy(start));
        reference.world().trace = Some(Vec::new());
        command(&reference).await.unwrap_or_else(|e| panic!("{operation}: {}", e.report()));
        let calls = reference.world().trace.take().unwrap();
        let mut points = Vec::new();
        for fault in faults {
            let mut previous = None;
            for call in &calls {
                if call.is_affected_by(*fault, previous) {
                    points.push((*fault, call.clone()));
                }
                previous = if call.changed { Some(call) } else { previous };
            }
        }
        let number = BEGUN.with_borrow_mut(|all| *all.entry(operation.into()).and_modify(|n| *n += 1).or_insert(1));
        let operation = if number == 1 { operation.to_owned() } else { format!("{operation}, case {number}") };
        let rows = BTreeMap::new();
        Self { reference, operation, start, command, points, remaining: None, one_in: 1, rows, open: None }
    }

    /// Keeps only these calls.
    pub fn only(mut self, keep: impl Fn(&Call) -> bool) -> Self {
        self.points.retain(|(_, call)| keep(call));
        self
    }

    /// For a few important points: tries all of them in every run.
    pub fn unsampled(mut self) -> Self {
        self.remaining = Some((0..self.points.len()).collect::<Vec<_>>().into_iter());
        self
    }

    /// For a slow command: tries only one in `n` of the points that `PROVISION_TEST_CALLS` selects, unless that is all.
    pub fn thinned(mut self, n: usize) -> Self {
        self.one_in = if sampled(0..2).count() == 2 { 1 } else { n };
        self
    }

    /// Counts the previous fault as survived, and runs the command with the next one. Panics when that does not fire.
    pub async fn next_fault(&mut self) -> Option<Faulted> {
        self.count_as_survived();
        assert!(!self.points.is_empty(), "{}: no fault can have an effect", self.operation);
        let selected = sampled(0..self.points.len() as u64).step_by(self.one_in).map(|at| usize::try_from(at).unwrap());
        let at = self.remaining.get_or_insert_with(|| selected.collect::<Vec<_>>().into_iter()).next()?;
        let (fault, call) = self.points[at].clone();
        let what = format!("{}: {fault:?} at call {} of {} (point {at})", self.operation, call.number, call.host);
        let fake = copy(&self.start);
        fake.world().fired.clear();
        fake.world().host_faults.insert((call.host, call.number), fault);
        let result = (self.command)(&fake).await;
        let fired = fake.world().fired.pop().unwrap_or_else(|| panic!("{what}: the fault did not fire"));
        let has_effect = match fault {
            // The call did not run, so only the run without a fault knows what it does.
            Fault::Kill => true,
            // The command may not need the network of that host any more.
            Fault::CutOff => result.is_err(),
            _ => fired.is_affected_by(fault, None),
        };
        if has_effect {
            let words = in_words(fault, fired.interrupted);
            self.rows.entry(words).or_insert_with(|| FaultRow::new(&self.operation, words)).begin();
            self.open = Some(words);
        }
        Some(Faulted { fake, fault, result, what })
    }
}

impl<F> Sweep<F> {
    /// The test has ended its checks of the last fault.
    fn count_as_survived(&mut self) {
        if let Some(row) = self.open.take() {
            self.rows.get_mut(row).unwrap().survived();
        }
    }
}

/// A test may end without asking for another fault.
impl<F> Drop for Sweep<F> {
    fn drop(&mut self) {
        if !std::thread::panicking() {
            self.count_as_survived();
        }
    }
}

/// The fault as the table of faults names it.
fn in_words(fault: Fault, interrupted: bool) -> &'static str {
    match fault {
        Fault::Refuse => "the host refuses the connection",
        Fault::DropBefore => "the connection is cut before a call",
        Fault::DropAfterEffect => "the answer to a call is lost",
        Fault::DiskFull => "a write fails on a full disk",
        Fault::Kill => "provision is killed after a wait",
        Fault::KillAfterEffect => "provision is killed after a change",
        Fault::Reboot if interrupted => "the host reboots in the middle of a change",
        Fault::Reboot => "the host reboots after a change",
        Fault::CutOff => "the other nodes do not reach the host",
        Fault::ReadOnly => "`/` becomes read-only before a write",
        Fault::Die => "the host loses its power",
    }
}

/// `apply` as the command of a sweep.
pub fn apply(inv: &Inventory, bundle: &BundleManifest) -> impl AsyncFn(&FakeCluster) -> Result<()> {
    async move |fake: &FakeCluster| apply_once(fake, inv, bundle).await.map(drop)
}

/// After each fault of `apply`, one more run must reach the state of a run without a fault. `check` runs then.
pub async fn second_apply_converges(
    start: &FakeCluster,
    inv: &Inventory,
    bundle: &BundleManifest,
    faults: &[Fault],
    check: impl Fn(&FakeCluster, &str),
) {
    // The name of the thread is that of the test, like `convergence::upgrade::NAME`.
    let test = std::thread::current().name().unwrap_or_default().to_owned();
    let operation = test.rsplit("::").nth(1).filter(|module| *module != "convergence").unwrap_or("install");
    let mut sweep = Sweep::new(operation, start, faults, apply(inv, bundle)).await;
    let wanted = snapshot(&sweep.reference);
    while let Some(Faulted { fake, what, .. }) = sweep.next_fault().await {
        converge(&fake, inv, bundle, 1).await.unwrap_or_else(|e| panic!("{what}: {e}"));
        check(&fake, &what);
        assert_eq!(snapshot(&fake), wanted, "{what}");
    }
}
