//! Finds container runtimes that provision did not install. Pure.

use super::Subject;
use crate::cluster::facts::finding::{Report, Severity};

/// Reports each other runtime. It is an error until provision has changed the host, unless the inventory accepts it.
pub(super) fn other_runtimes(subject: &Subject<'_>, report: &mut Report) {
    let &Subject { inv, node, host, .. } = subject;
    let (severity, remedy) = match (inv.runtime.allow_other_runtime.is_some(), host.state.claim.is_some()) {
        (true, true) => return,
        (true, false) => (
            Severity::Warning,
            "apply replaces containerd and its configuration, and restarts it; reset restores them and keeps the data",
        ),
        (false, claimed) => (
            if claimed { Severity::Warning } else { Severity::Error },
            "uninstall it and move its data away; or set allow_other_runtime = \"I accept that containerd is replaced\" \
             in [runtime]",
        ),
    };
    let is_adopted = inv.adopt.contains_key(&node.name) && host.state.kubelet_conf;
    for (name, evidence) in host.other_runtimes.iter().filter(|(name, _)| !is_adopted || *name != "containerd") {
        report.add(severity, format!("it has {name}, which provision did not install: {evidence}"), remedy);
    }
}
