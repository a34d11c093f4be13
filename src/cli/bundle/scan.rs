//! `provision bundle scan`, and the report in `provision bundle inspect --scan`

use std::path::Path;
use std::process::ExitCode;

use chrono::Utc;

use super::args::{OutArg, Scan};
use crate::bundle::Bundle;
use crate::bundle::scan::{self, Report, Scanning, assess, attach};
use crate::cli::shared::{Global, load, sink};
use crate::core::error::{Error, Result};
use crate::report::Format;

pub(super) async fn scan(args: &Scan, global: &Global) -> Result<ExitCode> {
    let bundle = Bundle::open(&args.bundle.path(args.inventory.as_deref())?)?;
    let policy = |path: &Path| {
        let lacks = || Error::invalid(format!("{} has no [trust.scan]", path.display()));
        load(path)?
            .trust
            .scan
            .ok_or_else(|| lacks().hint("add it with refuse = \"critical\", or run the command without -i"))
    };
    let policy = args.inventory.as_deref().map(policy).transpose()?;
    let out = args.out.clone().map(|out| super::pack::output(&OutArg { out, form: None, split: None })).transpose()?;
    if let Some(out) = &out {
        out.check()?;
        // The documents are written again, which would hide their damage.
        bundle.verify(sink(global).as_ref()).await?;
    }
    // Each scanner uses several processors, and much memory.
    let concurrency = global.concurrency.unwrap_or(2);
    let how = Scanning { program: &args.grype, database: args.database.as_deref(), concurrency };
    let scanned = scan::scan(&bundle, &how, sink(global).as_ref()).await?;
    let assessed = policy.map(|policy| assess(&scanned.report, bundle.manifest(), &policy, Utc::now().date_naive()));
    if let Some(out) = &out {
        let signatures = bundle.signatures()?.len();
        attach(bundle, &scanned, args.carry_database, out, sink(global)).await?;
        let dropped =
            if signatures > 0 { format!(", and without the {signatures} earlier signatures") } else { String::new() };
        eprintln!("{}: written with the report{dropped}; sign it with `provision bundle sign`", out.place.display());
    }
    match global.format {
        Format::Json => println!("{:#}", serde_json::json!({ "report": scanned.report, "assessment": assessed })),
        Format::Text => {
            print!("{}", scanned.report.text(global.verbose));
            assessed.iter().flat_map(|all| &all.waived).for_each(|line| println!("waived: {line}"));
            assessed.iter().flat_map(|all| &all.problems).for_each(|line| println!("refused: {line}"));
        }
    }
    Ok(ExitCode::from(if assessed.is_some_and(|all| !all.problems.is_empty()) { 2 } else { 0 }))
}

/// Prints the report that a bundle has.
pub(super) fn show(path: &Path, global: &Global) -> Result<()> {
    let report = super::trust::report_of(&Bundle::open(path)?)?;
    match global.format {
        Format::Json => println!("{:#}", serde_json::json!({ "report": report })),
        Format::Text => print!("{}", Report::text(&report, global.verbose)),
    }
    Ok(())
}
