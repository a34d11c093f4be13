//! systemd units.

use std::time::Duration;

use crate::action::Unit;
use crate::action::execute::context::Context;
use crate::core::error::Result;
use crate::host::Script;

/// A slow disk may take a minute to start containerd.
const TIMEOUT: Duration = Duration::from_secs(120);

/// Enables or disables the unit, and starts, restarts or stops it.
pub(crate) async fn set_unit(ctx: &Context, host: &str, action: &Unit) -> Result<()> {
    let (unit, enabled) = (action.name.as_str(), if action.enabled { "yes" } else { "no" });
    let wanted = match action.active {
        Some(true) if action.restarts() => "run",
        Some(true) => "start",
        Some(false) => "stop",
        None => "leave",
    };
    systemctl(ctx, host, unit, enabled, wanted).await
}

/// Enables the unit, and starts or restarts it.
pub(crate) async fn restart_unit(ctx: &Context, host: &str, unit: &str) -> Result<()> {
    systemctl(ctx, host, unit, "yes", "run").await
}

async fn systemctl(ctx: &Context, host: &str, unit: &str, enabled: &str, wanted: &str) -> Result<()> {
    ctx.script(host, Script::Systemctl, &[unit, enabled, wanted], TIMEOUT, &format!("run systemctl for {unit}"))
        .await
        .map(drop)
        .map_err(|e| e.hint(format!("read `systemctl status {unit}` and `journalctl -u {unit}` on the host")))
}
