//! The firewall rules of provision on a machine.

use super::effect::{broken, done, wrong_arguments};
use super::machine::Machine;
use super::world::World;
use crate::action::FIREWALL_UNIT;
use crate::cluster::state::network::firewall::version_of;
use crate::core::node_paths::{FIREWALL_RULES, FIREWALL_UNIT_FILE};
use crate::host::{Output, Script};

/// A timer ends after this number of calls to the machine.
const TIMER: u32 = 12;

/// The table of provision in a machine's kernel.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct FakeFirewall {
    /// The version of the loaded rules.
    pub loaded: Option<String>,
    /// The number of calls until the machine restores its previous rules.
    pub undo_in: Option<u32>,
    /// Rules that contain this text refuse new connections of provision.
    pub locks_out: Option<String>,
    refuses: bool,
}

impl Machine {
    fn load_rules(&mut self, text: &str) {
        self.firewall.loaded = Some(version_of(text).to_owned()).filter(|version| !version.is_empty());
        self.firewall.refuses = self.firewall.locks_out.as_ref().is_some_and(|part| text.contains(part.as_str()));
    }

    /// Loads the rules that the machine keeps, or none.
    pub(super) fn kept_rules(&mut self) {
        self.firewall.undo_in = None;
        let text = self.text(FIREWALL_RULES);
        self.load_rules(&text);
    }

    /// Counts a call, and restores the previous rules when the timer has ended.
    pub(super) fn count_for_firewall(&mut self) {
        match &mut self.firewall.undo_in {
            Some(0) => self.kept_rules(),
            Some(left) => *left -= 1,
            None => {}
        }
    }

    /// Whether the machine refuses new connections.
    #[must_use]
    pub fn refuses_connections(&self) -> bool {
        self.firewall.refuses
    }
}

impl World {
    pub(super) fn firewall_script(&mut self, name: &str, script: Script, args: &[&str], now: u64) -> Output {
        let Some(m) = self.machines.get_mut(name) else { return broken(255, "no machine") };
        match (script, args) {
            (Script::FirewallTry, [file, ..]) => {
                let text = m.text(file);
                m.load_rules(&text);
                m.firewall.undo_in = Some(TIMER);
            }
            (Script::FirewallConfirm, [file, version]) => {
                if m.firewall.loaded.as_deref() != Some(*version) {
                    return broken(1, "the tests took too long");
                }
                let text = m.text(file);
                m.write(FIREWALL_RULES, text.as_bytes(), 0o644, now);
                m.files.remove(*file);
                m.kept_rules();
                m.reloaded = now;
                m.start(FIREWALL_UNIT, now);
                m.units.entry(FIREWALL_UNIT.into()).or_default().enabled = true;
            }
            (Script::FirewallUndo, _) => m.kept_rules(),
            (Script::FirewallRemove, _) => {
                m.units.remove(FIREWALL_UNIT);
                m.files.retain(|path, _| path != FIREWALL_RULES && path != FIREWALL_UNIT_FILE);
                m.kept_rules();
            }
            (_, args) => return wrong_arguments(script, args),
        }
        done("")
    }

    /// The answer to the probe `firewall-table`.
    pub(super) fn firewall_table(&self, name: &str, version: &str) -> String {
        match self.machines.get(name).and_then(|m| m.firewall.loaded.as_deref()) {
            Some(loaded) if loaded == version => "table same\n".into(),
            Some(_) => "table\n".into(),
            None => String::new(),
        }
    }
}
