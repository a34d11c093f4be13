//! Relays, which pass blobs between machines.

use super::effect::{broken, done, wrong_arguments};
use super::world::World;
use crate::core::Digest;
use crate::host::{Output, Script};
use crate::registry::Fetch;

/// The relay of a machine.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct FakeRelay {
    pub runs: bool,
    /// Its port is closed, or it sends other content.
    pub fails: bool,
    /// The bytes that the machine got from the operator.
    pub uploaded: u64,
    /// The machines from which it got blobs.
    pub sources: std::collections::BTreeSet<String>,
}

impl World {
    pub(super) fn relay_script(&mut self, name: &str, script: Script, args: &[&str], stdin: &[u8]) -> Output {
        let is_down = |name: &String| self.dead.contains(name) || self.cut_off.contains(name);
        let serves =
            |name: &String| self.machines.get(name).filter(|m| m.relay.runs && !m.relay.fails && !is_down(name));
        let fetched = match (script, args) {
            (Script::RelayEnd, []) | (Script::RelayStart, [_, _, "store", _, _]) => None,
            (Script::RelayStart, [_, _, address, _, _]) => {
                if self.machines.values().find(|m| m.address == *address).and_then(|m| serves(&m.name)).is_none() {
                    return broken(69, "no connection to the port");
                }
                None
            }
            (Script::RelayFetch, [_, source]) => {
                let order = serde_json::from_slice::<Fetch>(stdin).ok();
                let has =
                    |order: &Fetch| serves(&(*source).to_owned()).is_some_and(|m| m.blobs.contains_key(&order.digest));
                let Some(order) = order.filter(|order| has(order) || self.site_blobs.contains(&order.url)) else {
                    return broken(1, "the server does not answer");
                };
                Some(order)
            }
            _ => return wrong_arguments(script, args),
        };
        if script != Script::RelayEnd && self.lacks_space(name) {
            return broken(1, "No space left on device");
        }
        let Some(machine) = self.machines.get_mut(name) else { return broken(255, "no machine") };
        match (fetched, args) {
            (Some(order), [_, source]) => {
                machine.blobs.insert(order.digest, order.size);
                machine.relay.sources.insert((*source).to_owned());
            }
            (_, [hex, _, "store", _, ""]) => {
                machine.blobs.retain(|digest: &Digest, _| digest.hex() != *hex);
                machine.relay.runs = true;
            }
            _ => machine.relay.runs = script == Script::RelayStart,
        }
        done(std::env::consts::ARCH)
    }
}
