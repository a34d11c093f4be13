//! `provision certs keys` and `certs sign`, which provision runs on nodes.

use std::process::ExitCode;

use crate::action::execute::{KeyOrder, SignOrder, make_keys, sign};
use crate::core::error::{Context as _, Error, Result};

pub(super) fn keys() -> Result<ExitCode> {
    let order: KeyOrder = serde_json::from_reader(std::io::stdin().lock())
        .map_err(|e| Error::invalid("failed to read which keys to create").source(e))?;
    let made = make_keys(&order)?;
    println!("{}", serde_json::to_string(&made).context(|| "failed to write the requests".into())?);
    Ok(ExitCode::SUCCESS)
}

pub(super) fn sign_here() -> Result<ExitCode> {
    let order: SignOrder = serde_json::from_reader(std::io::stdin().lock())
        .map_err(|e| Error::invalid("failed to read which certificates to sign").source(e))?;
    let signed = sign(&order)?;
    println!("{}", serde_json::to_string(&signed).context(|| "failed to write the certificates".into())?);
    Ok(ExitCode::SUCCESS)
}
