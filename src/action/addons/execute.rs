//! Applies manifests and Helm releases from the content store of a control plane.

use std::time::Duration;

use super::objects::keep_objects;
use super::watch::Watch;
use crate::action::execute::context::Context;
use crate::action::execute::left_over::left_over;
use crate::action::{ApplyDefinitions, ApplyManifest, HelmRelease, Notes, Spec as _, UninstallRelease, blob_path};
use crate::cluster::state::addons::manifest_objects::manifest_record;
use crate::cluster::state::addons::releases::{RELEASE_LABEL, release_mark, render_command, values_input};
use crate::cluster::state::addons::removal::ReleaseName;
use crate::core::error::{Error, Result};
use crate::core::{Digest, StepNote};
use crate::host::{Command, ExitState, Script};
use crate::inventory::{Chart, PodSecurity};

/// Admission webhooks may delay each object.
const MANIFEST_TIMEOUT: Duration = Duration::from_secs(180);

pub(crate) async fn manifest(ctx: &Context, host: &str, action: &ApplyManifest) -> Result<()> {
    let ApplyManifest { name, digest, server_side, namespace } = action;
    let blob = blob_path(digest);
    let record = manifest_record(name);
    let mut args = vec![blob.as_str(), digest.hex(), if *server_side { "true" } else { "false" }, &record];
    args.extend(namespace.as_deref());
    ctx.script(host, Script::Manifest, &args, MANIFEST_TIMEOUT, &format!("apply manifest {name}"))
        .await
        .map(drop)
        .map_err(|e| e.hint("repair the cause and run apply again; the objects before the failed one are applied"))
}

/// The chart of the inventory with the values that the plan was made for.
fn planned<'a>(ctx: &'a Context, namespace: &str, release: &str, digest: &Digest, mark: &str) -> Result<&'a Chart> {
    let chart = ctx.inventory.charts.iter().find(|c| c.name == release && c.namespace == namespace);
    chart.filter(|chart| release_mark(digest, chart) == mark).ok_or_else(|| {
        Error::refused(format!("the values of release {release} are not those of the plan")).hint("create a new plan")
    })
}

pub(crate) async fn definitions(ctx: &Context, host: &str, action: &ApplyDefinitions, notes: Notes<'_>) -> Result<()> {
    let ApplyDefinitions { release, digest, mark } = action;
    let chart = planned(ctx, &release.namespace, &release.name, digest, mark)?;
    let command = render_command(Script::Definitions, chart, digest, &blob_path(digest)).timeout(MANIFEST_TIMEOUT);
    let output = ctx.must(host, command, &action.title()).await.map_err(|e| {
        e.hint("the release was not changed. A version of a definition in which objects are stored cannot be removed: see the upgrade notes of the chart")
    })?;
    notes(StepNote::Text(format!("the directory crds has {} definitions", output.text().lines().count())));
    Ok(())
}

/// The exit status when helm rolled back an upgrade.
const ROLLED_BACK: u32 = 81;
/// The exit status when helm removed a failed installation.
const TAKEN_AWAY: u32 = 82;
/// The exit status when another helm changes the release, or was interrupted.
const BUSY: u32 = 83;

pub(crate) async fn release(
    ctx: &Context,
    host: &str,
    action: &HelmRelease,
    notes: &(dyn Fn(StepNote) + Send + Sync),
) -> Result<()> {
    let HelmRelease {
        release, namespace, digest, mark, timeout_s, atomic, server_side, skip_schema, pod_security, ..
    } = action;
    let chart = planned(ctx, namespace, release, digest, mark)?;
    let flag = |set: bool| if set { "true" } else { "false" };
    let (blob, seconds) = (blob_path(digest), timeout_s.to_string());
    let args = [
        blob.as_str(),
        digest.hex(),
        release,
        namespace,
        mark,
        RELEASE_LABEL,
        &seconds,
        flag(*atomic),
        flag(*server_side),
        flag(*skip_schema),
        pod_security.map_or("", PodSecurity::as_str),
        flag(chart.is_objects()),
    ];
    // A rollback may take as long as the change itself, and attempts may wait for a webhook before it.
    let time_limit = Duration::from_secs(timeout_s.saturating_mul(2).saturating_add(240));
    let unit = format!("provision-helm-{namespace}-{release}");
    let command = Command::script(Script::Release, &args).stdin(values_input(chart)).unit(&unit).timeout(time_limit);
    let shown = Command::new(["helm", "upgrade", "--install", release, &blob, "--namespace", namespace]);
    notes(StepNote::Text(format!("helm waits up to {timeout_s} s until {release} runs")));
    // A command of an earlier run may use older values.
    left_over(ctx, host, &unit, time_limit, notes).await?;
    let mut watch = Watch::begin(ctx, host, action).await?;
    let output = tokio::select! {
        biased;
        output = ctx.run_shown(host, &command, &shown) => output?,
        never = watch.run(notes) => match never {},
    };
    let (mut what, hint) = failure(ctx, action, &output.exit);
    if let Some(fault) = watch.stopped {
        what += &format!(" (the wait was ended early: {fault})");
    }
    output.check(host, &shown, &what).map_err(|e| e.hint(hint))?;

    keep_objects(ctx, host, &ReleaseName { namespace: namespace.clone(), name: release.clone() }, notes).await
}

/// What was attempted, and a hint, for a script that failed.
fn failure(ctx: &Context, action: &HelmRelease, exit: &ExitState) -> (String, &'static str) {
    let HelmRelease { release, namespace, .. } = action;
    let undone = if ctx.inventory.platform.entries().any(|entry| entry.has_release(namespace, release)) {
        "the lines above show what did not start; repair the cause and run apply again"
    } else {
        "the lines above show what did not start; `atomic = false` keeps a failed release for inspection"
    };
    match exit {
        ExitState::Code(ROLLED_BACK) => {
            (format!("upgrade release {release}: helm rolled it back to the previous revision"), undone)
        }
        ExitState::Code(TAKEN_AWAY) => (format!("install release {release}: helm removed it again"), undone),
        ExitState::Code(BUSY) => (
            format!("upgrade release {release}: another helm changes it, or was interrupted"),
            "wait until it has ended; if none runs, run `helm rollback` or `helm uninstall`",
        ),
        _ => (
            format!("install or upgrade release {release}"),
            "read `helm status` and `kubectl get events` on a control plane, repair the cause and run apply again",
        ),
    }
}

pub(crate) async fn uninstall(ctx: &Context, host: &str, action: &UninstallRelease, notes: Notes<'_>) -> Result<()> {
    let UninstallRelease { release, timeout_s } = action;
    // An installation of the same release uses this unit too.
    let unit = format!("provision-helm-{}-{}", release.namespace, release.name);
    let time_limit = Duration::from_secs(timeout_s.saturating_add(120));
    left_over(ctx, host, &unit, time_limit, notes).await?;
    if action.satisfied(&[ctx.probe(host, release.probe(false)).await?]) {
        return Ok(());
    }
    let (name, namespace) = (format!("release={}", release.name), format!("namespace={}", release.namespace));
    let command = Command::script(Script::UninstallRelease, &[&name, &namespace, &format!("seconds={timeout_s}")]);
    ctx.must(host, command.unit(&unit).timeout(time_limit), &action.title()).await.map(drop).map_err(|e| {
        e.hint("an object may wait for a finalizer or a hook: read `kubectl get events` in the namespace, then run the same command again")
    })
}

#[cfg(test)]
mod tests {
    use std::os::unix::fs::PermissionsExt as _;

    /// The arguments that the script passes to `helm upgrade` and `kubectl label`, with replacements for both programs.
    fn upgrade(skip_schema: &str, standard: &str) -> std::io::Result<String> {
        let dir = tempfile::tempdir()?;
        let at = |name: &str| dir.path().join(name).display().to_string();
        let helm =
            format!("#!/bin/sh\ncase $1 in version) echo v4.2.3 ;; upgrade) echo \"$@\" >>{} ;; esac\n", at("upgrade"));
        let kubectl = format!("#!/bin/sh\ncase $1 in label) echo \"$@\" >>{} ;; esac\n", at("upgrade"));
        for (name, body) in [("helm", &helm), ("kubectl", &kubectl)] {
            std::fs::write(at(name), body)?;
            std::fs::set_permissions(at(name), std::fs::Permissions::from_mode(0o755))?;
        }
        let script =
            concat!(include_str!("../../host/remove.sh"), include_str!("values.sh"), include_str!("release.sh"))
                .replace("/run/provision", &at("run"))
                .replace("/var/lib/provision", &at("lib"));
        let path = format!("{}:{}", dir.path().display(), std::env::var("PATH").unwrap_or_default());
        let args = ["chart", "00", "web", "shop", "mark", "a=b", "60", "true", "true", skip_schema, standard];
        let out = std::process::Command::new("sh")
            .args(["-c", &format!("check() {{ :; }}\n{script}"), "sh"])
            .args(args)
            .env("PATH", path)
            .stdin(std::process::Stdio::null())
            .output()?;
        assert!(out.status.success(), "{}", String::from_utf8_lossy(&out.stderr));
        Ok(std::fs::read_to_string(at("upgrade"))?.replace(&dir.path().display().to_string(), ""))
    }

    #[test]
    fn helm_skips_schema_validation_only_when_the_inventory_sets_it() -> std::io::Result<()> {
        let (with, without) = (upgrade("true", "")?, upgrade("false", "")?);
        assert!(with.starts_with("upgrade --install web ") && with.contains(" --skip-schema-validation"), "{with}");
        assert_eq!(without, with.replace(" --skip-schema-validation", ""));
        let labelled = upgrade("false", "privileged")?;
        let label = "label namespace shop --overwrite pod-security.kubernetes.io/enforce=privileged \
                     pod-security.kubernetes.io/warn=privileged\n";
        assert_eq!(labelled, format!("{label}{without}"));
        Ok(())
    }
}
