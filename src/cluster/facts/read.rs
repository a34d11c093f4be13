//! Reads the facts of one host from its answers. Pure.

use super::conflist::{self, MeshedConflist};
use super::model::{
    CgroupVersion, HostCertificates, HostFacts, KUBELET_CONFIG, RUNTIME_FILES, RUNTIME_UNIT, TIME_UNITS,
};
use super::site::Site;
use crate::cluster::kubeadm::{KubeletSettings, certificates, strangers};
use crate::cluster::state::etcd::cluster_id::EtcdCluster;
use crate::cluster::state::files::file;
use crate::cluster::state::files::placed::placed;
use crate::cluster::state::network::{NetworkPrograms, pod_routes};
use crate::cluster::state::system::packages::packages_probe;
use crate::cluster::state::{
    Resolver, etcd_host, etcd_identity_probe, external_etcd, node_keys, node_state, registry_ca, registry_probe,
    unmanaged, upgrade_state,
};
use crate::core::Digest;
use crate::core::error::{Context as _, Error, Result};
use crate::core::limits::yaml;
use crate::core::node_paths::{
    CNI_CONF, FIREWALL_UNIT_FILE, KUBELET_KEPT, METRICS_TIMER_FILE, NETWORK_CONF, PACKAGE_UPDATE, SELINUX_BEFORE,
    SITE_RECORDS, SNAPSHOT_TIMER_FILE,
};
use crate::host::{Answer, Probe, Query};
use crate::inventory::{Inventory, PackageKind, SelinuxMode};

/// The probes for the facts of a host, and their answers.
pub(super) struct Answers {
    pub(super) probes: Vec<Probe>,
    pub(super) answers: Vec<Answer>,
}

impl Answers {
    /// The answer to a probe. A probe that was not sent has the answer `Absent`, which no query has.
    pub(super) fn to(&self, probe: &Probe) -> &Answer {
        self.probes.iter().zip(&self.answers).find(|(p, _)| *p == probe).map_or(&Answer::Absent, |(_, answer)| answer)
    }

    /// Reads the answer to this query, whatever its arguments are. `None` when it was not sent.
    fn read<T>(&self, query: Query, read: impl FnOnce(&Answer) -> Result<T>) -> Result<Option<T>> {
        let at = self.probes.iter().position(|p| matches!(p, Probe::Shell(other, _) if *other == query));
        at.map(|at| read(self.answers.get(at).unwrap_or(&Answer::Absent))).transpose().context(|| failed(query))
    }

    fn required<T>(&self, query: Query, read: impl FnOnce(&Answer) -> Result<T>) -> Result<T> {
        self.read(query, read)?.ok_or_else(|| Error::failed(failed(query)))
    }
}

fn failed(query: Query) -> String {
    format!("failed to read the answer to the probe `{}`", query.name())
}

/// `sent_ms` and `received_ms` are the times of the operator's clock before and after the round trip, in milliseconds
/// since the epoch.
///
/// Errors: the host did not report what it is, or which data and keys of a cluster it has. No command is safe without
/// that. Parts that only plans need are listed in [`HostFacts::unreadable`] instead, so that they block no repair.
pub(super) fn host_facts(inv: &Inventory, all: &Answers, sent_ms: i64, received_ms: i64) -> Result<HostFacts> {
    let file = |path: &str| all.to(&Probe::File(path.into()));
    let exists = |path: &str| *file(path) != Answer::Absent;
    let registry = all.probes.contains(&registry_probe()).then(|| registry_ca(all.to(&registry_probe())));
    let has_unit =
        |name: &&str| matches!(all.to(&Probe::Unit((*name).into())), Answer::Unit(u) if u.enabled != "masked");
    let mut unreadable = Vec::new();
    let mut note = |error: Error| unreadable.push(error.in_short());
    all.required(Query::Facts, check_numbers).unwrap_or_else(&mut note);
    let machine = all.required(Query::Facts, |answer| machine(answer, sent_ms, received_ms))?;
    Ok(HostFacts {
        packages: packages(all, machine.package_kind()).map_err(&mut note).unwrap_or_default(),
        kubelet_config: kubelet_config(all),
        updates_packages: exists(PACKAGE_UPDATE),
        state: all.required(Query::NodeState, node_state)?,
        upgrade: all.required(Query::Upgrade, upgrade_state)?,
        etcd: all.read(Query::EtcdHost, |host| etcd_host(host, all.to(&etcd_identity_probe())))?,
        etcd_cluster: all.read(Query::EtcdCluster, |answer| Ok(EtcdCluster::read(answer)))?.flatten(),
        keys: all.read(Query::NodeKeys, node_keys)?.unwrap_or_default(),
        registry_ca: registry.transpose().context(|| failed(Query::Identity))?.flatten(),
        resolver: all.read(Query::Resolver, Resolver::read).map_err(&mut note).ok().flatten(),
        network: all.required(Query::NetworkPrograms, NetworkPrograms::read).map_err(&mut note).unwrap_or_default(),
        unmanaged: all.required(Query::Unmanaged, unmanaged).map_err(&mut note).unwrap_or_default(),
        external_etcd: all
            .read(Query::ExternalEtcd, external_etcd)
            .map_err(&mut note)
            .ok()
            .flatten()
            .unwrap_or_default(),
        placed: placed(all.to(&Probe::Dir(SITE_RECORDS.into()))),
        time_units: TIME_UNITS.into_iter().filter(has_unit).map(str::to_owned).collect(),
        unreadable,
        certificates: all
            .required(Query::Certs, host_certificates)
            .unwrap_or_else(|e| HostCertificates { unreadable: Some(e.in_short()), ..HostCertificates::default() }),
        own_selinux: exists(SELINUX_BEFORE),
        snapshot_timer: exists(SNAPSHOT_TIMER_FILE),
        metrics_timer: exists(METRICS_TIMER_FILE),
        own_firewall: exists(FIREWALL_UNIT_FILE),
        pod_cidrs: conflist::pod_cidrs(all.to(&Probe::Content(CNI_CONF.into()))),
        meshed_conflist: MeshedConflist::read(inv, all.to(&Probe::Content(CNI_CONF.into()))),
        pod_routes: pod_routes(all.to(&Probe::Content(NETWORK_CONF.into()))),
        runs_containers: matches!(all.to(&Probe::Unit(RUNTIME_UNIT.into())), Answer::Unit(u) if u.active == "active"),
        runtime: RUNTIME_FILES.iter().filter_map(|path| digest_of(path, file(path))).collect(),
        ..machine
    })
}

/// The record is invalid while a change of the kubelet's settings is unfinished.
fn kubelet_config(all: &Answers) -> Option<serde_json::Value> {
    let text = |path: &str| file::text(all.to(&Probe::Content(path.into())));
    let recorded = text(KUBELET_KEPT).and_then(|record| KubeletSettings::read(&record));
    recorded.map(|settings| settings.config).or_else(|| yaml::from_str(&text(KUBELET_CONFIG)?).ok())
}

/// Errors: the package manager lists nothing. The packages of the inventory would count as missing, and be installed
/// without a drain.
fn packages(all: &Answers, kind: Option<PackageKind>) -> Result<String> {
    let probe = kind.map(|kind| packages_probe(kind, &[]));
    let Some(probe) = probe.filter(|probe| all.probes.contains(probe)) else { return Ok(String::new()) };
    let is_package = |line: &str| line.starts_with(|c: char| c.is_ascii_alphanumeric()) && line.contains(' ');
    let listed = all.to(&probe).output().ok().filter(|text| text.lines().any(is_package));
    listed.map(str::to_owned).ok_or_else(|| Error::failed("failed to list the installed packages"))
}

/// Errors: a number of the answer to [`Query::Facts`] is none.
fn check_numbers(answer: &Answer) -> Result<()> {
    let fields = answer.fields()?;
    // A host without `nproc` has no number of CPUs, and kubeadm counts them itself.
    let given = ["cpus", "clock_step_ms"].into_iter().filter(|key| fields.optional(key).is_some());
    for key in ["memory_mib", "disk_free_mib", "swap"].into_iter().chain(given) {
        fields.parsed::<u64>(key)?;
    }
    fields.parsed::<i64>("now_ms").map(drop)
}

/// Reads the answer to [`Query::Facts`]. A value is empty when the host lacks the program for it, which preflight
/// reports. A number that fails [`check_numbers`] is 0.
fn machine(answer: &Answer, sent_ms: i64, received_ms: i64) -> Result<HostFacts> {
    let fields = answer.fields()?;
    let text = |key: &str| fields.text(key).map(str::to_owned);
    let number = |key: &str| fields.text(key).map(|value| value.parse::<u64>().unwrap_or(0));
    let list = |key: &str| {
        fields.list(key).map(|mut all| {
            all.sort();
            all.dedup();
            all
        })
    };
    let now_ms: i64 = fields.text("now_ms")?.parse().unwrap_or(0);
    let inotify = fields.prefixed("inotify.").into_iter().filter_map(|(k, v)| Some((k, v.trim().parse().ok()?)));
    Ok(HostFacts {
        hostname: text("hostname")?,
        machine: text("machine")?,
        kernel: text("kernel")?,
        glibc: text("glibc").ok(),
        os_id: text("os_id")?,
        os_like: fields.optional("os_like").unwrap_or_default().split_whitespace().map(str::to_owned).collect(),
        os_version: text("os_version")?,
        now_s: now_ms / 1000,
        clock_offset_ms: if now_ms == 0 { 0 } else { now_ms.saturating_sub(i64::midpoint(sent_ms, received_ms)) },
        clock_uncertainty_ms: u64::try_from(received_ms - sent_ms).unwrap_or(0) / 2
            + number("clock_step_ms").unwrap_or(0).min(1000) / 2,
        boot_id: text("boot_id")?,
        machine_id: text("machine_id")?,
        product_uuid: text("product_uuid")?,
        macs: list("macs")?,
        addresses: list("addresses")?,
        interfaces: list("interfaces")?,
        interface_of: fields.prefixed("interface_of."),
        memory_mib: number("memory_mib")?,
        disk_free_mib: number("disk_free_mib")?,
        read_only: list("read_only")?,
        name_server_silent: fields.has("name_server", "silent"),
        cpus: number("cpus")?,
        cgroup: match fields.text("cgroup")? {
            "v1" => CgroupVersion::V1,
            "hybrid" => CgroupVersion::Hybrid,
            _ => CgroupVersion::V2,
        },
        selinux: [SelinuxMode::Enforcing, SelinuxMode::Permissive]
            .into_iter()
            .find(|m| fields.has("selinux", m.as_str())),
        swap: number("swap")?,
        systemd: text("systemd")?,
        missing_commands: list("missing_commands")?,
        ports: list("ports")?.iter().filter_map(|p| p.parse().ok()).collect(),
        bridge_nf: fields.flag("bridge_nf")?,
        modules: fields.prefixed("module."),
        missing_for_kubeadm: list("missing_for_kubeadm")?,
        missing_files: list("missing_files")?,
        kernel_config: text("kernel_config")?,
        kernel_options: list("kernel_options")?,
        controllers: list("controllers")?,
        inotify: inotify.collect(),
        inotify_read_only: fields.has("inotify_read_only", "yes"),
        etcd_dir: text("etcd_dir")?,
        site: Site::read(answer.output()?),
        other_runtimes: fields.prefixed("runtime."),
        ..HostFacts::default()
    })
}

fn host_certificates(answer: &Answer) -> Result<HostCertificates> {
    let stdout = answer.output()?;
    Ok(match (certificates(stdout), strangers(stdout)) {
        (Ok(all), Ok(strangers)) => HostCertificates { all, strangers, unreadable: None },
        (Err(e), _) | (_, Err(e)) => {
            HostCertificates { unreadable: Some(e.to_string()), ..HostCertificates::default() }
        }
    })
}

fn digest_of(path: &str, answer: &Answer) -> Option<(String, Digest)> {
    match answer {
        Answer::File(file) => Some((path.to_owned(), file.digest.clone()?)),
        _ => None,
    }
}
