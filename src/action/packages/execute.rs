//! Installs packages from the repository on the node itself.

use std::time::Duration;

use crate::action::InstallPackages;
use crate::action::execute::context::Context;
use crate::action::files::execute::CHECK;
use crate::bundle::os_packages::repository_dir;
use crate::core::error::Result;
use crate::core::node_paths::NODE_BLOB_DIR;
use crate::inventory::PackageKind;

/// The time to unpack and configure many packages on a slow disk.
const TIMEOUT: Duration = Duration::from_secs(1200);

const POOL: &str = include_str!("packages_pool.sh");

const APT: &str = include_str!("packages_apt.sh");

const DNF: &str = include_str!("packages_dnf.sh");

pub(crate) async fn install(ctx: &Context, host: &str, action: &InstallPackages) -> Result<()> {
    let InstallPackages { manager, names, set } = action;
    let (name, older, tool) = match manager {
        PackageKind::Deb => (
            "packages-deb",
            r#"older() { have=$(dpkg-query -W -f '${db:Status-Status} ${Version}\n' "$1" 2>/dev/null | sed -n 's/^installed //p' | head -n 1); [ -n "$have" ] && dpkg --compare-versions "$have" lt "$2"; }"#,
            APT,
        ),
        // dnf itself selects the newer version of an installed package, so its name is sufficient.
        PackageKind::Rpm => ("packages-rpm", r#"older() { rpm -q "$1" >/dev/null 2>&1; }"#, DNF),
    };
    let text = format!("# apply:{name}\n{CHECK}{older}\nstore={NODE_BLOB_DIR}\n{POOL}{tool}");
    let mut args = vec![repository_dir(*manager), names.join(" ")];
    for file in set {
        args.extend([file.path.clone(), file.digest.hex().to_owned(), file.name.clone(), file.version.clone()]);
    }
    let args: Vec<&str> = args.iter().map(String::as_str).collect();
    ctx.script(host, name, &text, &args, TIMEOUT, &format!("install packages {}", names.join(", "))).await.map(drop).map_err(
        |e| {
            e.hint(
                "run apply again: it sends a damaged blob again; when a package of the system itself is too old for one of these, set packages.exclude_installed_base = false, then lock and build again",
            )
        },
    )
}
