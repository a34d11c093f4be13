//! What a call to a machine did, and so which faults can have an effect at it.

use super::world::{Fault, World};

/// One call to a machine.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct Call {
    pub host: String,
    /// Its number on that host, as in [`World::host_faults`].
    pub number: u64,
    /// The length of [`World::log`] before it.
    pub logged: usize,
    /// The fault that was injected into it.
    pub fault: Option<Fault>,
    /// It changed a machine or the cluster.
    pub changed: bool,
    /// It stopped static pods while it ran.
    pub restarted: bool,
    /// It began something that continues without provision: a member of etcd starts, or a kubelet restarts its pods.
    pub continues: bool,
    /// It fails on a read-only file system.
    pub writes: bool,
    /// It fails on a full disk.
    pub needs_space: bool,
    /// A reboot ended it in the middle.
    pub interrupted: bool,
    /// An API server answered after it.
    pub cluster_up: bool,
}

impl Call {
    /// Whether `fault` has an effect at this call. `previous` is the last call before it that changed something.
    #[must_use]
    pub fn is_affected_by(&self, fault: Fault, previous: Option<&Self>) -> bool {
        match fault {
            Fault::Refuse | Fault::DropBefore | Fault::DropAfterEffect | Fault::Die => true,
            // Any other kill before a call leaves the same state as the kill after the previous change.
            Fault::Kill => self.changed && previous.is_some_and(|call| call.continues),
            Fault::KillAfterEffect => self.changed,
            Fault::Reboot => self.changed || self.restarted || self.interrupted,
            Fault::DiskFull => self.needs_space,
            Fault::ReadOnly => self.writes,
            Fault::CutOff => self.changed && self.cluster_up,
        }
    }
}

impl World {
    /// Executes the effect of a call. A call with a fault is recorded, and with a trace every call.
    pub(super) fn record<T>(&mut self, call: Call, is_probe: bool, effect: impl FnOnce(&mut Self) -> T) -> T {
        let is_recorded = call.fault.is_some() || self.trace.is_some();
        self.call = Call { logged: self.log.len(), ..call };
        let before = (is_recorded && !is_probe).then(|| self.state());
        let result = effect(self);
        if let Some(before) = before {
            self.call.continues |= before.resyncs != self.resyncs;
            self.call.changed = before != self.state();
        }
        if is_recorded {
            let call = Call { cluster_up: self.cluster_up(), ..self.call.clone() };
            self.fired.extend(call.fault.map(|_| call.clone()));
            if let Some(trace) = &mut self.trace {
                trace.push(call);
            }
        }
        result
    }

    /// A copy without the records and counters that every call changes.
    fn state(&mut self) -> Self {
        let records = (std::mem::take(&mut self.log), self.trace.take());
        let state = Self { clock: 0, serial: 0, call: Call::default(), ..self.clone() };
        (self.log, self.trace) = records;
        state
    }

    /// Whether the machine refuses the write of the current call because its file system is read-only.
    pub(super) fn refuses_write(&mut self, name: &str) -> bool {
        self.call.writes = true;
        self.machines.get(name).is_some_and(|m| m.read_only)
    }

    /// Whether the machine has no space for the write of the current call.
    pub(super) fn lacks_space(&mut self, name: &str) -> bool {
        self.call.needs_space = true;
        self.call.fault == Some(Fault::DiskFull) || self.machines.get(name).is_some_and(|m| m.disk_full)
    }
}
