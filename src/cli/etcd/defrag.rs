//! `provision etcd defrag`

use clap::Args;
use serde_json::json;

use crate::bundle::human;
use crate::cli::shared::{ChangeArgs, Global, InventoryArg, YesArg, load};
use crate::core::error::Result;
use crate::ops::etcd::{self, Defragmented};
use crate::ops::{self, Outcome};
use crate::report::Format;

/// `provision etcd defrag`
#[derive(Debug, Clone, Args)]
pub struct Defrag {
    /// The inventory
    #[command(flatten)]
    inventory: InventoryArg,
    /// The confirmation
    #[command(flatten)]
    confirm: YesArg,
    /// The plan
    #[command(flatten)]
    change: ChangeArgs,
}

pub(super) async fn defrag(args: &Defrag, global: &Global) -> Result<()> {
    let (request, inv) = (args.change.request(args.confirm.given())?, load(&args.inventory.inventory)?);
    let outcome = ops::run(&global.env(&inv), &inv, &request, etcd::Defrag::new(&inv)?).await?;
    let Outcome::Done(Defragmented { members, disarmed }) = outcome else { return Ok(()) };
    if global.format == Format::Json {
        println!("{:#}", json!({ "cluster": inv.cluster.name, "members": members, "disarmed": disarmed }));
        return Ok(());
    }
    for member in members {
        let [before, after] = [member.before_bytes, member.after_bytes].map(|b| b.map_or("unknown".into(), human));
        println!("{}: {before} before, {after} now", member.host);
    }
    if disarmed {
        println!("the alarm NOSPACE is disarmed: etcd accepts writes again");
    }
    Ok(())
}
