//! The lease of a machine, as `src/host/lease.sh` keeps it, and the Lease object.

use serde_json::{Value, json};

use super::effect::{broken, done};
use super::world::World;
use crate::core::node_paths::{CLAIM_FILE, LEASE_DIR};
use crate::host::{Answer, Output};

/// The lease of a machine.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct MachineLease {
    pub token: u64,
    id: String,
    /// When it expires, in seconds of the world.
    until: u64,
    description: String,
}

impl World {
    /// The answer to the probe `lease-object`.
    pub(super) fn read_lease_object(&self, name: &str) -> Answer {
        let is_installed = self.machines.get(name).is_some_and(|m| m.has("/etc/kubernetes/admin.conf"));
        let code = if is_installed { self.through_admin(name).map_or(1, |()| 0) } else { 3 };
        let list = json!({ "items": self.lease_object.as_slice() });
        if code == 0 { Answer::printed(format!("{}\n{list}\n", self.seconds)) } else { Answer::exited(code, "") }
    }

    /// Replaces the Lease object if the request has its current version.
    pub(super) fn write_lease_object(&mut self, name: &str, body: &[u8]) -> Output {
        if !self.database.alarms.is_empty() {
            return broken(1, "etcdserver: mvcc: database space exceeded");
        }
        let mut new: Value = serde_json::from_slice(body).unwrap_or_default();
        let version = |object: &Value| object["metadata"]["resourceVersion"].clone();
        if self.through_admin(name).is_err()
            || self.lease_object.as_ref().map(version).unwrap_or_default() != version(&new)
        {
            return broken(1, "the object has been modified");
        }
        new["metadata"]["resourceVersion"] = self.next_serial().to_string().into();
        self.lease_object = Some(new);
        done("")
    }

    /// The script that takes, renews and ends a lease.
    pub(super) fn lease(&mut self, name: &str, args: &[&str]) -> Output {
        let [_, _, action, token, id, earlier, seconds, description] = args else { return broken(2, "arguments") };
        let now = self.seconds;
        let Some(machine) = self.machines.get_mut(name) else { return broken(255, "no machine") };
        let (Ok(token), Ok(seconds)) = (token.parse::<u64>(), seconds.parse::<u64>()) else {
            return broken(2, "numbers");
        };
        let lease = &mut machine.lease;
        let left = lease.until.saturating_sub(now);
        let say = |state: &str, lease: &MachineLease, left: u64| {
            done(format!("{state} {} {left} {}\n", lease.token, lease.description))
        };
        match *action {
            "take" | "follow" => {
                let ours = lease.id == *id || earlier.split(' ').any(|e| !e.is_empty() && e == lease.id);
                if left > 0 && !ours && *action == "take" {
                    return say("held", lease, left);
                }
                let token = if lease.token > token || lease.token == token && lease.id != *id {
                    lease.token + 1
                } else {
                    token
                };
                *lease = MachineLease {
                    token,
                    id: (*id).to_owned(),
                    until: now + seconds,
                    description: (*description).to_owned(),
                };
                say("granted", lease, seconds)
            }
            "break" => {
                *lease = MachineLease { token: lease.token + 1, ..MachineLease::default() };
                say("free", lease, 0)
            }
            "show" => say(if left > 0 { "held" } else { "free" }, lease, left),
            _ if lease.token != token => say("lost", lease, left),
            "renew" => {
                lease.until = now + seconds;
                say("granted", lease, seconds)
            }
            _ => {
                lease.until = 0;
                let reply = say("free", lease, 0);
                if !machine.has(CLAIM_FILE) {
                    machine.remove_below(LEASE_DIR);
                }
                reply
            }
        }
    }
}
