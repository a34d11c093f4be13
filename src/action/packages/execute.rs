//! Installs packages from the repository on the node itself.

use std::time::Duration;

use crate::action::InstallPackages;
use crate::action::execute::context::Context;
use crate::bundle::os_packages::repository_dir;
use crate::core::error::Result;
use crate::core::node_paths::NODE_BLOB_DIR;
use crate::host::Script;
use crate::inventory::PackageKind;

/// The time to unpack and configure many packages on a slow disk.
const TIMEOUT: Duration = Duration::from_secs(1200);

pub(crate) async fn install(ctx: &Context, host: &str, action: &InstallPackages) -> Result<()> {
    let InstallPackages { manager, names, set } = action;
    let script = match manager {
        PackageKind::Deb => Script::PackagesDeb,
        PackageKind::Rpm => Script::PackagesRpm,
    };
    let mut args = vec![NODE_BLOB_DIR.to_owned(), repository_dir(*manager), names.join(" ")];
    for file in set {
        args.extend([file.path.clone(), file.digest.hex().to_owned(), file.name.clone(), file.version.clone()]);
    }
    let args: Vec<&str> = args.iter().map(String::as_str).collect();
    ctx.script(host, script, &args, TIMEOUT, &format!("install packages {}", names.join(", "))).await.map(drop).map_err(
        |e| {
            e.hint(
                "run apply again: it sends a damaged blob again; when a package of the system itself is too old for one of these, set packages.exclude_installed_base = false, then lock and build again",
            )
        },
    )
}
