//! The interface [`Host`] over a world in memory.

use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use async_trait::async_trait;

use super::call::Call;
use super::machine::Machine;
use super::watch::Cause;
use super::world::{Fault, World};
use crate::core::error::{Error, FailedCommand, Result};
use crate::core::{Blob, Digest};
use crate::host::{Answer, Command, Connector, DiskFault, Fence, FileSpec, Host, Output, Probe};
use crate::inventory::Node;

/// How long the etcd member of a new control plane takes to start, in seconds of the world.
const MEMBER_STARTS: u64 = 15;

/// A shared world of machines.
#[derive(Clone, Default)]
pub struct FakeCluster(Arc<Mutex<World>>);

impl FakeCluster {
    /// Creates machines without Kubernetes for these nodes. Their kubelets will have `version`.
    #[must_use]
    pub fn new(nodes: &[Node], version: &str) -> Self {
        let machines = nodes.iter().map(|n| (n.name.clone(), Machine::bare(&n.name, &n.address.to_string()))).collect();
        let control_planes = nodes.iter().filter(|n| n.role.is_control_plane()).count();
        let world =
            World { machines, control_planes, version: version.into(), most_away: 1, clock: 10, ..World::default() };
        Self(Arc::new(Mutex::new(world)))
    }

    /// Returns the world, to read or to change it.
    pub fn world(&self) -> MutexGuard<'_, World> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// Connects to the machines of a world.
pub struct FakeConnector(pub FakeCluster);

#[async_trait]
impl Connector for FakeConnector {
    async fn connect(&self, node: &Node) -> Result<Arc<dyn Host>> {
        let name = self.0.world().machine_at(node);
        let (generation, dead) = {
            let mut world = self.0.world();
            let machine = world.machines.get_mut(&name);
            let dead = machine.is_none_or(|m| {
                m.count_for_firewall();
                m.dead || m.refuses_connections()
            });
            (world.generation, dead)
        };
        if dead {
            return Err(Error::unreachable("no route to host").on(&node.name));
        }
        if self.0.world().machines.get(&name).is_some_and(|machine| machine.denies_login) {
            return Err(Error::unreachable("the login was denied").on(&node.name).of_login());
        }
        let cluster = self.0.clone();
        Ok(Arc::new(FakeHost {
            machine: name,
            name: node.name.clone(),
            cluster,
            generation,
            trips: AtomicU64::new(0),
            token: AtomicU64::new(0),
            is_new: AtomicBool::new(false),
        }))
    }
}

impl World {
    /// The machine that SSH reaches for this host. Its name decides only when no machine, or several, have the address.
    fn machine_at(&self, node: &Node) -> String {
        let address = node.address.to_string();
        if self.machines.get(&node.name).is_some_and(|machine| machine.address == address) {
            return node.name.clone();
        }

        let other = self.machines.iter().find(|(_, machine)| machine.address == address);
        other.map_or(&node.name, |(name, _)| name).clone()
    }
}

/// A connection to one machine of a world.
pub struct FakeHost {
    /// The name of the machine in the world.
    machine: String,
    /// Its name in the inventory, which may be wrong.
    name: String,
    cluster: FakeCluster,
    generation: u64,
    trips: AtomicU64,
    /// The token that each change needs; 0 for none.
    token: AtomicU64,
    /// Whether the next call opens a new connection.
    is_new: AtomicBool,
}

impl FakeHost {
    fn lost(&self, what: &str) -> Error {
        Error::unreachable(format!("the connection {what}")).on(&self.name)
    }

    /// Counts the call and returns it with the fault that is planned for it.
    fn begin(&self) -> Result<Call> {
        self.trips.fetch_add(1, Ordering::Relaxed);
        let mut world = self.cluster.world();
        if world.generation != self.generation {
            return Err(self.lost("is dead"));
        }
        if world.dead.contains(&self.machine) {
            return Err(self.lost("gets no answer"));
        }
        if let Some(machine) = world.machines.get_mut(&self.machine) {
            machine.count_for_firewall();
            if self.is_new.load(Ordering::Relaxed) && machine.refuses_connections() {
                return Err(self.lost("gets no answer"));
            }
        }
        self.is_new.store(false, Ordering::Relaxed);
        world.pass(1);
        let overall = world.calls;
        world.calls += 1;
        let count = world.host_calls.entry(self.machine.clone()).or_default();
        let own = *count;
        *count += 1;
        let fault = world.faults.remove(&overall).or_else(|| world.host_faults.remove(&(self.machine.clone(), own)));
        let call = Call { host: self.machine.clone(), number: own, fault, ..Call::default() };
        if matches!(fault, Some(Fault::Refuse | Fault::DropBefore | Fault::Kill)) {
            world.fired.push(call.clone());
        }
        match fault {
            Some(Fault::Refuse) => Err(self.lost("was refused")),
            Some(Fault::DropBefore) => Err(self.lost("was lost")),
            Some(Fault::Kill) => {
                world.generation += 1;
                Err(self.lost("died"))
            }
            Some(Fault::CutOff) => {
                world.cut_off.insert(self.machine.clone());
                world.show(Cause::Accident);
                Ok(call)
            }
            Some(Fault::ReadOnly) => {
                if let Some(machine) = world.machines.get_mut(&self.machine) {
                    machine.read_only = true;
                }
                Ok(call)
            }
            _ => Ok(call),
        }
    }

    /// Executes `effect` with the fault, and checks the invariants.
    fn carry_out<T>(
        &self,
        call: Call,
        is_probe: bool,
        effect: impl FnOnce(&mut World, bool) -> Result<T>,
    ) -> Result<T> {
        let mut world = self.cluster.world();
        if world.generation != self.generation {
            return Err(self.lost("is dead"));
        }
        let fault = call.fault;
        let half = matches!(fault, Some(Fault::Reboot | Fault::Die));
        let result = world.record(call, is_probe, |world| effect(world, half));
        world.check_invariants();
        match fault {
            Some(Fault::DropAfterEffect) => Err(self.lost("was lost before the reply")),
            Some(Fault::KillAfterEffect) => {
                world.generation += 1;
                Err(self.lost("died"))
            }
            Some(Fault::Reboot) => {
                let now = world.tick();
                if let Some(machine) = world.machines.get_mut(&self.machine) {
                    machine.reboot(now);
                }
                world.show(Cause::Accident);
                Err(self.lost("ended with a reboot"))
            }
            Some(Fault::Die) => {
                world.die(&self.machine);
                world.show(Cause::Accident);
                Err(self.lost("was lost for good"))
            }
            _ => result,
        }
    }

    /// Stops the static pods while a command that replaces them runs.
    fn begin_restart(&self, command: &Command) -> bool {
        let mut world = self.cluster.world();
        let restarts = world.generation == self.generation && world.restarts(&self.machine, command);
        if restarts {
            world.restarting.insert(self.machine.clone());
            world.check_invariants();
        }
        restarts
    }

    /// Refuses a change when another operation has taken the lease.
    fn fenced(&self, world: &World) -> Result<()> {
        let token = self.token.load(Ordering::Relaxed);
        let now = world.machines.get(&self.machine).map_or(0, |m| m.lease.token);
        if token == 0 || token == now { Ok(()) } else { Err(Fence::lost(&self.machine)) }
    }

    /// Refuses a write to a disk that is read-only or full.
    fn stores(&self, world: &mut World, what: &str) -> Result<()> {
        if world.refuses_write(&self.machine) {
            return Err(Error::failed(format!("the file system for {what} is read-only; the file was not changed"))
                .on(&self.name)
                .hint(DiskFault::ReadOnly.remedy()));
        }
        if world.lacks_space(&self.machine) {
            return Err(Error::failed(format!("failed to write {what}: No space left on device"))
                .on(&self.name)
                .hint("free some space, then run apply again"));
        }
        Ok(())
    }
}

#[async_trait]
impl Host for FakeHost {
    fn name(&self) -> &str {
        &self.name
    }

    async fn probe(&self, probes: &[Probe]) -> Result<Vec<Answer>> {
        tokio::task::yield_now().await;
        let call = self.begin()?;
        self.carry_out(call, true, |world, _| {
            let answers = probes.iter().map(|p| world.read(&self.machine, p)).collect();
            world.time_passes(probes);
            answers
        })
    }

    async fn run(&self, command: &Command) -> Result<Output> {
        let call = self.begin()?;
        // The configuration is on standard input. A join with its configuration in another place would not be
        // recognized here.
        let joins = command.line().starts_with("kubeadm join ")
            && String::from_utf8_lossy(&command.stdin).contains("controlPlane:");
        if joins {
            let mut world = self.cluster.world();
            world.joining.insert(self.machine.clone());
            world.check_invariants();
        }
        let restarts = self.begin_restart(command);
        for _ in 0..4 {
            tokio::task::yield_now().await;
        }
        if joins {
            self.cluster.world().joining.remove(&self.machine);
        }
        if restarts {
            self.cluster.world().restarting.remove(&self.machine);
        }
        let fault = call.fault;
        self.carry_out(Call { restarted: restarts, continues: joins, ..call }, false, |world, half| {
            self.fenced(world)?;
            if world.endless.is_some_and(|words| command.line().contains(words)) {
                let ended = FailedCommand::new(command.line(), FailedCommand::TIMED_OUT, "");
                return Err(Error::failed("the command did not end within its limit").on(&self.name).command(ended));
            }

            let output = world.run(&self.machine, command, half);
            if joins && fault == Some(Fault::KillAfterEffect) && world.etcd.contains_key(&self.machine) {
                world.etcd_starting.insert(self.machine.clone(), world.seconds + MEMBER_STARTS);
            }
            Ok(output)
        })
    }

    async fn write_file(&self, file: &FileSpec) -> Result<()> {
        tokio::task::yield_now().await;
        let call = self.begin()?;
        self.carry_out(call, false, |world, _| {
            self.fenced(world)?;
            self.stores(world, &file.path)?;
            let now = world.tick();
            world.log.push(format!("{}: write {}", self.machine, file.path));
            if let Some(machine) = world.machines.get_mut(&self.machine) {
                machine.write(&file.path, &file.content, file.mode, now);
            }
            Ok(())
        })
    }

    async fn put_blob(
        &self,
        _local: &Blob,
        digest: &Digest,
        size: u64,
        sent: &(dyn Fn(u64) + Send + Sync),
    ) -> Result<()> {
        tokio::task::yield_now().await;
        let call = self.begin()?;
        self.carry_out(call, false, |world, _| {
            self.fenced(world)?;
            self.stores(world, digest.short())?;
            if let Some(machine) = world.machines.get_mut(&self.machine) {
                machine.blobs.insert(digest.clone(), size);
                machine.relay.uploaded += size;
            }
            sent(size);
            Ok(())
        })
    }

    async fn reconnect(&self) {
        self.is_new.store(true, Ordering::Relaxed);
    }

    fn fence(&self, fence: Fence) {
        self.token.store(fence.token, Ordering::Relaxed);
    }

    fn round_trips(&self) -> u64 {
        self.trips.load(Ordering::Relaxed)
    }
}
