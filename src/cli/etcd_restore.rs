//! `provision etcd restore`

use std::process::ExitCode;
use std::time::Duration;

use chrono::Utc;
use tokio::time::Instant;

use super::apply::print_text;
use super::args::Global;
use super::args_etcd::Restore;
use super::confirm;
use super::etcd_backup::{OF_HOSTS, Opening, of_cluster, open};
use super::operation::{Operation, enter};
use super::plan_file::Saved;
use super::survey::{bundle_of, connect, load, open_bundle, survey};
use crate::action::Action;
use crate::action::execute::{Context, RestoreSource, older_workloads};
use crate::backup::{BackupManifest, ENCRYPTION_CONFIG};
use crate::bundle::Bundle;
use crate::cluster::facts::{Facts, Finding, gather, preflight};
use crate::cluster::kubeadm::Quorum;
use crate::cluster::state::Membership;
use crate::core::error::{Error, Kind, Result};
use crate::core::node_paths::BEFORE_RESTORE;
use crate::engine::Lease;
use crate::inventory::{EtcdMode, Inventory, Node};
use crate::ops::etcd::Restoration;
use crate::ops::{Hosts, etcd, refuse, refuse_other_keys};
use crate::plan::{Plan, render};

const COMMAND: &str = "etcd restore";
/// How long the workers may take to reach the API again.
const SETTLE: Duration = Duration::from_secs(120);

pub(super) async fn restore(args: &Restore, global: &Global) -> Result<ExitCode> {
    let inv = load(&args.inputs.inventory.inventory)?;
    if inv.certificates.is_external() {
        return Err(Error::refused("a restore needs the CAs in the backup, and the cluster has external CAs")
            .hint("reinstall single control planes with `provision certs install`, then `provision apply`"));
    }
    let (saved, global) = &Saved::of(&args.file, &inv, global)?;
    let chosen = chosen(&inv, args.on.as_deref())?;
    let opening = Opening::new(args.identity.as_deref(), args.allow_unsigned, &inv);
    let (backup, snapshot, signed) = open(&args.snapshot, &opening)?;
    fits(&backup.manifest, &inv)?;
    refuse_other_keys(&inv, &backup)?;
    let bundle = open_bundle(&bundle_of(&args.inputs)?, &inv)?;
    let of = &backup.manifest;
    eprintln!(
        "{}: {signed}; cluster {}, taken {} on {}, {} keys",
        args.snapshot.display(),
        of.cluster,
        of.taken_at,
        of.node,
        of.snapshot.keys
    );
    let mut lease = Lease::acquire(&inv.cluster.name, COMMAND)?;
    let hosts = connect(&inv.nodes(), global).await?;
    if !args.dry_run && !saved.is_written() {
        enter(&mut lease, &inv, &hosts, global).await?;
    }
    let facts = gather(&inv, &hosts, global.concurrency).await?;
    may_start_over(&inv, &facts)?;
    let quorum = etcd::probe_quorum(&Context::for_probes(&hosts, &inv), &inv.control_planes()).await?;
    // After an interrupted restore, etcd may have a quorum because of that restore.
    let goes_on = inv.control_planes().iter().any(|n| facts.hosts.get(&n.name).is_some_and(|h| h.state.restoring));
    if !args.force_data_loss && !goes_on {
        may_discard(&quorum, &of.taken_at)?;
    }
    let aside = aside(saved);
    let wish = Restoration { chosen: &chosen, backup: of, aside: &aside };
    let plan = etcd::restoration(&inv, bundle.manifest(), &hosts, &facts, wish).await?;
    print_text(global, &render(&plan, global.verbose));
    if args.dry_run {
        return Ok(ExitCode::SUCCESS);
    }
    if !saved.settle(&plan)? {
        return Ok(ExitCode::SUCCESS);
    }
    if !saved.is_given() {
        confirm(&inv, &chosen.name, of, args.confirm.text.as_deref())?;
    }
    let taken_at = of.taken_at.clone();
    let plan_restarts_pods = plan.steps.iter().any(|s| matches!(s.action, Action::RestartOlderPods(_)));
    let operation = Operation::begin(COMMAND, &inv, global)?;
    let mut ctx = operation.context(&inv, &hosts, Some(&bundle));
    ctx.restore = Some(RestoreSource { backup, snapshot });
    let restoring = async {
        operation.execute(ctx, &plan).await?;
        // The rest is a normal apply: the other control planes join, and the cluster is tested.
        let plan = operation.unless_stopped(settled(&inv, &bundle, &hosts, global)).await?;
        operation.run(&plan, &inv, &hosts, Some(&bundle)).await?;
        // Without a worker that kept running, nothing has seen a later state.
        if !plan_restarts_pods {
            return Ok(Vec::new());
        }
        older_workloads(&Context::for_probes(&hosts, &inv), &chosen.name, &taken_at).await
    };
    let result = restoring.await;
    let older = operation.end(result)?;
    println!(
        "cluster {} is restored to its state of {taken_at}; the previous data of each control plane is there in {aside}",
        inv.cluster.name
    );
    if !older.is_empty() {
        println!(
            "these workloads may have read a later state of the API: restart those that watch it\n  {}",
            older.join("\n  ")
        );
    }
    Ok(ExitCode::SUCCESS)
}

/// The directory on control planes for their previous data: that of the given plan, or a new one.
fn aside(saved: &Saved) -> String {
    let own = |path: &String| {
        path.strip_prefix(BEFORE_RESTORE).is_some_and(|time| time.bytes().all(|b| b.is_ascii_alphanumeric()))
    };
    let given = saved.steps().iter().find_map(|step| match &step.action {
        Action::ClearControlPlane(clear) => Some(clear.aside.clone()),
        _ => None,
    });
    given.filter(own).unwrap_or_else(|| format!("{BEFORE_RESTORE}{}", Utc::now().format("%Y%m%dT%H%M%SZ")))
}

/// Refuses the restore unless it is proved that etcd has lost its quorum.
fn may_discard(quorum: &Quorum, taken_at: &str) -> Result<()> {
    let discards = format!("a restore would discard every change since {taken_at}");
    let (error, hint) = match quorum {
        Quorum::Lost => return Ok(()),
        Quorum::There(host) => (
            Error::refused(format!("etcd has a quorum (its member on {host} has a leader): {discards}")),
            "install single control planes again with `provision apply`, or after `provision reset --host NAME`",
        ),
        Quorum::Unknown(hosts) => (
            Error::refused(format!(
                "etcd may have a quorum: it runs on {} and reports no leader at this moment; {discards}",
                hosts.join(", ")
            )),
            "run `etcdctl endpoint status` on these hosts, and check the network between them; stop etcd where it must not run any more",
        ),
    };
    Err(error.hint(hint).hint("to discard the newer data, pass --force-data-loss"))
}

fn chosen(inv: &Inventory, on: Option<&str>) -> Result<Node> {
    if inv.etcd.mode == EtcdMode::External {
        return Err(Error::refused("etcd does not run on this cluster's control planes: it is restored where it runs")
            .hint(OF_HOSTS));
    }
    let planes = inv.control_planes();
    let found = planes.iter().find(|n| on.is_none_or(|on| n.name == on)).cloned();
    found.ok_or_else(|| {
        Error::new(Kind::Usage, format!("{} is not a control plane of the inventory", on.unwrap_or("the first host")))
    })
}

fn fits(manifest: &BackupManifest, inv: &Inventory) -> Result<()> {
    of_cluster(manifest, inv)?;
    manifest.holds_only_known_files(inv.apiserver.extra_args.get(ENCRYPTION_CONFIG).map(String::as_str))?;
    let plain = |v: &str| v.trim_start_matches('v').to_owned();
    if plain(&manifest.kubernetes) != plain(&inv.cluster.version) {
        return Err(Error::refused(format!(
            "the backup is of Kubernetes {}, the inventory specifies {}",
            manifest.kubernetes, inv.cluster.version
        ))
        .hint("restore with the version of the backup, then upgrade"));
    }
    Ok(())
}

/// Refuses hosts of other clusters, and failed checks whose cause is not that the cluster is down.
fn may_start_over(inv: &Inventory, facts: &Facts) -> Result<()> {
    for node in inv.nodes() {
        if let Membership::Foreign(why) = facts.membership(inv, &node) {
            return Err(Error::refused(format!("the host cannot be restored: {why}"))
                .on(node.name)
                .hint("remove the host from the inventory, or run `provision reset --host NAME` to delete its data"));
        }
    }
    // These checks fail because the cluster is down. Expired certificates count too: control planes get new ones, and
    // `certs renew` needs a quorum.
    let aside = ["membership", "ports", "ca", "rotation", "restore", "certificates", "probe"];
    let findings: Vec<Finding> =
        preflight(inv, facts).into_iter().filter(|f| !aside.contains(&f.check.as_str())).collect();
    refuse(&findings)
}

/// The plan for the rest of the cluster. Workers count as down until they reach the API again, so the probes are
/// repeated.
async fn settled(inv: &Inventory, bundle: &Bundle, hosts: &Hosts, global: &Global) -> Result<Plan> {
    let until = Instant::now() + SETTLE;
    loop {
        match survey(inv, bundle, hosts, global).await {
            Err(error) if error.kind() == Kind::Refused && Instant::now() < until => {}
            other => {
                return other.map_err(|e| {
                    e.hint("the restored control plane runs: repair this, then join the others with `provision apply`")
                });
            }
        }
        tokio::time::sleep(Duration::from_secs(3)).await;
    }
}

fn confirm(inv: &Inventory, node: &str, manifest: &BackupManifest, given: Option<&str>) -> Result<()> {
    let cluster = inv.cluster.name.as_str();
    let warning = format!(
        "This stops what is left of the control planes of cluster {cluster} and restores their state of {}, first on \
         {node}.\nEvery change since then is lost.",
        manifest.taken_at
    );
    confirm::typed(cluster, given, &warning)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::cluster::facts::{HostCertificates, HostFacts};
    use crate::cluster::kubeadm::Certificate;
    use crate::cluster::state::NodeState;
    use crate::inventory::parse;

    #[test]
    fn expired_certificate_does_not_block_an_etcd_restore() {
        let text = "[cluster]\nname = \"t\"\nversion = \"1.34.2\"\n[endpoint]\nmode = \"first-node\"\n\
                    [[hosts]]\nname = \"cp1\"\naddress = \"10.0.0.1\"\nrole = \"control-plane\"\n";
        let inv = parse(text).unwrap_or_else(|d| panic!("{d:?}")).inventory;
        let ended = Certificate {
            path: "/etc/kubernetes/pki/apiserver.crt".into(),
            subject: String::new(),
            issuer: String::new(),
            ca: false,
            not_before: 0,
            not_after: 1,
        };
        let host = HostFacts {
            machine: "x86_64".into(),
            systemd: "running".into(),
            memory_mib: 8192,
            now_s: 2,
            state: NodeState { kubelet_conf: true, joined: true, claim: Some("t".into()), ..NodeState::default() },
            certificates: HostCertificates { all: vec![ended], ..HostCertificates::default() },
            ..HostFacts::default()
        };
        let facts = Facts { hosts: [("cp1".to_owned(), host)].into(), ..Facts::default() };
        assert!(preflight(&inv, &facts).iter().any(|f| f.check == "certificates"));
        let refused = may_start_over(&inv, &facts).err().map(|e| e.report());
        assert_eq!(refused, None);
    }
}
