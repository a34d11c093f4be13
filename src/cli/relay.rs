//! `provision relay`, which provision runs on hosts. The order is on standard input, because it has secrets.

use std::process::ExitCode;

use clap::Subcommand;
use serde::de::DeserializeOwned;

use crate::core::error::{Error, Result};
use crate::registry::{Fetch, Relay};

/// `provision relay`
#[derive(Debug, Clone, Copy, Subcommand)]
pub enum RelayCommand {
    /// Serve the blobs of this host to the other hosts
    Serve,
    /// Fetch a blob
    Fetch,
}

/// The message of the parser may repeat a secret, so it is omitted.
fn order<T: DeserializeOwned>() -> Result<T> {
    serde_json::from_reader(std::io::stdin().lock()).map_err(|_| Error::invalid("failed to read the order on stdin"))
}

pub(super) async fn relay(command: RelayCommand) -> Result<ExitCode> {
    let result = match command {
        RelayCommand::Serve => order::<Relay>()?.serve(|url| println!("serving {url}")).await,
        RelayCommand::Fetch => order::<Fetch>()?.run().await,
    };
    // One line, which becomes part of a note of the operator.
    Ok(result.map_or_else(
        |error| {
            eprintln!("{}", error.in_short());
            ExitCode::FAILURE
        },
        |()| ExitCode::SUCCESS,
    ))
}
