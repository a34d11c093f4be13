//! Checks of the world by tests, after every change and in the middle of operations that take a while.

use std::fmt;
use std::sync::Arc;

use super::world::World;
use crate::host::{Command, Script};

/// What changed the world.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Cause {
    /// A call over a connection, so a change by the program.
    Call,
    /// A machine lost its connection or its power, or was changed manually.
    Accident,
}

type Check = dyn Fn(&World, Cause) -> Vec<String> + Send + Sync;

/// Checks the world after every change and in the middle of operations that take a while. The texts that it returns are
/// recorded as violations.
#[derive(Clone, Default)]
pub struct Watch(Option<Arc<Check>>);

impl Watch {
    /// Creates a watch from a function that returns violations.
    #[must_use]
    pub fn new(check: impl Fn(&World, Cause) -> Vec<String> + Send + Sync + 'static) -> Self {
        Self(Some(Arc::new(check)))
    }
}

/// A watch is not part of the state of a world.
impl PartialEq for Watch {
    fn eq(&self, _: &Self) -> bool {
        true
    }
}

impl fmt::Debug for Watch {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(if self.0.is_some() { "Watch(on)" } else { "Watch(off)" })
    }
}

impl World {
    /// Checks the world and records the violations.
    pub fn show(&mut self, cause: Cause) {
        if cause == Cause::Accident {
            self.overtake_resyncs();
        }

        if let Some(check) = self.watch.0.clone() {
            let found = check(self, cause);
            self.violations.extend(found);
        }
    }

    /// Turns a machine off until it is [revived](Self::revive): nothing on it runs, and it does not answer.
    pub fn die(&mut self, name: &str) {
        self.dead.insert(name.to_owned());
    }

    /// Turns on a machine that lost its power.
    pub fn revive(&mut self, name: &str) {
        if self.dead.remove(name) {
            let now = self.tick();
            if let Some(machine) = self.machines.get_mut(name) {
                machine.reboot(now);
            }
        }
    }

    /// Whether the machine has power and its static pods are not being replaced.
    #[must_use]
    pub fn is_running(&self, name: &str) -> bool {
        !self.dead.contains(name) && !self.restarting.contains(name) && !self.resyncs_now(name)
    }

    /// Whether a command stops the API server or etcd of a control plane while it runs.
    pub(super) fn restarts(&self, name: &str, command: &Command) -> bool {
        let Some((script, args)) = command.as_script() else { return false };
        let down = match (script, args.as_slice()) {
            (Script::KubeadmUpgrade, [.., phases]) => *phases == "all",
            (Script::ControlPlaneSettings, [.., upgrade]) => !upgrade.is_empty(),
            (Script::StaticPodRestart, [component, ..]) => matches!(*component, "etcd" | "kube-apiserver"),
            _ => false,
        };
        down && self.etcd.contains_key(name)
    }
}
