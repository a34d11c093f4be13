//! Compares the clocks of the hosts with each other, and with that of the operator. Pure.

use crate::cluster::facts::finding::{Report, Severity};
use crate::cluster::facts::model::{Facts, HostFacts};
use crate::inventory::Inventory;

/// Differences in seconds, the largest first. kubeadm dates certificates back by five minutes.
const DIFFERENCES: [(u64, &str); 3] = [(86_400, "a day"), (3000, "50 minutes"), (300, "five minutes")];

/// Compares all clocks with the one in the middle, so that a host whose clock is wrong is reported, and not all others.
pub(super) fn clocks(inv: &Inventory, facts: &Facts, report: &mut Report) {
    let mut offsets: Vec<(&String, &HostFacts)> = facts.hosts.iter().collect();
    offsets.sort_by_key(|(_, host)| host.clock_offset_ms);
    let Some(&(base, middle)) = offsets.get(offsets.len().saturating_sub(1) / 2) else { return };
    against_operator(middle, report.on(base));

    for (name, host) in offsets {
        // Each offset has an uncertainty, so only a difference beyond both uncertainties counts.
        let apart = host.clock_offset_ms.abs_diff(middle.clock_offset_ms);
        let doubt = host.clock_uncertainty_ms + middle.clock_uncertainty_ms;
        if apart.saturating_sub(doubt) > inv.preflight.clock_skew_ms {
            // Such a host gets its time servers and waits for them before it joins.
            let pool = inv.hosts.iter().find(|own| own.name == *name).and_then(|own| own.pool.as_deref());
            let is_set = host.is_new() && !inv.time_servers(pool).is_empty();
            report.on(name).add(
                if is_set { Severity::Warning } else { Severity::Error },
                format!("its clock differs from that of {base} by {apart} ms (uncertainty {doubt} ms)"),
                "run an NTP client (chrony) on every host against the same source",
            );
        }
    }
}

/// Either side may be wrong, so this is a warning. It has no exact number, because saved plans contain it.
fn against_operator(middle: &HostFacts, report: &mut Report) {
    let apart_s = middle.clock_offset_ms.unsigned_abs().saturating_sub(middle.clock_uncertainty_ms) / 1000;
    let Some((_, difference)) = DIFFERENCES.iter().find(|(seconds, _)| apart_s > *seconds) else { return };

    let direction = if middle.clock_offset_ms > 0 { "ahead of" } else { "behind" };
    report.warning(
        format!("the clocks of the hosts are more than {difference} {direction} that of this machine"),
        "compare `date -u` on both, and correct the wrong clock first: certificates get the time of the hosts",
    );
}
