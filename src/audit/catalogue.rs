//! The items of an audit, read from `bundles/audit/`.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

use crate::core::error::{Context as _, Error, Result};

const CIS: &str = include_str!("../../bundles/audit/cis.toml");
const STIG: &str = include_str!("../../bundles/audit/stig.toml");

/// A list of items that provision has.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default, clap::ValueEnum)]
pub enum Benchmark {
    /// The CIS Kubernetes Benchmark
    #[default]
    Cis,
    /// The Kubernetes STIG of DISA
    Stig,
}

/// A list of items.
#[derive(Debug, Clone, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Catalogue {
    /// The name and version of the list whose numbers the items have.
    pub benchmark: String,
    /// The topics of the items.
    #[serde(default)]
    pub topics: BTreeMap<String, Topic>,
    /// The items, in the order of their numbers.
    pub items: Vec<Item>,
}

/// What the items of a topic protect, and the controls of other frameworks that they support.
#[derive(Debug, Clone, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Topic {
    /// The name for people.
    pub title: String,
    /// NIST SP 800-53.
    pub nist_800_53: Vec<String>,
    /// NIST SP 800-190.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub nist_800_190: Option<String>,
    /// PCI DSS 4.0.
    pub pci_dss_4: String,
    /// ISO/IEC 27001:2022, annex A.
    pub iso_27001: String,
    /// SOC 2.
    pub soc_2: String,
    /// HIPAA, 45 CFR.
    pub hipaa: String,
    /// GDPR, article.
    pub gdpr: String,
}

/// The hosts to which an item applies.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum On {
    /// The control planes.
    #[default]
    ControlPlane,
    /// All nodes.
    Node,
    /// The nodes that are not control planes.
    Worker,
    /// The objects in the API, which one control plane reads.
    Api,
}

/// Who owns a file.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum Owner {
    /// root:root.
    Root,
    /// Any user but root.
    Other,
}

/// An argument of a component of the control plane.
#[derive(Debug, Clone, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Argument {
    /// The component, like `kube-apiserver`.
    pub of: String,
    /// The argument without dashes.
    pub name: String,
}

/// One item.
#[derive(Debug, Clone, Default, Deserialize)]
#[serde(deny_unknown_fields, default)]
pub struct Item {
    /// Its number in the benchmark.
    pub id: String,
    /// What holds when it passes.
    pub title: String,
    /// The key of its topic.
    pub topic: String,
    /// The hosts to which it applies. Items about the kubelet's configuration apply to all nodes.
    pub on: On,
    /// The first minor version of Kubernetes to which it does not apply.
    pub before: Option<u32>,
    /// Evidence: that of these items of the CIS benchmark, in addition to its own. The first one gives the title, the topic
    /// and the remedy that this item does not have.
    pub like: Vec<String>,
    /// The items that `like` names.
    #[serde(skip)]
    pub others: Vec<Item>,
    /// Evidence: these files and directories, as far as they exist. One of them must exist.
    pub files: Vec<String>,
    /// The most permissions that the files may have, in octal.
    pub mode: Option<String>,
    /// The owner of the files.
    pub owner: Option<Owner>,
    /// Evidence: the value of an argument.
    pub argument: Option<Argument>,
    /// Evidence: a field of the kubelet's configuration in use, like `authentication.anonymous.enabled`.
    pub kubelet: Option<String>,
    /// Evidence: the output of a read-only script, `audit.sh NAME ARGUMENTS` in `src/cluster/state`.
    pub script: Option<String>,
    /// A person has to judge it.
    pub manual: bool,
    /// The value when the argument or field is not set.
    pub default: Option<String>,
    /// Whether the value must, or must not, be set.
    pub set: Option<bool>,
    /// The allowed values.
    pub is: Vec<String>,
    /// Values that are not allowed.
    pub not: Vec<String>,
    /// What the list must contain.
    pub has: Option<String>,
    /// What the list must not contain.
    pub lacks: Option<String>,
    /// The smallest allowed number.
    pub at_least: Option<u64>,
    /// The list may contain only the cipher suites of the benchmark.
    pub strong_ciphers: bool,
    /// Each line of the script's output must be a group that kubeadm or the inventory makes administrators.
    pub only_administrators: bool,
    /// Why clusters of provision differ from the item.
    pub explained: Option<String>,
    /// The explanation covers only evidence that contains this text.
    pub explained_when: String,
    /// What to do when it fails.
    pub remedy: String,
}

/// The items of a benchmark.
///
/// Errors: none, because the lists are constants and a test reads them.
pub fn catalogue(benchmark: Benchmark) -> Result<Catalogue> {
    let read = |text| toml::from_str::<Catalogue>(text).context(|| "failed to read the items of the audit".into());
    let cis = read(CIS)?;
    if benchmark == Benchmark::Cis {
        return Ok(cis);
    }
    let mut stig = Catalogue { topics: cis.topics, ..read(STIG)? };
    for item in &mut stig.items {
        for id in &item.like {
            let other = cis.items.iter().find(|other| other.id == *id);
            let other = other.ok_or_else(|| Error::failed(format!("item {} names the unknown item {id}", item.id)))?;
            let texts =
                [(&mut item.title, &other.title), (&mut item.topic, &other.topic), (&mut item.remedy, &other.remedy)];
            texts.into_iter().filter(|(own, _)| own.is_empty()).for_each(|(own, text)| own.clone_from(text));
            item.others.push(other.clone());
        }
    }
    Ok(stig)
}
