//! Kernel modules and swap.

use crate::host::{Answer, Probe, Query};

/// The state of a kernel module.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum ModuleState {
    /// Loaded or built in.
    Present,
    /// `modprobe` can load the module.
    Loadable,
    /// The kernel does not have the module.
    Missing,
}

/// The probe for the state of a module.
#[must_use]
pub fn module_probe(module: &str) -> Probe {
    Query::Module.probe(&[module])
}

/// Reads the answer to [`module_probe`].
#[must_use]
pub fn module_state(answer: &Answer) -> ModuleState {
    match answer {
        Answer::Shell { code: 0, stdout, .. } if stdout.trim() == "present" => ModuleState::Present,
        Answer::Shell { code: 0, stdout, .. } if stdout.trim() == "loadable" => ModuleState::Loadable,
        _ => ModuleState::Missing,
    }
}

/// Whether swap is off now and stays off after a reboot.
pub(crate) fn swap_is_off(answer: &Answer) -> bool {
    matches!(answer, Answer::Shell { code: 0, stdout, .. } if stdout.trim().is_empty())
}
