//! Kernel modules, sysctls, swap.

use std::time::Duration;

use crate::action::execute::context::Context;
use crate::core::error::Result;
use crate::host::{Command, Script};

const SHORT: Duration = Duration::from_secs(60);

pub(crate) async fn load_module(ctx: &Context, host: &str, module: &str) -> Result<()> {
    ctx.must(host, Command::new(["modprobe", module]), &format!("load the kernel module {module}"))
        .await
        .map(drop)
        .map_err(|e| e.hint("install the package with the modules of the running kernel"))
}

pub(crate) async fn set_sysctl(ctx: &Context, host: &str, key: &str, value: &str) -> Result<()> {
    // The value before the first change is stored, so that a reset can restore it.
    ctx.script(host, Script::Sysctl, &[key, value], SHORT, &format!("set {key}")).await.map(drop)
}

pub(crate) async fn swap_off(ctx: &Context, host: &str) -> Result<()> {
    ctx.script(host, Script::Swapoff, &[], SHORT, "turn swap off")
        .await
        .map(drop)
        .map_err(|e| e.hint("check with `free -m` that the memory can hold the content of the swap"))
}
