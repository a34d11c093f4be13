//! `provision status`

use std::path::PathBuf;
use std::process::ExitCode;

use chrono::{SecondsFormat, Utc};
use futures::future::OptionFuture;

use super::shared::{Global, load, write_whole};
use crate::cluster::api::Api;
use crate::cluster::facts::Facts;
use crate::core::Event;
use crate::core::error::{Context as _, Error, Kind, Result};
use crate::core::escape::visible;
use crate::core::refusal::lines_up_to;
use crate::engine::{list_journals, verify_journal};
use crate::inventory::Inventory;
use crate::ops::{FACTS, Triage, causes};
use crate::plan::Observations;
use crate::report::Format;
use crate::status::{LastOperation, Status, StatusInput, dead_extensions, estate, html, metrics, questions, text};

/// Prints the status of the cluster. Returns exit code 1 when a host cannot be reached, is not a member, is not Ready,
/// or has a fault, and when a component is broken.
/// `files` are those of the HTML page and of the metrics.
pub(super) async fn status(paths: &[PathBuf], files: &[Option<PathBuf>; 2], global: &Global) -> Result<ExitCode> {
    let [path] = paths else { return of_estate(paths, files, global).await };
    let (status, errors) = of_cluster(&load(path)?, global).await?;
    let [page, numbers] = files;
    if let Some(page) = page {
        write_whole(page, &visible(&html(&status)?))?;
        eprintln!("{}: written", page.display());
    }
    if let Some(numbers) = numbers {
        write_whole(numbers, &visible(&metrics(&status)))?;
    }
    match global.format {
        Format::Json => {
            let json = serde_json::to_string_pretty(&status).context(|| "failed to write the status as JSON".into())?;
            println!("{json}");
        }
        Format::Text => {
            print!("{}", text(&status, global.verbose));
            causes(&errors).iter().for_each(|cause| eprintln!("Warning: {cause}"));
        }
    }
    Ok(if status.healthy { ExitCode::SUCCESS } else { ExitCode::FAILURE })
}

/// Prints a row for each cluster. Returns exit code 1 when one is not healthy.
async fn of_estate(paths: &[PathBuf], files: &[Option<PathBuf>; 2], global: &Global) -> Result<ExitCode> {
    if files.iter().any(Option::is_some) {
        return Err(
            Error::new(Kind::Usage, "--html and --metrics are for one cluster").hint("run the command for each")
        );
    }
    let inventories = paths.iter().map(|path| load(path)).collect::<Result<Vec<_>>>()?;
    let all = futures::future::try_join_all(inventories.iter().map(|inv| of_cluster(inv, global))).await?;
    let all: Vec<Status> = all.into_iter().map(|(status, _)| status).collect();
    let healthy = all.iter().all(|status| status.healthy);
    match global.format {
        Format::Json => println!("{:#}", serde_json::json!({ "healthy": healthy, "clusters": all })),
        Format::Text => {
            print!("{}", estate(&all));
            for Status { cluster, errors, .. } in &all {
                let shown = lines_up_to(if global.verbose { usize::MAX } else { 3 }, errors.iter().cloned());
                shown.iter().for_each(|error| eprintln!("Warning: {cluster}: {error}"));
            }
        }
    }
    Ok(if healthy { ExitCode::SUCCESS } else { ExitCode::FAILURE })
}

/// The status, and the errors of the hosts.
async fn of_cluster(inv: &Inventory, global: &Global) -> Result<(Status, Vec<Error>)> {
    let env = global.env(inv);
    let mut triage = env.announced("the SSH connections", Triage::connect(&env, inv)).await;
    let (facts, unread) = env.announced(FACTS, triage.gather(inv, global.hosts_at_once(inv))).await;
    triage.errors.extend(unread);
    env.announced("the health of the cluster", of_facts(inv, triage, &facts, global)).await
}

/// As [`of_cluster`], for hosts whose facts are gathered.
pub(super) async fn of_facts(
    inv: &Inventory,
    triage: Triage,
    facts: &Facts,
    global: &Global,
) -> Result<(Status, Vec<Error>)> {
    let api_host = facts.api_host.as_ref().and_then(|name| triage.hosts.get(name));
    let extensions = OptionFuture::from(api_host.map(|host| dead_extensions(Api(&**host))));
    let (observed, extensions) =
        tokio::join!(triage.observe(questions(inv, facts), global.hosts_at_once(inv)), extensions);
    let mut errors = triage.errors;
    let answers = observed.unwrap_or_else(|e| {
        errors.push(e);
        Observations::new()
    });
    let last = last_operation(&inv.cluster.name).unwrap_or_else(|e| {
        // An unreadable journal on the operator's machine does not affect the health of the cluster.
        eprintln!("Warning: {e}");
        None
    });
    let status = Status::new(StatusInput {
        inv,
        facts,
        answers: &answers,
        errors: errors.iter().map(Error::in_short).collect(),
        inventory: inv.digest()?.to_string(),
        last,
        checked_at: Utc::now().to_rfc3339_opts(SecondsFormat::Secs, true),
    });
    Ok((Status { dead_extensions: extensions.unwrap_or_default(), ..status }, errors))
}

/// The outcome of the last operation, from the newest journal of the cluster on this machine.
fn last_operation(cluster: &str) -> Result<Option<LastOperation>> {
    let Some(path) = list_journals(cluster)?.pop() else { return Ok(None) };
    let journal = verify_journal(&path)?;
    let (ok, error) = match journal.entries.last().map(|e| &e.event) {
        Some(Event::Ended { ok, error, .. }) => (Some(*ok), error.clone()),
        _ => (None, None),
    };
    let skip = |event: &Event| match event {
        Event::HostSkipped { host, why } => Some((host.clone(), why.clone())),
        _ => None,
    };
    let skipped = journal.entries.iter().filter_map(|entry| skip(&entry.event)).collect();
    let header = journal.header;
    Ok(Some(LastOperation {
        operation: header.operation,
        command: header.command,
        user: header.user,
        host: header.host,
        started: header.started,
        ok,
        error,
        skipped,
    }))
}
