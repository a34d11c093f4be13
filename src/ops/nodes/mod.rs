//! Removes, replaces, reboots and resets nodes.

pub(super) mod leave;
pub(super) mod reboot;
pub(super) mod repair;
pub(super) mod reset;
