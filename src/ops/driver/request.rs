//! The options of every command that changes a cluster.

use std::path::PathBuf;

use super::consent::Given;
use crate::engine::Hold;
use crate::plan::Change;

/// What the user requests.
#[derive(Debug, Clone, Default)]
pub struct Request {
    /// Show the plan, and change nothing.
    pub dry_run: bool,
    /// Write the plan to this file, and change nothing.
    pub save: Option<PathBuf>,
    /// Carry out the plan in this file.
    pub saved: Option<PathBuf>,
    /// Only store the bundle on the hosts, and check the plan.
    pub prepare: bool,
    /// Where the run ends, although its plan has more steps.
    pub hold: Option<Hold>,
    /// The ticket and the window.
    pub change: Change,
    pub given: Given,
    /// The values of `--limit`.
    pub limit: Vec<String>,
}

impl Request {
    pub(in crate::ops) fn changes(&self) -> bool {
        !self.dry_run && self.save.is_none()
    }
}
