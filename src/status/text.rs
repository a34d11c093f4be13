//! The status as text: 24 lines of 80 columns for a small cluster, and not many more for a large one.

use std::collections::BTreeMap;
use std::fmt::Write as _;

use super::hosts::{Health, HostRow};
use super::model::Status;

/// In clusters with more hosts than this, healthy workers are shown as one number for each pool.
const ROWS: usize = 12;
/// The maximum number of differences that are shown.
const FOUND: usize = 6;

/// Returns the status as text. `all`: show every host and every difference.
#[must_use]
pub fn text(status: &Status, all: bool) -> String {
    let mut out = String::new();
    let line = |out: &mut String, key: &str, words: &str| {
        let _ = writeln!(out, "{key:<11} {words}");
    };
    let word = match status.health() {
        _ if status.stopped => "STOPPED",
        Health::Healthy => "HEALTHY",
        Health::Attention => "HEALTHY, needs attention",
        Health::Bare | Health::Bad => "NOT HEALTHY",
    };
    line(&mut out, "cluster", &format!("{}: {word}", status.cluster));
    if let Some(outage) = &status.outage {
        line(&mut out, "CAUSE", &outage.cause);
        line(&mut out, "NEXT", &outage.next);
    }
    for words in &status.unfinished {
        line(&mut out, "UNFINISHED", words);
    }
    line(&mut out, "API", &status.api_words());
    line(&mut out, "Kubernetes", &status.version_words());
    line(&mut out, "etcd", &status.etcd_words());
    for words in status.space_words() {
        line(&mut out, "etcd space", &words);
    }
    line(&mut out, "certificate", &status.certificate_words());
    for (key, words) in std::iter::once("backup").chain(std::iter::repeat("")).zip(status.backup_words()) {
        line(&mut out, key, &words);
    }
    for words in &status.missing {
        line(&mut out, "missing", words);
    }
    line(&mut out, "inventory", status.inventory.get(..19).unwrap_or(&status.inventory));
    line(&mut out, "last", &status.last_words());
    out.push('\n');
    let (shown, counted): (Vec<&HostRow>, Vec<&HostRow>) = status
        .hosts
        .iter()
        .partition(|h| all || status.hosts.len() <= ROWS || !h.role.is_worker() || h.health != Health::Healthy);
    table(&mut out, &shown, status.outage.is_some());
    let mut pools: BTreeMap<&str, usize> = BTreeMap::new();
    for host in &counted {
        *pools.entry(host.pool.as_deref().unwrap_or("without a pool")).or_default() += 1;
    }
    for (pool, count) in pools {
        let of = status.hosts.iter().filter(|h| h.role.is_worker());
        let of = of.filter(|h| h.pool.as_deref().unwrap_or("without a pool") == pool).count();
        let _ = writeln!(out, "  {count} of {of} workers {pool} are healthy (-v shows each)");
    }
    for name in &status.not_in_inventory {
        let _ = writeln!(out, "? {name}: in the cluster, not in the inventory");
    }
    // In an outage, all of them are unknown for the same cause.
    let components = if status.outage.is_some() { &[] } else { status.components.as_slice() };
    if !components.is_empty() {
        out.push('\n');
    }
    for row in components {
        let lines = row.problems.iter().map(String::as_str).chain(row.problems.is_empty().then_some("healthy"));
        for words in lines.take(if all { usize::MAX } else { 1 }) {
            let note = row.note.as_ref().map(|note| format!("; {note}")).unwrap_or_default();
            let _ = writeln!(out, "{} {}: {words}{note}", mark(row.health), row.label());
        }
    }
    out.extend(status.dead_extensions.iter().map(|words| format!("! {words}\n")));
    let most = if all { usize::MAX } else { FOUND };
    if !status.drift.is_empty() {
        let _ = writeln!(out, "\ndiffers from the inventory, and `provision apply` does not change it:");
    }
    for drift in status.drift.iter().take(most) {
        let _ = writeln!(out, "! {}: {}: {}", drift.host, drift.what, drift.found);
    }
    if status.drift.len() > most {
        let _ = writeln!(out, "  {} more (-v shows each)", status.drift.len() - most);
    }
    out
}

fn table(out: &mut String, rows: &[&HostRow], is_outage: bool) {
    let header = ["host", "address", "role", "ready", "kubelet", "etcd", "days", "state"].map(str::to_owned);
    *out += &aligned(header, rows.iter().map(|row| (mark(row.health), cells(row, is_outage))));
}

/// Returns a table, with a mark before each row.
pub(super) fn aligned<const N: usize>(header: [String; N], rows: impl Iterator<Item = (char, [String; N])>) -> String {
    let rows: Vec<(char, [String; N])> = std::iter::once((' ', header)).chain(rows).collect();
    let widths: [usize; N] =
        std::array::from_fn(|n| rows.iter().map(|(_, row)| row[n].chars().count()).max().unwrap_or(0));
    let line = |(mark, row): &(char, [String; N])| {
        let columns: String = row.iter().zip(widths).map(|(cell, width)| format!("{cell:<width$} ")).collect();
        format!("{mark} {columns}").trim_end().to_owned() + "\n"
    };
    rows.iter().map(line).collect()
}

pub(super) fn mark(health: Health) -> char {
    match health {
        Health::Healthy => ' ',
        Health::Attention => '!',
        Health::Bare => '-',
        Health::Bad => 'x',
    }
}

fn cells(row: &HostRow, is_outage: bool) -> [String; 8] {
    let yes = |b: bool| if b { "yes" } else { "no" }.to_owned();
    let none = || "-".to_owned();
    // The cause of an outage is at the top, and is the same for all hosts.
    let state = if is_outage && row.state.starts_with("down: ") { "down" } else { row.state_words() };
    let state = std::iter::once(state.to_owned()).chain(row.notes()).collect::<Vec<_>>().join(", ");
    [
        row.name.clone(),
        row.address.clone(),
        row.role_name().to_owned(),
        row.ready.map_or_else(none, yes),
        row.kubelet.clone().map_or_else(none, |k| if row.skew { format!("{k}*") } else { k }),
        if row.etcd_leader { "leader".to_owned() } else { row.etcd.map_or_else(none, str::to_owned) },
        row.certificate_days.map_or_else(none, |d| d.to_string()),
        state,
    ]
}
