//! `provision certs csr`

use std::path::PathBuf;

use clap::Args;
use serde_json::json;

use crate::cli::shared::{ChangeArgs, Global, InventoryArg, load};
use crate::core::error::Result;
use crate::ops::{self, Given, Outcome, certificates};
use crate::report::Format;

/// `provision certs csr`
#[derive(Debug, Clone, Args)]
pub struct Csr {
    /// The inventory, with `[certificates]` mode = "external"
    #[command(flatten)]
    inventory: InventoryArg,
    /// The directory to write the requests to
    #[arg(short, long, value_name = "DIR", default_value = "requests")]
    out: PathBuf,
    /// The plan
    #[command(flatten)]
    change: ChangeArgs,
}

pub(super) async fn csr(args: &Csr, global: &Global) -> Result<()> {
    let (request, inv) = (args.change.request(Given::default())?, load(&args.inventory.inventory)?);
    let outcome = ops::run(&global.env(&inv), &inv, &request, certificates::Csr::new(&inv, args.out.clone())?).await?;
    let Outcome::Done(certificates::Requested { requests, keys_made }) = outcome else { return Ok(()) };
    let (out, nodes) = (&args.out, inv.nodes().len());
    if global.format == Format::Json {
        println!("{:#}", json!({ "directory": out, "hosts": nodes, "requests": requests, "keys_made": keys_made }));
    } else {
        println!(
            "{}: {requests} requests of {nodes} nodes ({keys_made} new keys, all stay on the nodes); README.txt describes what to sign",
            out.display()
        );
    }
    Ok(())
}
