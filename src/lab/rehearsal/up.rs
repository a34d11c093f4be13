//! Creates the nodes for a site's inventory, or finds those that an earlier inventory of that site got.

use std::path::{Path, PathBuf};

use serde::{Deserialize, Serialize};

use super::changes::Change;
use super::derive::{Derived, Overlay, derive};
use super::draft::Target;
use super::hosts;
use super::site::Site;
use crate::bundle::{ArtifactKind, BundleManifest};
use crate::core::Sink;
use crate::core::error::{Context as _, Error, Result};
use crate::lab::kernel::Kernel;
use crate::lab::model::{LabOptions, Made, MadeNode};
use crate::lab::node::Os;
use crate::lab::state::{LabState, lab_dir};
use crate::lab::up::{check_options, count, create_nodes, has_nodes, or_remove_nodes, prepare_machine};
use crate::report::streams::{Stream, print};

/// The network of nodes that do not exist yet.
const PLANNED_PREFIX: &str = "10.89.77";

/// What the user specifies besides the inventory and the bundle.
#[derive(Debug, Clone)]
pub struct RehearsalOptions {
    /// The name of the lab.
    pub name: String,
    /// The number of control planes. Default: that of every lab, or the lower one of the site.
    pub control_planes: Option<u8>,
    /// The number of workers, with the same default.
    pub workers: Option<u8>,
    /// A file with more settings, which is merged into the inventory of the lab.
    pub with: Option<PathBuf>,
    /// The operating system of the nodes.
    pub os: Os,
    /// An image of the user for the nodes, in place of that of `os`.
    pub node_image: Option<String>,
    /// Whether the nodes are virtual machines and not containers.
    pub vm: bool,
}

/// The content of [`LabState::rehearsal`].
#[derive(Serialize, Deserialize)]
struct Record {
    /// The name of the site's cluster.
    cluster: String,
    control_planes: u8,
    workers: u8,
    os: Os,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    node_image: Option<String>,
    vm: bool,
    nodes: Vec<MadeNode>,
}

/// The lab of a site.
pub struct Rehearsal {
    site: Site,
    options: LabOptions,
    with: Option<Overlay>,
    can_serve_images: bool,
    /// `None` until they are created.
    nodes: Option<Vec<MadeNode>>,
}

impl Rehearsal {
    /// Reads the inventory of a site, and the record of its lab if that exists. Changes nothing.
    ///
    /// Errors (`Refused`): the lab would have the name of the site's cluster, or exists with other nodes or for another
    /// cluster.
    pub async fn open(inventory: &Path, bundle: &BundleManifest, asked: RehearsalOptions) -> Result<Self> {
        let state = LabState { dir: lab_dir(&asked.name)? };
        let site = Site::read(inventory)?;
        if site.inventory.cluster.name == asked.name {
            let message = format!("the lab would share its journals and locks with the cluster `{}`", asked.name);
            return Err(Error::refused(message).hint("give the lab another name with --name"));
        }

        let mut options = lab_options(&site, &asked);
        let mut nodes = None;
        if state.rehearsal().exists() && has_nodes(&asked.name).await? {
            let record = Record::read(&state)?;
            record.refuse_other_lab(&site, &asked)?;
            let Record { control_planes, workers, os, node_image, vm, .. } = record;
            options = LabOptions { control_planes, workers, os, node_image, vm, ..options };
            nodes = Some(record.nodes);
        }
        check_options(&options)?;

        let read = |path: PathBuf| crate::inventory::read(&path).map(|text| Overlay { path, text });
        let with = asked.with.map(read).transpose()?;
        let can_serve_images = bundle.artifacts.iter().any(|a| a.kind == ArtifactKind::Binary && a.name == "provision");
        Ok(Self { site, options, with, can_serve_images, nodes })
    }

    /// Whether the nodes exist.
    #[must_use]
    pub fn has_nodes(&self) -> bool {
        self.nodes.is_some()
    }

    /// Creates the nodes, without Kubernetes.
    ///
    /// Errors (`Refused`): an ordinary lab has this name, or this machine lacks something that the lab needs.
    pub async fn create_nodes(&mut self, sink: &dyn Sink) -> Result<()> {
        let (options, cluster) = (&self.options, &self.site.inventory.cluster);
        prepare_machine(options, None, true, sink).await?;
        let size = count(options);
        print(Stream::Error, format_args!("lab: {size} of Kubernetes {} like {}\n", cluster.version, cluster.name));

        let state = LabState::create(&options.name)?;
        let nodes = or_remove_nodes(&options.name, create_nodes(options, &state, sink).await).await?;
        let &LabOptions { control_planes, workers, os, vm, .. } = options;
        let node_image = options.node_image.clone();
        let record = Record { cluster: cluster.name.clone(), control_planes, workers, os, node_image, vm, nodes };
        record.write(&state)?;
        self.nodes = Some(record.nodes);
        Ok(())
    }

    /// Writes the inventory and the files that it names to the directory of `state`, and returns its differences from
    /// the site's. Before the nodes exist, their addresses are placeholders.
    pub fn write_inventory(&self, state: &LabState) -> Result<Vec<Change>> {
        let Self { site, options, with, can_serve_images, nodes } = self;
        let made = Made {
            nodes: nodes.clone().unwrap_or_else(|| options.nodes(PLANNED_PREFIX)),
            key_file: state.key().to_string_lossy().into_owned(),
            signer: String::new(),
        };
        let target = Target { options, made: &made, kernel: Kernel::read(), can_serve_images: *can_serve_images };
        let Derived { text, changes } = derive(site, &target, with.as_ref(), &state.dir)?;

        let path = state.inventory();
        std::fs::write(&path, text).context(|| format!("failed to write the lab's inventory {}", path.display()))?;
        Ok(changes)
    }
}

/// The options of a new lab. Its inventory has the endpoint of the site, and not that of these options.
pub(super) fn lab_options(site: &Site, asked: &RehearsalOptions) -> LabOptions {
    let at_most = |default: u8, of_site: Vec<usize>| u8::try_from(of_site.len()).unwrap_or(u8::MAX).min(default);
    let control_planes = at_most(LabOptions::default_control_planes(asked.vm), hosts::control_planes(&site.inventory));
    let workers = at_most(LabOptions::default_workers(asked.vm), hosts::workers(&site.inventory));
    LabOptions {
        name: asked.name.clone(),
        control_planes: asked.control_planes.unwrap_or(control_planes),
        workers: asked.workers.unwrap_or(workers),
        source: None,
        endpoint: "first-node".into(),
        with: asked.with.clone(),
        images: None,
        os: asked.os,
        node_image: asked.node_image.clone(),
        vm: asked.vm,
    }
}

impl Record {
    fn read(state: &LabState) -> Result<Self> {
        let path = state.rehearsal();
        let reading = || format!("failed to read {}", path.display());
        serde_json::from_str(&crate::core::text::read(&path).context(reading)?).context(reading)
    }

    fn write(&self, state: &LabState) -> Result<()> {
        let path = state.rehearsal();
        let writing = || format!("failed to write {}", path.display());
        std::fs::write(&path, serde_json::to_string_pretty(self).context(writing)?).context(writing)
    }

    /// An option that the user omits is that of the existing lab.
    fn refuse_other_lab(&self, site: &Site, asked: &RehearsalOptions) -> Result<()> {
        let has_other_nodes = asked.control_planes.is_some_and(|count| count != self.control_planes)
            || asked.workers.is_some_and(|count| count != self.workers)
            || asked.os != Os::default() && asked.os != self.os
            || asked.node_image.is_some() && asked.node_image != self.node_image
            || asked.vm && !self.vm;
        let difference = if self.cluster != site.inventory.cluster.name {
            format!("for the cluster `{}`", self.cluster)
        } else if has_other_nodes {
            "with other nodes".to_owned()
        } else {
            return Ok(());
        };

        let name = &asked.name;
        Err(Error::refused(format!("the lab `{name}` already exists {difference}; nothing was changed"))
            .hint(format!("choose another --name, or remove it with `provision lab down --name {name}`")))
    }
}
