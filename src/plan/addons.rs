//! The steps that apply manifests and install charts through a control plane. Pure.

pub(super) mod checks;
pub(super) mod kubeadm_addons;
pub(super) mod removal;

use super::desired::{Desired, HostSteps, When};
use super::input::Input;
use super::model::StepId;
use crate::action;
use crate::action::Action;
use crate::bundle::{Addon, ArtifactKind};
use crate::cluster::state::addons::removal::ReleaseName;
use crate::cluster::state::release_mark;
use crate::core::PhaseId;
use crate::core::error::{Error, Result};
use crate::inventory::{CatalogEntry, Inventory};

/// The first minor version with a reliable server-side apply. Older ones refuse, for example, a port without a protocol
/// (kubernetes/kubernetes#98576).
const SERVER_SIDE_FROM_MINOR: u32 = 22;

/// The steps in the order of the inventory, manifests first, because charts may depend on them. A manifest that needs
/// the definitions of a chart follows that chart. Each step comes after `after`.
pub(super) fn addon_steps(input: &Input<'_>, api_host: &str, after: &[StepId]) -> Result<Vec<Desired>> {
    let mut steps = HostSteps::new(api_host);
    let version = input.inv.cluster.version.parsed()?;
    let server_side = version.minor >= SERVER_SIDE_FROM_MINOR;
    let mut add = |what: String, addon: &Addon, definitions: Option<Action>, action: Action, why: String| {
        let id = step_id(api_host, &what);
        let release = match &action {
            Action::HelmRelease(of) => Some(ReleaseName { namespace: of.namespace.clone(), name: of.release.clone() }),
            _ => None,
        };
        // Several releases may use the same chart, so the id contains the release and not the digest.
        let blob = format!("blob-{what}");
        let put = Action::PutBlob(action::PutBlob {
            digest: addon.digest.clone(),
            size: input.parts.blob_size(&addon.digest),
            artifact: addon.name.clone(),
        });
        steps.add(PhaseId::Addons, &blob, put, format!("the node does not have the file of {}", addon.name));
        steps.when(When::OnlyWith(vec![id.clone()]));
        steps.after(after.iter().cloned());
        if let Some(definitions) = definitions {
            let why = "helm does not upgrade the definitions in a chart's directory crds";
            steps.add(PhaseId::Addons, &format!("definitions-{what}"), definitions, why);
            steps.when(When::AlwaysWith(vec![id.clone()]));
            steps.after(after.iter().cloned());
        }
        steps.add(PhaseId::Addons, &what, action, why);
        steps.after(after.iter().cloned());
        if let Some(release) = release {
            let keep = Action::KeepObjects(action::KeepObjects { release });
            steps.add(PhaseId::Addons, &format!("objects-{what}"), keep, "the release must have all its objects");
            steps.when(When::Alone(vec![id]));
            steps.after(after.iter().cloned());
        }
    };
    let manifests = manifests_in_order(input)?;
    let after_release = |release: Option<&Addon>| {
        let own = manifests.iter().filter(|manifest| manifest.after == release);
        own.map(|manifest| (manifest, manifest.action(server_side))).collect::<Vec<_>>()
    };
    for (manifest, action) in after_release(None) {
        add(format!("manifest-{}", manifest.addon.name), manifest.addon, None, action, manifest.reason());
    }
    let larger = input.inv.charts_with_more_workers();
    // A release whose file is missing must not block a restore or the removal of a node.
    for chart in input.inv.charts.iter().filter(|chart| chart.missing_file.is_none()) {
        let addon = find(input, ArtifactKind::Chart, &chart.namespace, &chart.name)?;
        let mark = release_mark(&addon.digest, chart);
        let same = larger.iter().filter(|other| other.name == chart.name && other.namespace == chart.namespace);
        let definitions = (chart.upgrade_definitions && !addon.apis.is_empty()).then(|| {
            let release = ReleaseName { namespace: chart.namespace.clone(), name: chart.name.clone() };
            Action::ApplyDefinitions(action::ApplyDefinitions {
                release,
                digest: addon.digest.clone(),
                mark: mark.clone(),
            })
        });
        let action = Action::HelmRelease(action::HelmRelease {
            release: chart.name.clone(),
            namespace: chart.namespace.clone(),
            digest: addon.digest.clone(),
            mark,
            kept_marks: same.map(|other| release_mark(&addon.digest, other)).collect(),
            timeout_s: chart.timeout_s,
            atomic: chart.atomic,
            server_side,
            skip_schema: chart.skip_schema_validation,
            pod_security: chart.pod_security,
        });
        let why = format!("chart version {} with the values of the inventory", addon.version);
        add(release_step(&chart.namespace, &chart.name), addon, definitions, action, why);
        for (manifest, action) in after_release(Some(addon)) {
            add(format!("manifest-{}", manifest.addon.name), manifest.addon, None, action, manifest.reason());
        }
    }
    waits(input, api_host, after, &mut steps);
    Ok(steps.into_steps())
}

/// A manifest with its place in the order.
struct Manifest<'a> {
    addon: &'a Addon,
    namespace: Option<String>,
    /// The last release that defines a custom resource which it needs.
    after: Option<&'a Addon>,
}

impl Manifest<'_> {
    fn action(&self, server_side: bool) -> Action {
        let (name, digest, namespace) = (self.addon.name.clone(), self.addon.digest.clone(), self.namespace.clone());
        Action::ApplyManifest(action::ApplyManifest { name, digest, server_side, namespace })
    }

    fn reason(&self) -> String {
        let after = self.after.map(|release| format!("; they need definitions of {}", release.name));
        format!("the objects of {} must match the bundle{}", self.addon.name, after.unwrap_or_default())
    }
}

/// The manifests in the order of the inventory, except that definitions come before the objects that need them.
fn manifests_in_order<'a>(input: &Input<'a>) -> Result<Vec<Manifest<'a>>> {
    let charts = input.inv.charts.iter().filter(|chart| chart.missing_file.is_none());
    let releases: Vec<&Addon> =
        charts.map(|chart| find(input, ArtifactKind::Chart, &chart.namespace, &chart.name)).collect::<Result<_>>()?;
    let addons = input.inv.manifests.iter().map(|manifest| find(input, ArtifactKind::Manifest, "", &manifest.name));
    let addons: Vec<&Addon> = addons.collect::<Result<_>>()?;
    let mut all: Vec<Manifest<'a>> = Vec::new();
    for (manifest, &addon) in input.inv.manifests.iter().zip(&addons) {
        let of_charts: Vec<&String> =
            addon.needs.iter().filter(|api| !addons.iter().any(|other| other.apis.contains(api))).collect();
        let after = releases.iter().rfind(|release| of_charts.iter().any(|api| release.apis.contains(api))).copied();
        let is_user = |earlier: &Manifest<'_>| {
            earlier.addon.needs.iter().any(|api| addon.apis.contains(api) && !earlier.addon.apis.contains(api))
        };
        let place = all.iter().position(is_user).unwrap_or(all.len());
        all.insert(place, Manifest { addon, namespace: manifest.namespace.clone(), after });
    }
    Ok(all)
}

/// The waits come after all releases, so that a component that is not ready blocks the repair of no other.
fn waits(input: &Input<'_>, api_host: &str, after: &[StepId], steps: &mut HostSteps<'_>) {
    for entry in input.inv.declared_components().into_iter().filter(|entry| !entry.ready.is_empty()) {
        let releases = component_steps(&entry, api_host);
        let own = input.inv.charts.iter().find(|chart| chart.namespace == entry.namespace && chart.name == entry.name);
        let timeout_s = own.map_or(entry.timeout_s, |chart| chart.timeout_s);
        let CatalogEntry { name, namespace, ready, .. } = entry;
        let (what, why) = (format!("ready-{name}"), format!("the operator of {name} must have acted on its objects"));
        let wait = Action::WaitComponent(action::WaitComponent { name, namespace, ready, timeout_s });
        steps.add(PhaseId::Addons, &what, wait, why);
        steps.when(When::DriftOrWith(releases));
        steps.after(after.iter().cloned());
    }
}

/// Errors (`Invalid`): a file from which a release makes a Secret, or one for the hosts, is not on this machine.
pub fn refuse_missing_files(inv: &Inventory) -> Result<()> {
    if let Some(file) = inv.missing_site_file() {
        let message = format!("the hosts need the file {}; nothing was changed", file.display());
        return Err(Error::invalid(message).hint("copy it beside the inventory: no bundle contains it"));
    }
    inv.charts.iter().find_map(|chart| Some((&chart.name, chart.missing_file.as_ref()?))).map_or(
        Ok(()),
        |(name, file)| {
            let message = format!("release {name} needs the file {}; nothing was changed", file.display());
            Err(Error::invalid(message).hint("copy it beside the inventory: no bundle contains it"))
        },
    )
}

fn step_id(api_host: &str, what: &str) -> StepId {
    StepId::new(PhaseId::Addons, api_host, what)
}

fn release_step(namespace: &str, name: &str) -> String {
    format!("release-{namespace}.{name}")
}

/// The ids of the steps that may install the releases of a component.
pub(super) fn component_steps(entry: &CatalogEntry, api_host: &str) -> Vec<StepId> {
    entry.releases().map(|name| step_id(api_host, &release_step(&entry.namespace, &name))).collect()
}

fn find<'a>(input: &Input<'a>, kind: ArtifactKind, namespace: &str, name: &str) -> Result<&'a Addon> {
    let found = input.parts.addons().iter().find(|a| a.kind == kind && a.namespace == namespace && a.name == name);
    found.ok_or_else(|| {
        Error::invalid(format!("the bundle has no chart or manifest {name}"))
            .hint("run `provision bundle lock --keep` and `provision bundle build` with this inventory")
    })
}
