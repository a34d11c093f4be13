//! `provision audit`

use std::path::{Path, PathBuf};
use std::process::ExitCode;

use chrono::{SecondsFormat, Utc};

use super::shared::{Global, load, reached, write_whole};
use crate::audit::{Benchmark, answer_pod_checks, assess, catalogue, html, junit, oscal, questions, text};
use crate::cluster::api::Api;
use crate::cluster::facts::observe;
use crate::core::error::{Context as _, Error, Result};
use crate::core::escape::visible;
use crate::report::Format;

/// The exit code when an item failed.
const FAILED: u8 = 2;

/// The files that are written besides the output.
pub(super) struct Files {
    pub(super) html: Option<PathBuf>,
    pub(super) junit: Option<PathBuf>,
    pub(super) oscal: Option<PathBuf>,
}

pub(super) async fn audit(path: &Path, benchmark: Benchmark, files: &Files, global: &Global) -> Result<ExitCode> {
    let mut inv = load(path)?;
    let known = [catalogue(Benchmark::Cis)?.items, catalogue(Benchmark::Stig)?.items].concat();
    let catalogue = catalogue(benchmark)?;
    if let Some(unknown) = inv.security.waivers.iter().find(|w| !known.iter().any(|i| i.id == w.item)) {
        return Err(Error::invalid(format!(
            "the waiver of {} names item {}, which does not exist",
            unknown.owner, unknown.item
        ))
        .hint("`provision audit --verbose` lists every item"));
    }
    let nodes = inv.nodes();
    let hosts = reached(&mut inv, &nodes, global).await?;
    let env = global.env(&inv);
    let facts = env.gather(&inv, &hosts).await?;
    let Some((api_host, connection)) = facts.api_host.as_ref().and_then(|name| hosts.get_key_value(name)) else {
        return Err(Error::failed("no control plane answers, so the audit has no evidence")
            .hint("`provision status` shows the state of each host"));
    };
    let mut asked = questions(&catalogue, &inv, api_host);
    let of_pods = answer_pod_checks(Api(&**connection), asked.entry(api_host.clone()).or_default());
    let of_pods = env.announced("the list of pods", of_pods).await;
    let mut answers =
        env.announced("the evidence of the nodes", observe(&hosts, &asked, global.hosts_at_once(&inv))).await?;
    answers.entry(api_host.clone()).or_default().extend(of_pods);
    let now = Utc::now();
    let report = assess(&catalogue, &inv, api_host, &answers, &now.format("%Y-%m-%d").to_string());
    let at = now.to_rfc3339_opts(SecondsFormat::Secs, true);
    let json = |value: &serde_json::Value| format!("{value:#}\n");
    let written = [
        (&files.html, html(&report, &at)?),
        (&files.junit, junit(&report)),
        (&files.oscal, json(&oscal(&report, &at))),
    ];
    for (file, content) in written {
        if let Some(file) = file {
            write_whole(file, &visible(&content))?;
            eprintln!("{}: written", file.display());
        }
    }
    if global.format == Format::Json {
        let mut value = serde_json::to_value(&report).context(|| "failed to write the audit as JSON".into())?;
        value["checked_at"] = at.into();
        value["counts"] =
            serde_json::to_value(report.counts()).context(|| "failed to write the audit as JSON".into())?;
        println!("{value:#}");
    } else {
        print!("{}", text(&report, global.verbose));
    }
    Ok(if report.counts().failed > 0 { ExitCode::from(FAILED) } else { ExitCode::SUCCESS })
}
