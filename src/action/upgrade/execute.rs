//! Upgrades a host to another version: runs kubeadm, and backs up the previous version.

use std::time::Duration;

use super::COPY_TIMEOUT;
use super::rollback::of_drained;
use crate::action::drain::applications::NodeTurn;
use crate::action::drain::availability;
use crate::action::execute::cluster::kubectl;
use crate::action::execute::context::Context;
use crate::action::execute::daemon_set;
use crate::action::execute::left_over::left_over;
use crate::action::execute::why;
use crate::action::nodes::execute::node_object;
use crate::action::{
    KubeadmUpgrade, Notes, Spec as _, UpgradeAddons, WaitNodeVersion, encryption, kept_path, settings,
};
use crate::cluster::kubeadm::{Directory, ImageNames, with_image_names};
use crate::cluster::state::addons::kubeadm_addons::KubeadmAddon;
use crate::cluster::state::{upgrade_probe, upgrade_state};
use crate::core::StepNote;
use crate::core::error::{Context as _, Error, FailedCommand, Kind, Result};
use crate::core::node_paths::NODE_BLOB_DIR;
use crate::core::version::{KubeVersion, SKIPS_ADDONS_SINCE};
use crate::core::wait::Wait;
use crate::host::{Command, Script};

/// kubeadm waits up to 5 minutes for each static pod.
const KUBEADM_TIMEOUT: Duration = Duration::from_secs(1800);
/// The unit of `kubeadm upgrade`. Probes and later runs find the command by this name.
const UNIT: &str = "provision-kubeadm-upgrade";
/// Before it changes anything, kubeadm runs a job, for which it waits only 15 s. A busy node may need longer.
const JOB_TRIES: u32 = 3;
/// The line of the script when it has not seen that the new pods of CoreDNS are ready and the old ones have ended.
const UNSETTLED_DNS: &str = "[provision] CoreDNS has not settled";

pub(crate) async fn snapshot(ctx: &Context, host: &str, path: &str) -> Result<()> {
    ctx.script(host, Script::Snapshot, &[path], COPY_TIMEOUT, "save etcd's data").await.map(drop).map_err(|e| {
        e.hint(
            "make sure etcd is healthy and /var/lib/provision on the host has space for its data; nothing was upgraded",
        )
    })
}

pub(crate) async fn keep(ctx: &Context, host: &str, version: &str, runtime: bool) -> Result<()> {
    let args = [NODE_BLOB_DIR, &kept_path(version), if runtime { "runtime" } else { "" }];
    ctx.script(host, Script::Keep, &args, COPY_TIMEOUT, "back up the current binaries").await.map(drop)
}

/// Writes the names of the images in the bundle to the cluster's configuration, because kubeadm uses these names.
pub(crate) async fn images(ctx: &Context, host: &str, images: &ImageNames) -> Result<()> {
    let text = stored_configuration(ctx, host).await?;
    let Some(text) = with_image_names(&text, images)? else { return Ok(()) };
    store_configuration(ctx, host, &text, "write the images' names into the cluster's kubeadm configuration").await
}

/// The ClusterConfiguration that the cluster stores for kubeadm.
pub(crate) async fn stored_configuration(ctx: &Context, host: &str) -> Result<String> {
    let get =
        kubectl(["-n", "kube-system", "get", "configmap", "kubeadm-config", "-o", "json", "--request-timeout=20s"]);
    let attempted = "read the cluster's kubeadm configuration";
    let object = ctx.must(host, get, attempted).await?.text();
    let object: serde_json::Value = serde_json::from_str(&object).context(|| format!("failed to {attempted}"))?;
    match object.pointer("/data/ClusterConfiguration").and_then(|t| t.as_str()) {
        Some(text) => Ok(text.to_owned()),
        None => Err(Error::failed("the ConfigMap kubeadm-config has no ClusterConfiguration").on(host)),
    }
}

/// Replaces what [`stored_configuration`] returns. `attempted` completes "failed to" in the error.
pub(crate) async fn store_configuration(ctx: &Context, host: &str, text: &str, attempted: &str) -> Result<()> {
    let patch = serde_json::json!({ "data": { "ClusterConfiguration": text } }).to_string();
    let patch = ["patch", "configmap", "kubeadm-config", "--type=merge", "-p", &patch, "--request-timeout=20s"];
    let patch = kubectl(["-n", "kube-system"].into_iter().chain(patch));
    ctx.must(host, patch, attempted).await.map(drop)
}

pub(crate) async fn kubeadm(ctx: &Context, host: &str, action: &KubeadmUpgrade, notes: Notes<'_>) -> Result<()> {
    if action.control_plane {
        availability::others_are_healthy(ctx, host).await?;
    }
    let Some(pods) = &action.static_pods else { return phases(ctx, host, action, "all", notes).await };
    phases(ctx, host, action, "preflight", notes).await?;
    encryption::execute::refuse_lost_key(ctx, host, &pods.config).await?;
    // These checks may have taken minutes.
    availability::others_are_healthy(ctx, host).await?;
    settings::execute::control_plane(ctx, host, pods, Some(UNIT), notes).await?;
    // kubeadm must create the same manifests from the configuration of the cluster.
    let path = settings::execute::stage(ctx, host, &pods.config).await?;
    ctx.script(
        host,
        Script::UploadSettings,
        &[&path, "no", "kubeadm"],
        COPY_TIMEOUT,
        "write the cluster's configuration",
    )
    .await?;
    phases(ctx, host, action, "rest", notes).await
}

/// The phases of the addons that the inventory skips. kubeadm would otherwise replace those of the site by its own.
fn skipped_addons(ctx: &Context, version: &str) -> String {
    let has_phases =
        version.trim_start_matches('v').parse::<KubeVersion>().is_ok_and(|v| v.minor >= SKIPS_ADDONS_SINCE);
    let skipped = KubeadmAddon::ALL.into_iter().filter(|addon| has_phases && addon.is_skipped(&ctx.inventory));
    skipped.map(|addon| format!("addon/{}", addon.name())).collect::<Vec<_>>().join(",")
}

/// Runs these phases of `kubeadm upgrade`: `all`, `preflight`, or the `rest`.
async fn phases(ctx: &Context, host: &str, action: &KubeadmUpgrade, phases: &str, notes: Notes<'_>) -> Result<()> {
    let KubeadmUpgrade { version, first, control_plane, ignore_preflight_errors: ignore, .. } = action;
    let mode = if *first { "apply" } else { "node" };
    let ignore = ignore.join(",");
    // kubeadm cannot renew certificates of external CAs.
    let renewal = if ctx.inventory.certificates.is_external() { "no" } else { "" };
    let patches = Directory::patches(&ctx.inventory).filter(|_| *control_plane).map(|dir| dir.path).unwrap_or_default();
    let skipped = if *control_plane { skipped_addons(ctx, version) } else { String::new() };
    let plane = if *control_plane { host } else { "" };
    let command =
        Command::script(Script::KubeadmUpgrade, &[mode, version, plane, &ignore, renewal, &patches, &skipped, phases])
            .timeout(KUBEADM_TIMEOUT)
            .unit(UNIT);
    let only = if phases == "preflight" { &["phase", phases][..] } else { &[] };
    let shown = Command::new([&["kubeadm", "upgrade", mode], only, &[version.as_str()]].concat());
    let mut tries = 0;
    let output = loop {
        // An earlier command may upgrade to another version, or may have failed for a cause that no longer exists.
        left_over(ctx, host, UNIT, KUBEADM_TIMEOUT, notes).await?;
        let output = ctx.run_shown(host, &command, &shown).await?;
        tries += 1;
        if tries == JOB_TRIES || !String::from_utf8_lossy(&output.stderr).contains("[ERROR CreateJob]") {
            break output;
        }
        notes(StepNote::Text(format!("the test job of kubeadm did not complete: try {} of {JOB_TRIES}", tries + 1)));
    };
    if output.text().lines().any(|line| line == UNSETTLED_DNS) {
        notes(StepNote::Text(
            "Warning: the rollout of CoreDNS was not seen to end, so DNS queries can fail while kube-proxy restarts; \
             the upgrade continues, and `kubectl -n kube-system get pods -l k8s-app=kube-dns` shows the pods"
                .into(),
        ));
    }
    let forward = if phases == "preflight" {
        "repair the cause and run apply again: it continues here; this check restarted nothing"
    } else if *control_plane {
        "repair the cause and run apply again: it continues here; a control plane is never rolled back, but kubeadm itself restores a static pod that does not start"
    } else {
        "repair the cause and run apply again: it continues here; the kubelet still runs the previous version"
    };
    let Err(error) = output.clone().check(host, &shown, &format!("upgrade to {version}")) else { return Ok(()) };
    if error.kind() == Kind::Unreachable {
        return Err(error.hint(forward));
    }
    Err(error.command(why::kubeadm(ctx, host, &shown, &output).await).hint(forward))
}

/// Upgrades kube-proxy and CoreDNS with the phases that `kubeadm upgrade` of the last control plane runs.
pub(crate) async fn addons(ctx: &Context, host: &str, action: &UpgradeAddons) -> Result<()> {
    let UpgradeAddons { config, proxy_tag, coredns_tag, timeout_s } = action;
    let path = settings::execute::stage(ctx, host, config).await?;
    let word = |wanted: &Option<String>| if wanted.is_some() { "yes" } else { "no" };
    let timeout = timeout_s.to_string();
    let args = [path.as_str(), word(proxy_tag), word(coredns_tag), timeout.as_str(), &daemon_set::skipped(ctx)];
    let limit = daemon_set::ROLLOUT;
    let hint = "check with `kubectl -n kube-system get pods` which pod does not start, then run apply again";
    ctx.script(host, Script::UpgradeAddons, &args, limit, "upgrade kube-proxy and CoreDNS")
        .await
        .map_err(|e| e.hint(hint))?;
    let state = upgrade_state(&ctx.probe(host, upgrade_probe()).await?).map_err(|e| {
        Error::failed("failed to read the version of CoreDNS").on(host).source(e).hint("run apply again")
    })?;
    let (Some(have), Some(wanted)) = (&state.coredns, coredns_tag) else { return Ok(()) };
    if have == wanted {
        return Ok(());
    }
    Err(Error::failed(format!(
        "failed to upgrade CoreDNS: CoreDNS is still {} and not {wanted}: kubeadm keeps it where it cannot migrate the Corefile",
        have.escape_debug()
    ))
    .on(host)
    .hint("change the ConfigMap kube-system/coredns to what the new CoreDNS supports, then run apply again"))
}

/// Waits until the node is Ready at the new version. A worker that is not Ready in time is rolled back.
pub(crate) async fn wait(
    ctx: &Context,
    host: &str,
    action: &WaitNodeVersion,
    notes: &(dyn Fn(StepNote) + Send + Sync),
) -> Result<()> {
    let WaitNodeVersion { node, version, through, timeout_s, rollback } = action;
    let questions = action.probes();
    let mut wait = Wait::seconds(*timeout_s).noting(notes);
    let last = loop {
        // The API may not answer for a moment while a control plane restarts. The next probe follows.
        let answers = ctx.host(through)?.probe(&questions).await?;
        if action.satisfied(&answers) {
            return Ok(());
        }

        let state = node_object(&answers, node).map_or_else(
            || "the API does not answer".to_owned(),
            |n| format!("{} is {} at {}", n.name, if n.ready { "Ready" } else { "not Ready" }, n.kubelet_version),
        );
        if !wait.continues(&state).await {
            break state;
        }
    };
    let why = why::containers(ctx, host).await;
    let error = Error::failed(format!("{node} is not Ready at {version} after {timeout_s} s"))
        .on(host)
        .command(FailedCommand::new("read-only probe", "last seen", &format!("{why}{last}")));
    if *rollback {
        return Err(of_drained(NodeTurn { ctx, through, node, notes }, version, error).await);
    }
    Err(error.hint(
        "repair the kubelet of this node and run apply again; a control plane is never rolled back, and the node stays cordoned until apply succeeds or you run `kubectl uncordon`",
    ))
}
