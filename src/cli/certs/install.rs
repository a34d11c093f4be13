//! `provision certs install`

use std::path::PathBuf;

use chrono::Utc;
use clap::Args;
use serde_json::json;

use crate::cli::shared::{ChangeArgs, Global, InventoryArg, YesArg, load};
use crate::cluster::kubeadm::days_left;
use crate::core::error::Result;
use crate::inventory::Inventory;
use crate::ops::certificates::external::Installed;
use crate::ops::{self, Outcome, certificates};
use crate::report::Format;

/// `provision certs install`
#[derive(Debug, Clone, Args)]
pub struct Install {
    /// The inventory, with `[certificates]` mode = "external"
    #[command(flatten)]
    inventory: InventoryArg,
    /// The directory that `certs csr` wrote
    #[arg(long, value_name = "DIR", default_value = "requests")]
    from: PathBuf,
    /// The confirmation
    #[command(flatten)]
    confirm: YesArg,
    /// The plan
    #[command(flatten)]
    change: ChangeArgs,
}

pub(super) async fn install(args: &Install, global: &Global) -> Result<()> {
    let (request, inv) = (args.change.request(args.confirm.given())?, load(&args.inventory.inventory)?);
    let install = certificates::Install::new(&inv, args.from.clone())?;
    if let Outcome::Done((done, living)) = ops::run(&global.env(&inv), &inv, &request, install).await? {
        print_result(&inv, &done, living, global);
    }
    Ok(())
}

fn print_result(inv: &Inventory, done: &[Installed], living: bool, global: &Global) {
    let now = Utc::now().timestamp();
    if global.format == Format::Json {
        let hosts: Vec<_> = done
            .iter()
            .map(|i| json!({ "host": i.host, "certificates": i.certificates, "days_left": days_left(i.first_ends, now) }))
            .collect();
        println!("{:#}", json!({ "cluster": inv.cluster.name, "hosts": hosts, "in_use": living }));
        return;
    }
    for one in done {
        let days = days_left(one.first_ends, now);
        println!(
            "{}: {} certificates match their requests, the first expires in {days} days",
            one.host, one.certificates
        );
    }
    if living {
        println!("the certificates are in use; a kubelet reads its own within 5 minutes");
    }
}
