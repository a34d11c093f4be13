//! The files that the site's settings put on a host. Pure.

use std::fmt::Write as _;
use std::path::PathBuf;

use crate::action::{FileContent, PlaceFile};
use crate::bundle::ArtifactKind;
use crate::cluster::facts::{HostFacts, TIME_UNITS};
use crate::cluster::kubeadm::Directory;
use crate::cluster::state::files::template::{renewal_service, renewal_timer};
use crate::core::error::{Error, Result};
use crate::core::node_paths::{TIMESYNCD_DROP_IN, UNIT_DIR};
use crate::inventory::{
    Arch, EndpointMode, Inventory, Node, PackageKind, RegistryMode, Renewal, Role, SiteFile, selects,
};
use crate::plan::certificates::renewal::READ_ONCE;
use crate::plan::input::{Input, Wanted};
use crate::plan::registry::mirrors::{HostsFile, kubelet_logins, of_nodes, site_ca, site_file};

pub(in crate::plan) const RENEWAL: &str = "provision-renew-certificates";
const RENEWAL_PROGRAM: &str = "/etc/provision/renew-certificates";
/// The seconds between the renewals of two control planes.
const RENEWALS_APART_S: usize = 600;

impl Wanted {
    fn new(path: impl Into<String>, text: Option<String>, why: &'static str) -> Self {
        let (is_unknown, content) = (text.is_none(), FileContent::Text(text.unwrap_or_default()));
        let (path, owner) = (path.into(), "root".into());
        Self {
            file: PlaceFile { path, content, owner, mode: 0o644, run: None, restart: None, through: None },
            why,
            is_unknown,
        }
    }

    fn restarts(mut self, run: Option<String>, unit: &str) -> Self {
        (self.file.run, self.file.restart) = (run, Some(unit.to_owned()));
        self
    }
}

/// All files of a host, those of `[[files]]` last.
///
/// Errors: the host has no client for its time servers (`Refused`); the bundle lacks a file (`Invalid`).
pub(in crate::plan) fn site_files(input: &Input<'_>, node: &Node) -> Result<Vec<Wanted>> {
    let (inv, Some(host)) = (input.inv, input.facts.hosts.get(&node.name)) else { return Ok(Vec::new()) };
    let mut all: Vec<Wanted> = time(inv, node, host)?.into_iter().chain(trust_store(inv, node, host)).collect();
    let mut directories = Vec::new();
    if node.role != Role::Etcd {
        all.extend(registries(input, node)?);
        directories.push((Directory::kubelet(inv, node.pool.as_deref()), "configuration of the pool's kubelets"));
    }
    if node.role.is_control_plane() {
        directories.push((Directory::patches(inv), "kubeadm applies this patch to a static pod"));
        all.extend(renewal(input, node)?);
    }
    for (Directory { path, files }, why) in directories.into_iter().filter_map(|(dir, why)| Some((dir?, why))) {
        all.extend(files.into_iter().map(|(name, text)| Wanted::new(format!("{path}/{name}"), Some(text), why)));
    }
    for file in inv.files.iter().filter(|file| selects(&file.pools, &file.roles, node)) {
        all.push(own(input, file, host.arch().unwrap_or(Arch::Amd64))?);
    }
    Ok(all)
}

fn text_of(inv: &Inventory, file: &PathBuf) -> Option<String> {
    inv.site_texts.get(file).map(|text| text.expose().to_owned())
}

fn own(input: &Input<'_>, file: &SiteFile, arch: Arch) -> Result<Wanted> {
    let mode = file.bits().unwrap_or(0o600);
    let text = file.content.clone().or_else(|| text_of(input.inv, file.source.as_ref()?));
    let is_unknown = text.is_none() && file.url.is_none();
    let content = match (file.artifact(), text.unwrap_or_default()) {
        (Some(name), _) => FileContent::Blob(input.parts.get(ArtifactKind::File, &name, arch)?.digest.clone()),
        (None, text) if mode & 0o004 == 0 || text.contains("PRIVATE KEY") => FileContent::Secret(text.into()),
        (None, text) => FileContent::Text(text),
    };
    let SiteFile { path, owner, run, restart, .. } = file.clone();
    let file = PlaceFile { path, content, owner, mode, run, restart, through: None };
    Ok(Wanted { file, why: "[[files]] has it", is_unknown })
}

/// The settings of chrony where the host has or gets it, and otherwise those of systemd-timesyncd.
pub(in crate::plan) fn time(inv: &Inventory, node: &Node, host: &HostFacts) -> Result<Option<Wanted>> {
    let servers = inv.time_servers(node.pool.as_deref());
    if servers.is_empty() {
        return Ok(None);
    }
    let [of_debian, chronyd, timesyncd] = TIME_UNITS;
    let kind = host.package_kind();
    let set = host.package_set(inv).filter(|_| node.role != Role::Etcd);
    let packages = set.map(|set| inv.packages.of_pool(&set, node.pool.as_ref()));
    let has = |unit: &str| host.time_units.iter().any(|own| own == unit);
    let gets = |package: &str| packages.iter().flatten().any(|name| *name == package);
    let mut text = "# Written by provision\n".to_owned();
    let (path, unit) = if has(of_debian) || has(chronyd) || gets("chrony") {
        servers.iter().for_each(|server| _ = writeln!(text, "server {server} iburst"));
        text += "driftfile /var/lib/chrony/drift\nmakestep 1.0 3\nrtcsync\n";
        if kind == Some(PackageKind::Deb) {
            ("/etc/chrony/chrony.conf", of_debian)
        } else {
            ("/etc/chrony.conf", chronyd)
        }
    } else if has(timesyncd) || gets("systemd-timesyncd") {
        let _ = writeln!(text, "[Time]\nNTP=\nNTP={}\nFallbackNTP=", servers.join(" "));
        (TIMESYNCD_DROP_IN, timesyncd)
    } else {
        return Err(Error::refused(
            "the host has neither chrony nor systemd-timesyncd for time_servers; nothing was changed",
        )
        .on(&node.name)
        .hint("install one of them, or list chrony in [packages]"));
    };
    let enable = Some(format!("systemctl -q enable {unit}"));
    Ok(Some(Wanted::new(path, Some(text), "the time servers of the inventory").restarts(enable, unit)))
}

fn trust_store(inv: &Inventory, node: &Node, host: &HostFacts) -> Option<Wanted> {
    let files: Vec<&PathBuf> = inv.levels(node.pool.as_deref()).flat_map(|level| &level.ca_files).collect();
    let text = files.iter().map(|file| Some(text_of(inv, file)?.trim_end().to_owned() + "\n")).collect();
    let (dir, update) = match host.package_kind() {
        _ if host.distributions().any(|id| id.contains("suse") || id == "sles") => {
            ("/etc/pki/trust/anchors", "update-ca-certificates")
        }
        Some(PackageKind::Deb) => ("/usr/local/share/ca-certificates", "update-ca-certificates --fresh"),
        _ => ("/etc/pki/ca-trust/source/anchors", "update-ca-trust"),
    };
    // containerd reads the trust store once.
    let file = Wanted::new(format!("{dir}/provision.crt"), text, "the host must trust the CAs of the inventory");
    (!files.is_empty()).then(|| file.restarts(Some(update.into()), "containerd.service"))
}

fn registries(input: &Input<'_>, node: &Node) -> Result<Vec<Wanted>> {
    let (inv, mut all) = (input.inv, Vec::new());
    if inv.registry.tokens {
        let mut logins =
            Wanted::new("/var/lib/kubelet/config.json", Some(String::new()), "the logins for the tokens of registries");
        logins.file.content = FileContent::Secret(kubelet_logins(inv, &input.parts.registries()?)?);
        logins.file.mode = 0o600;
        all.push(logins);
    }

    for (name, registry) in &inv.runtime.registries {
        let why = "containerd verifies the registry with this CA";
        all.extend(registry.ca_file.iter().map(|file| Wanted::new(site_ca(name), text_of(inv, file), why)));
        let is_served = inv.registry.mode != RegistryMode::Preload && input.parts.registries()?.contains(name);
        if is_served || inv.runtime.mirrors.contains_key(name) {
            continue;
        }
        let path = format!("/etc/containerd/certs.d/{name}/hosts.toml");
        let mut own = Wanted::new(path, Some(String::new()), "containerd's settings for this registry");
        (own.file.content, own.file.mode) = match site_file(inv, name, &[], of_nodes(inv, &node.name).as_ref())? {
            HostsFile::Plain(text) => (FileContent::Text(text), 0o644),
            HostsFile::Secret(text) => (FileContent::Secret(text), 0o600),
        };
        all.push(own);
    }
    Ok(all)
}

fn renewal(input: &Input<'_>, node: &Node) -> Result<Vec<Wanted>> {
    let Some(renewal) = input.inv.certificates.renewal() else { return Ok(Vec::new()) };
    // The daily timer has a random delay instead, so that its files do not depend on the other control planes.
    let delay_s = match renewal {
        Renewal::Scheduled(_) => {
            input.planes.iter().position(|plane| plane.name == node.name).unwrap_or(0) * RENEWALS_APART_S
        }
        Renewal::BeforeExpiry { .. } => 0,
    };
    let components =
        READ_ONCE.into_iter().chain((input.inv.endpoint.mode == EndpointMode::KubeVip).then_some("kube-vip"));
    let program = format!(
        "# Written by provision\n{}restart() (\n{})\n{}",
        include_str!("../../action/execute/kubeadm_flushed.sh"),
        include_str!("../../action/execute/restart.sh"),
        include_str!("../certificates/renew_certificates.sh")
    );
    let service = renewal_service(RENEWAL_PROGRAM, renewal, delay_s, &components.collect::<Vec<_>>())?;
    let (timer, why) = (format!("{RENEWAL}.timer"), "the control plane renews its certificates itself");
    Ok(vec![
        Wanted::new(RENEWAL_PROGRAM, Some(program), why),
        Wanted::new(format!("{UNIT_DIR}/{RENEWAL}.service"), Some(service), why),
        Wanted::new(format!("{UNIT_DIR}/{timer}"), Some(renewal_timer(renewal)?), why).restarts(None, &timer),
    ])
}
