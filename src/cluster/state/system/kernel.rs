//! Kernel modules and swap.

use crate::core::error::{Error, Result};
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
pub fn module_state(answer: &Answer) -> Result<ModuleState> {
    match answer.output()?.trim() {
        "present" => Ok(ModuleState::Present),
        "loadable" => Ok(ModuleState::Loadable),
        "missing" => Ok(ModuleState::Missing),
        _ => Err(Error::failed("the answer lacks the state of the module")),
    }
}

/// Whether swap is off now and stays off after a reboot.
pub(crate) fn swap_is_off(answer: &Answer) -> bool {
    answer.output().is_ok_and(|devices| devices.trim().is_empty())
}
