//! `provision inventory`

use std::path::Path;
use std::process::ExitCode;

use crate::core::error::Result;
use crate::inventory::{merged, origins_text};
use crate::report::Format;

pub(super) fn inventory(path: &Path, format: Format) -> Result<()> {
    let all = merged(path)?;
    match format {
        Format::Json => println!("{:#}", serde_json::json!({ "values": all })),
        Format::Text => print!("{}", origins_text(&all)),
    }
    Ok(())
}

pub(super) fn schema() -> ExitCode {
    println!("{:#}", crate::inventory::schema());
    ExitCode::SUCCESS
}
