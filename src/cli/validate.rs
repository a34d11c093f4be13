//! `provision validate`

use std::io::Write as _;
use std::path::Path;

use serde::Serialize;

use crate::core::error::{Context, Error, Result};
use crate::core::version::DEFAULT_VERSION;
use crate::inventory::{self, Diagnostic, Inventory, Node, Role, SudoMethod};
use crate::report::streams;

/// The output of `--format json`.
#[derive(Debug, Serialize)]
struct Report<'a> {
    file: String,
    ok: bool,
    diagnostics: Vec<&'a Diagnostic>,
    /// The number of diagnostics that are not listed.
    #[serde(skip_serializing_if = "Option::is_none")]
    more_diagnostics: Option<usize>,
    notes: Vec<String>,
    /// Null when the inventory is invalid.
    inventory: Option<InventoryView>,
}

#[derive(Debug, Serialize)]
struct InventoryView {
    cluster: ClusterView,
    nodes: Vec<NodeView>,
}

#[derive(Debug, Serialize)]
struct ClusterView {
    name: String,
    version: String,
    /// `host:port`
    endpoint: String,
}

/// A host, merged with its defaults and its pool. Names of files and variables with secrets are not included.
#[derive(Debug, Serialize)]
struct NodeView {
    name: String,
    address: String,
    role: Role,
    pool: Option<String>,
    user: String,
    ssh_address: String,
    port: u16,
    sudo: SudoMethod,
    labels: std::collections::BTreeMap<String, String>,
    taints: Vec<String>,
}

impl From<&Inventory> for InventoryView {
    fn from(inventory: &Inventory) -> Self {
        Self {
            cluster: ClusterView {
                name: inventory.cluster.name.clone(),
                version: inventory.cluster.version.to_string(),
                endpoint: inventory.api_endpoint().authority(),
            },
            nodes: inventory.all_machines().into_iter().map(Into::into).collect(),
        }
    }
}

impl From<Node> for NodeView {
    fn from(node: Node) -> Self {
        Self {
            name: node.name,
            address: node.address.to_string(),
            role: node.role,
            pool: node.pool,
            user: node.ssh.user,
            ssh_address: node.ssh.address,
            port: node.ssh.port,
            sudo: node.ssh.sudo.method,
            labels: node.labels,
            taints: node.taints,
        }
    }
}

/// Checks the inventory at `path`. Warnings go to stderr and a summary to stdout. With `json`, stdout gets one object,
/// also for an invalid inventory.
///
/// # Errors
/// [`crate::core::error::Kind::Invalid`] when the inventory is invalid.
pub fn validate(path: &Path, json: bool) -> Result<()> {
    if !json {
        let loaded = inventory::load(path)?;
        let text = loaded.text.clone();
        let loaded = loaded.strict().map_err(|found| inventory::invalid(path, &text, &found))?;
        let shown = inventory::render_for_stderr(&path.display().to_string(), &loaded.text, &loaded.warnings);
        std::io::stderr().write_all(shown.as_bytes()).context(|| "failed to write to stderr".into())?;
        let notes = notes(&loaded.inventory);
        streams::print_document(&(summary(path, &loaded.inventory) + &notes));
        return Ok(());
    }
    let text = inventory::read(path)?;
    let (diagnostics, inventory) = match inventory::parse_at(path, &text).and_then(inventory::Loaded::strict) {
        Ok(loaded) => (loaded.warnings, Some(loaded.inventory)),
        Err(diagnostics) => (diagnostics, None),
    };
    let (diagnostics, more) = inventory::reported(&diagnostics);
    let report = Report {
        file: path.display().to_string(),
        ok: inventory.is_some(),
        diagnostics,
        more_diagnostics: (more > 0).then_some(more),
        notes: inventory.as_ref().map(notes).unwrap_or_default().lines().map(str::to_owned).collect(),
        inventory: inventory.as_ref().map(Into::into),
    };
    let mut out = serde_json::to_string_pretty(&report).context(|| "failed to write JSON".into())?;
    out.push('\n');
    streams::print_document(&out);
    match inventory {
        Some(_) => Ok(()),
        None => Err(Error::invalid(format!("the inventory {} is not valid", path.display()))
            .hint("the diagnostics are in the JSON on stdout")),
    }
}

fn summary(path: &Path, inventory: &Inventory) -> String {
    let control_planes = inventory.control_planes().len();
    let workers = inventory.hosts.iter().filter(|host| host.role.is_worker()).count();
    format!(
        "{} is valid: cluster {}, Kubernetes {}, {control_planes} control plane{}, {} worker{}, API at {}\n",
        path.display(),
        inventory.cluster.name,
        inventory.cluster.version,
        plural(control_planes),
        workers,
        plural(workers),
        inventory.api_endpoint().authority(),
    )
}

/// Lines about what is valid, and may surprise later.
fn notes(inventory: &Inventory) -> String {
    let mut notes = never_run(inventory) + &inventory.notes_on_packages() + inventory.note_on_workloads();
    notes.extend(crate::bundle::unfixed_versions(inventory).iter().map(|warning| format!("Note: {warning}\n")));

    if let Ok(version) = inventory.cluster.version.parsed() {
        if version.is_past_its_end(&chrono::Utc::now().date_naive().to_string()) {
            notes +=
                &format!("Note: Kubernetes 1.{} is past its end of life, and gets no security fixes\n", version.minor);
        } else if version.minor > DEFAULT_VERSION.minor {
            notes += &format!("Note: Kubernetes 1.{} never ran on a cluster of provision\n", version.minor);
        }
    }
    if inventory.runtime.containerd_version.as_ref().is_some_and(|version| version.starts_with("1.")) {
        notes += "Note: containerd 1 is past its end of life\n";
    }
    if inventory.trust.signers.is_empty() && inventory.trust.allow_unsigned_bundle.is_none() {
        notes += "Note: every bundle is refused until [[trust.signers]] has a key of `provision bundle keygen`\n";
    }
    notes
}

/// A line with the components whose programs have not run on a cluster of provision, or nothing.
fn never_run(inventory: &Inventory) -> String {
    let untried = inventory.platform.entries().filter(|entry| entry.tested.state < inventory::Tested::Installed);
    let names: Vec<String> = untried.map(|entry| format!("{} ({})", entry.name, entry.tested.state.tier())).collect();
    if names.is_empty() {
        return String::new();
    }
    format!(
        "Note: these components never ran on a cluster of provision; try them on a test cluster: {}\n",
        names.join(", ")
    )
}

fn plural(count: usize) -> &'static str {
    if count == 1 { "" } else { "s" }
}
