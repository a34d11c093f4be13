//! The backup with which an upgrade begins, and to which a rollback returns.

use std::collections::BTreeSet;

use super::{may_write, recipients_of, write};
use crate::action::Action;
use crate::core::error::{Error, Result};
use crate::core::escape::shell_path;
use crate::core::state::path_part;
use crate::ops::{Run, Site};
use crate::plan::Plan;

const WITHOUT_BACKUP: &str = "to upgrade without a backup, pass --no-backup";

/// The version that all API servers still have, if the plan upgrades them and etcd is ours.
fn version_before<'a>(site: &Site<'a>, plan: &Plan) -> Option<&'a str> {
    let Site { inv, facts, .. } = *site;
    let versions: BTreeSet<&String> =
        facts.hosts.values().filter_map(|host| host.upgrade.components.get("kube-apiserver")).collect();
    let version = versions.first().copied().filter(|_| versions.len() == 1 && inv.etcd.is_ours())?;

    let mut actions = plan.steps.iter().chain(&plan.later).map(|step| &step.action);
    let upgrades = |action: &Action| matches!(action, Action::KubeadmUpgrade(upgrade) if upgrade.first && upgrade.version != *version);
    actions.any(upgrades).then_some(version)
}

/// What the plan of an upgrade says about its rollback.
///
/// Errors (`Refused`): no backup can be written, and the operator has not passed `--no-backup`.
pub(in crate::ops) fn rollback_warning(site: &Site<'_>, plan: &Plan) -> Result<Option<String>> {
    if version_before(site, plan).is_none() {
        return Ok(None);
    }
    if site.env.skips_backup {
        let result = "the upgrade writes no backup, and cannot be rolled back without one of yours";
        return Ok(Some(format!("--no-backup is given, so {result}")));
    }

    recipients_of(site.inv).map_err(|error| error.hint(WITHOUT_BACKUP))?;
    Ok(Some(
        "the upgrade first writes a backup to this machine; keep the old inventory and bundle for a rollback".into(),
    ))
}

/// Writes the backup if the plan begins an upgrade, and prints the command that returns to it. No command removes it.
pub(in crate::ops) async fn back_up_before_upgrade(run: &Run<'_>, plan: &Plan) -> Result<()> {
    let Site { env, inv, .. } = *run.site;
    if version_before(run.site, plan).is_none() || env.skips_backup {
        return Ok(());
    }

    let out = env.state_dir()?.join("before-upgrade").join(path_part(&inv.cluster.name)?);
    let (ctx, recipients) = (run.context(inv), may_write(env, inv)?);
    let written = write((env, &ctx), run.recorder, &out, &recipients, (None, false)).await;
    let hint = match run.site.saved {
        Some(_) => {
            "remove the cause, and run the same command again; a plan without the backup needs --no-backup and new approvals"
        }
        None => WITHOUT_BACKUP,
    };
    let (file, manifest, _) = written.map_err(|error: Error| error.hint(hint))?;

    let identity = if recipients.is_empty() || inv.backup_identity().is_some() { "" } else { " --identity KEY" };
    let text = format!(
        "to roll back to {}: provision etcd restore {}{identity} --allow-unsigned --force-data-loss -i OLD_INVENTORY -b OLD_BUNDLE",
        manifest.kubernetes,
        shell_path(&file)
    );
    env.console.message(&text);
    run.recorder.note(format!("the backup from before the upgrade is {}", file.display()));
    Ok(())
}
