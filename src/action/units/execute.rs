//! systemd units.

use std::time::Duration;

use crate::action::execute::context::Context;
use crate::core::error::Result;
use crate::host::Script;

/// A slow disk may take a minute to start containerd.
const TIMEOUT: Duration = Duration::from_secs(120);

/// Enables or disables the unit. `active` also restarts (`true`) or stops (`false`) the unit.
pub(crate) async fn set_unit(ctx: &Context, host: &str, unit: &str, enabled: bool, active: Option<bool>) -> Result<()> {
    let enabled = if enabled { "yes" } else { "no" };
    let wanted = match active {
        Some(true) => "run",
        Some(false) => "stop",
        None => "leave",
    };
    ctx.script(host, Script::Systemctl, &[unit, enabled, wanted], TIMEOUT, &format!("run systemctl for {unit}"))
        .await
        .map(drop)
        .map_err(|e| e.hint(format!("read `systemctl status {unit}` and `journalctl -u {unit}` on the host")))
}
