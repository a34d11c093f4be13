//! Reads a kubeadm cluster that provision did not install, and describes it as an inventory. No host is changed.

use std::collections::BTreeMap;
use std::io::Write as _;
use std::path::{Path, PathBuf};

use serde_json::{Value, json};

use super::driver::env::Env;
use super::survey::Hosts;
use crate::backup::ENCRYPTION_CONFIG;
use crate::cluster::adoption::{
    Draft, FoundCluster, FoundNode, Manifests, Report, Verdict, cluster_probe, compare_pods, describe_cluster,
    describe_nodes, manifests, manifests_probe, node_probes, normalize, take_arguments, take_component_files,
    take_patches,
};
use crate::cluster::facts::{Severity, observe, preflight};
use crate::core::error::{Context as _, Error, Result};
use crate::core::secret::SecretText;
use crate::host::{Answer, Probe};
use crate::inventory::{self, Check, Diagnostic, Inventory, NO_ENCRYPTION, Node};

/// The cluster to read.
#[derive(Debug, Clone)]
pub struct Adopt {
    /// Where SSH listens on one control plane.
    pub address: String,
    /// `[defaults]` of the inventory.
    pub defaults: Value,
    /// A part of an inventory that the new one includes, relative to `dir`.
    pub include: Option<PathBuf>,
    /// The name of the cluster, when it is not that of kubeadm's configuration.
    pub name: Option<String>,
    /// The directory of the new inventory.
    pub dir: PathBuf,
    /// The name of the directory in `dir` for the copies of files.
    pub files: String,
}

/// What `provision adopt` writes.
#[derive(Debug)]
pub struct Adopted {
    /// The text of the inventory.
    pub text: String,
    /// The files that it names, by their path relative to it.
    pub copies: BTreeMap<String, SecretText>,
    /// Whether it names a signer of bundles.
    pub has_signers: bool,
}

impl Adopt {
    fn draft(&self) -> Draft {
        let mut draft = Draft::default();
        draft.directory.clone_from(&self.files);
        draft.set(&["include"], self.include.as_ref().map(|path| json!([path.to_string_lossy()])));
        draft.set(&["defaults"], self.defaults.clone());
        draft
    }

    /// An inventory that only reaches the first control plane.
    ///
    /// Errors (`Invalid`): the address, the login or the included file is wrong.
    pub fn entry(&self) -> Result<Inventory> {
        let mut draft = self.draft();
        // Both major versions of containerd are valid with this one.
        draft.set(&["cluster"], json!({ "name": "adopt", "version": "1.33.0" }));
        draft.set(&["endpoint", "mode"], "first-node");
        draft.set(
            &["hosts"],
            json!([{ "name": "control-plane", "address": "192.0.2.1", "ssh_address": self.address, "role": "both" }]),
        );
        let text = draft.text()?;
        load(&self.dir, &text)?.map_err(|found| inventory::invalid(Path::new("of the options"), &text, &found))
    }

    /// Returns the report, and the inventory unless something prevents the adoption.
    ///
    /// Errors: the first control plane does not answer, or is none.
    pub async fn read(&self, env: &Env) -> Result<(Report, Option<Adopted>)> {
        let mut entry = self.entry()?.nodes();
        if entry.len() != 1 {
            return Err(Error::invalid("the file of --with has hosts").hint("remove them: the cluster lists its nodes"));
        }
        entry.iter_mut().for_each(|node| node.name.clone_from(&self.address));
        let answer = ask(&env.connect(&entry).await?, &self.address, cluster_probe()).await?;
        let cluster = FoundCluster::read(&answer).map_err(|e| {
            Error::failed("failed to read the cluster; nothing was changed")
                .on(&self.address)
                .source(e)
                .hint("name a control plane of a kubeadm cluster whose API answers")
        })?;
        let mut draft = self.draft();
        describe_cluster(&mut draft, &cluster, self.name.as_deref());
        let inv = self.complete(env, &mut draft, &cluster).await?.filter(|_| draft.report.refusals() == 0);
        if let Some(inv) = &inv {
            decline_defaults(&mut draft, inv);
        }
        let (text, copies) = (draft.text()?, draft.copies);
        Ok((draft.report, inv.map(|inv| Adopted { text, copies, has_signers: !inv.trust.signers.is_empty() })))
    }

    /// Reads the nodes. `None` when a refusal in the report prevents the remaining checks.
    async fn complete(&self, env: &Env, draft: &mut Draft, cluster: &FoundCluster) -> Result<Option<Inventory>> {
        let Some(inv) = self.valid(draft)? else { return Ok(None) };
        env.console.message(&format!("reading {} nodes", inv.hosts.len()));
        let hosts = env.connect(&inv.nodes()).await?;
        for (name, key) in hosts.iter().filter_map(|(name, host)| Some((name, host.host_key()?))) {
            draft.set_of_host(name, "host_key", key);
        }
        let probes = node_probes(cluster);
        let asked = hosts.keys().map(|name| (name.clone(), probes.clone())).collect();
        let mut nodes = BTreeMap::new();
        for (name, answers) in observe(&hosts, &asked, env.probing.concurrency).await? {
            let answers: Vec<Answer> = probes.iter().filter_map(|probe| answers.get(probe).cloned()).collect();
            match FoundNode::read(&answers) {
                Ok(node) => _ = nodes.insert(name, node),
                Err(_) => {
                    draft.refuse(&name, unread("the node", answers.last()), "repair it, or remove it from the cluster")
                }
            }
        }
        let is_comparable = normalize(draft, &inv, cluster, &mut nodes);
        take_component_files(draft, &mut nodes);
        describe_nodes(draft, &inv, cluster, &nodes);
        // With this gate, kubeadm creates users and changes the owners of files.
        let is_rootless = inv.kubeadm.feature_gates.get("RootlessControlPlane") == Some(&true);
        let planes: Vec<(Node, &FoundNode)> = inv
            .control_planes()
            .into_iter()
            .filter_map(|node| nodes.get(&node.name).map(|found| (node, found)))
            .collect();
        let Some((first, found)) = planes.first().filter(|_| is_comparable && !is_rootless) else { return Ok(None) };
        env.console.message("comparing the static pods with those of kubeadm");
        for take in [take_arguments, take_patches] {
            let Some(inv) = self.valid(draft)? else { return Ok(None) };
            let Some(pods) = created(draft, &inv, &hosts, first).await? else { return Ok(None) };
            take(draft, &found.pods, &pods);
        }
        let Some(inv) = self.valid(draft)? else { return Ok(None) };
        for (node, found) in &planes {
            if let Some(pods) = created(draft, &inv, &hosts, node).await? {
                compare_pods(draft, &node.name, &found.pods, &pods);
            }
        }
        draft.finish();
        let Some(inv) = self.valid(draft)? else { return Ok(None) };
        // The probes of a plan leave a cache in /run, so they are sent only to a cluster that can be adopted.
        if draft.report.refusals() == 0 {
            let findings = preflight(&inv, &env.gather(&inv, &hosts).await?);
            // The routes of the cluster's own pod network overlap its networks.
            for finding in findings.iter().filter(|finding| finding.check != Check::Network) {
                let verdict = if finding.severity == Severity::Error { Verdict::Refused } else { Verdict::Kept };
                let what = format!("preflight check {}: {}", finding.check.name(), finding.message);
                draft.report.add(verdict, &finding.host, what, &finding.remedy);
            }
        }
        Ok(Some(inv))
    }

    /// The draft as an inventory. Its errors become refusals.
    fn valid(&self, draft: &mut Draft) -> Result<Option<Inventory>> {
        let text = draft.text()?;
        let found = match load(&self.dir, &text)? {
            Ok(inv) => return Ok(Some(inv)),
            Err(found) => found,
        };
        for wrong in found.iter().filter(|d| d.severity == inventory::Severity::Error) {
            let place = wrong.file.as_ref().map_or_else(|| key_at(&text, wrong.line), |file| file.name.clone());
            draft.refuse("", format!("an inventory cannot have {place}: {}", wrong.message), &wrong.help);
        }
        Ok(None)
    }
}

/// An adoption keeps the settings of the API servers, so the inventory declines the defaults that would change them.
fn decline_defaults(draft: &mut Draft, inv: &Inventory) {
    let security = &inv.security;
    let mut decline = |key: &str, value: Value, what: &str| {
        draft.set(&["security", key], value);
        let remedy = format!("after the adoption, remove security.{key} from the inventory, and run `provision apply`");
        draft.report.add(Verdict::Kept, "", what, &remedy);
    };

    if !inv.configures_api_server(ENCRYPTION_CONFIG) && !inv.protection.declines_encryption {
        decline("encryption", json!(NO_ENCRYPTION), "etcd has the Secrets in plain text");
    }
    if !inv.configures_api_server("audit-") && security.audit_log.is_none() {
        decline("audit_log", json!(false), "the API servers write no audit log");
    }
}

async fn ask(hosts: &Hosts, name: &str, probe: Probe) -> Result<Answer> {
    let host = hosts.get(name).ok_or_else(|| Error::failed("the host is not connected").on(name))?;
    Ok(host.probe(&[probe]).await?.pop().unwrap_or(Answer::Absent))
}

/// The static pods that kubeadm creates on a control plane. A failure becomes a refusal.
async fn created(draft: &mut Draft, inv: &Inventory, hosts: &Hosts, node: &Node) -> Result<Option<Manifests>> {
    let answer = ask(hosts, &node.name, manifests_probe(inv, node)?).await?;
    let pods = manifests(&answer).ok().filter(|pods| !pods.is_empty());
    if pods.is_none() {
        let remedy = "check that kubeadm and `unshare -m` work on the host";
        draft.refuse(&node.name, unread("the static pods that kubeadm creates", Some(&answer)), remedy);
    }
    Ok(pods)
}

fn unread(what: &str, answer: Option<&Answer>) -> String {
    let said = answer
        .filter(|answer| answer.output().is_err())
        .map_or("the answer is damaged", |answer| answer.transcript().1);
    let last: Vec<&str> = said.lines().rev().take(2).collect();
    format!("failed to read {what}: {}", last.into_iter().rev().collect::<Vec<_>>().join("; "))
}

/// The table and the key of a line, without its value.
fn key_at(text: &str, line: usize) -> String {
    let before: Vec<&str> = text.lines().take(line).collect();
    let table = before.iter().rfind(|line| line.starts_with('[')).copied().unwrap_or_default();
    let key = before.last().and_then(|line| line.split_once(" = ")).unwrap_or_default().0;
    format!("{table} {key}").trim().to_owned()
}

/// Loads a text as an inventory in `dir`. Only a file on disk gets the settings of `ssh_config`.
fn load(dir: &Path, text: &str) -> Result<std::result::Result<Inventory, Vec<Diagnostic>>> {
    let writing = || format!("failed to write to the directory {}", dir.display());
    let mut file = tempfile::Builder::new().prefix(".adopt-").tempfile_in(dir).context(writing)?;
    file.write_all(text.as_bytes()).context(writing)?;
    match inventory::parse_at(file.path(), text) {
        Ok(_) => Ok(Ok(inventory::load_without_defaults(file.path())?.inventory)),
        Err(found) => Ok(Err(found)),
    }
}
