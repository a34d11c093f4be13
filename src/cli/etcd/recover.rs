//! `provision etcd recover`

use clap::Args;
use serde_json::json;

use super::restore::print_follow_up;
use crate::cli::shared::{ChangeArgs, ConfirmArg, Global, Inputs, content, load};
use crate::core::error::Result;
use crate::core::node_paths::RECOVERY_DIR;
use crate::ops::etcd::{self, Recovered};
use crate::ops::{self, Outcome};
use crate::report::Format;

/// `provision etcd recover`
#[derive(Debug, Clone, Args)]
pub struct Recover {
    /// The inventory and the bundle of the version that the cluster runs
    #[command(flatten)]
    inputs: Inputs,
    /// Confirm that these members are off and stay off
    #[arg(long, value_name = "NAMES", value_delimiter = ',')]
    gone: Vec<String>,
    /// The member whose data is used; by default the one with the newest
    #[arg(long, value_name = "NAME")]
    from: Option<String>,
    /// Use this snapshot on the host of --from, such as the one that `apply` saved before a takeover
    #[arg(long, value_name = "PATH", requires = "from")]
    snapshot: Option<String>,
    /// The confirmation
    #[command(flatten)]
    confirm: ConfirmArg,
    /// The plan
    #[command(flatten)]
    change: ChangeArgs,
}

pub(super) async fn recover(args: Recover, global: &Global) -> Result<()> {
    let (request, inv) = (args.change.request(args.confirm.given())?, load(&args.inputs.inventory.inventory)?);
    let recover = etcd::Recover {
        bundle: content(&args.inputs, &inv)?,
        gone: args.gone,
        from: args.from,
        snapshot: args.snapshot,
    };
    let outcome = ops::run(&global.env(&inv), &inv, &request, recover).await?;
    let Outcome::Done(Recovered { from, lost, restored }) = outcome else { return Ok(()) };

    if global.format == Format::Json {
        println!(
            "{:#}",
            json!({ "from": from, "copy": RECOVERY_DIR, "lost": lost, "replaced": restored.replaced, "older_workloads": restored.older, "skipped": restored.skipped })
        );
        return Ok(());
    }

    println!("cluster {} is recovered from the data of {from}, which keeps a copy in {RECOVERY_DIR}", inv.cluster.name);
    if !lost.is_empty() {
        println!("replace {} in the inventory by hosts without Kubernetes, and run `provision apply`", lost.join(", "));
    }
    print_follow_up(&restored);
    Ok(())
}
