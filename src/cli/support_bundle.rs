//! `provision support-bundle`

use std::path::{Path, PathBuf};
use std::process::ExitCode;
use std::time::Duration;

use chrono::Utc;
use clap::Args;

use super::shared::{Global, InventoryArg, load};
use crate::bundle::{Writing as _, parse_size};
use crate::cluster::facts::gather_some;
use crate::core::error::{Context as _, Error, Kind, Result};
use crate::core::output::{Document, PRIVATE, Partial, refuse_foreign};
use crate::core::{hash_file, limits, write_private};
use crate::engine::{list_journals, verify_journal};
use crate::inventory::{Inventory, OUTSIDE_LIMIT, Recipient, is_dns_label, recipient};
use crate::ops::Triage;
use crate::ops::support::{Aliases, Evidence, Index, Scope, State, clean, collect, connector};
use crate::report::{Format, render_journal};

/// The number of journals of operations, the newest first.
const JOURNALS: usize = 10;
/// The time for the facts and the status, as a multiple of the time for one item.
const STATUS_TIMEOUTS: u64 = 9;

/// The arguments of `support-bundle`.
#[derive(Debug, Args)]
pub struct SupportBundle {
    #[command(flatten)]
    inventory: InventoryArg,
    /// The archive; the page for a review is FILE.html [default: support-TIME.tar.gz, with .age when it is encrypted]
    #[arg(short, long, value_name = "FILE")]
    out: Option<PathBuf>,
    /// Encrypt the archive to this public key of age; repeat it for several readers
    #[arg(long, value_name = "KEY", value_parser = public_key)]
    recipient: Vec<Recipient>,
    /// Replace addresses and names, and keep their aliases in this file, which later runs continue
    #[arg(long, value_name = "MAP")]
    anonymize: Option<PathBuf>,
    /// Also replace this word or domain
    #[arg(long, value_name = "WORD", requires = "anonymize")]
    replace: Vec<String>,
    /// Also collect the pods of this namespace and their logs, besides those of kube-system
    #[arg(short, long, value_name = "NAME", value_parser = namespace)]
    namespace: Vec<String>,
    /// Of the workers, read only these: names, ranges like w[01-05] or pools, with commas; `control-plane` for none
    #[arg(long, value_name = "HOSTS")]
    limit: Vec<String>,
    /// The age of the oldest entry of the hosts' journals
    #[arg(long, value_name = "N", default_value_t = 24, value_parser = clap::value_parser!(u32).range(1..=100_000))]
    hours: u32,
    /// Maximum size of the archive, before compression: from 1M to 2G
    #[arg(long, value_name = "SIZE", default_value = "256M", value_parser = |text: &str| size(text, "1M", "2G"))]
    max_size: usize,
    /// Maximum size of one item: from 4K to 16M
    #[arg(long, value_name = "SIZE", default_value = "2M", value_parser = |text: &str| size(text, "4K", "16M"))]
    max_item_size: usize,
    /// The time for one item: from 1 to 50
    #[arg(long, value_name = "SECONDS", default_value_t = 20, value_parser = clap::value_parser!(u64).range(1..=50))]
    timeout: u64,
}

fn public_key(text: &str) -> Result<Recipient, &'static str> {
    recipient(text).ok_or("write a public key of age, which begins with age1")
}

fn namespace(text: &str) -> Result<String, &'static str> {
    is_dns_label(text).then(|| text.to_owned()).ok_or("write the name of one namespace")
}

fn size(text: &str, least: &str, most: &str) -> Result<usize, String> {
    let bytes = |text: &str| parse_size(text).ok();
    let within = bytes(text).filter(|size| (bytes(least)..=bytes(most)).contains(&Some(*size)));
    within.and_then(|size| usize::try_from(size).ok()).ok_or_else(|| format!("write a size from {least} to {most}"))
}

/// Writes the archive and its page. Returns exit code 2 when a host or the API did not answer.
pub(super) async fn support_bundle(args: &SupportBundle, global: &Global) -> Result<ExitCode> {
    let mut inv = load(&args.inventory.inventory)?;
    if !args.limit.is_empty() {
        let (chosen, all) = (inv.select(&args.limit)?, inv.machines());
        inv.skip(all.iter().map(|node| &node.name).filter(|name| !chosen.contains(*name)), OUTSIDE_LIMIT);
    }
    let (now, ending) = (Utc::now(), if args.recipient.is_empty() { "" } else { ".age" });
    let out =
        args.out.clone().unwrap_or_else(|| format!("support-{}.tar.gz{ending}", now.format("%Y%m%dT%H%M%SZ")).into());
    let page = PathBuf::from(format!("{}.html", out.display()));
    refuse_foreign_files(&out, &page)?;
    let mut aliases = args.anonymize.as_deref().map(|map| open_map(map, &args.replace, [&out, &page])).transpose()?;
    let mut file = Partial::of(&out, PRIVATE).writing(&out, None)?;

    let mut env = global.env(&inv);
    env.connector = connector(global.known_hosts.clone());
    let mut namespaces = [&["kube-system".to_owned()], args.namespace.as_slice()].concat();
    namespaces.sort();
    namespaces.dedup();
    let (hours, seconds, item_bytes, bytes) = (args.hours, args.timeout, args.max_item_size, args.max_size);
    let mut evidence = collect(&env, &inv, &Scope { namespaces, hours, seconds, item_bytes, bytes }).await;
    evidence.errors.iter().for_each(|error| eprintln!("Warning: {}", error.in_short()));
    if !evidence.has_api {
        eprintln!("Warning: no API server answers; objects and events are missing, and Secrets are not searched for");
    }
    let answered = evidence.errors.is_empty() && evidence.has_api;
    add_status(&mut evidence, &inv, Duration::from_secs(seconds * STATUS_TIMEOUTS), global).await;
    add_journals(&mut evidence, &inv);

    eprintln!("removing secrets");
    let archive = clean(evidence, &inv, aliases.as_mut())?;
    if let Some((map, aliases)) = args.anonymize.as_ref().zip(aliases) {
        write_private(map, aliases.to_json().as_bytes())?;
    }
    let index =
        archive.write(&mut file, &args.recipient, now).context(|| format!("failed to write {}", out.display()))?;
    let digest = hash_file(file.temporary_path()).await?;
    // The next run recognizes the archive by its page.
    write_private(&page, index.page(Some((&digest, &args.recipient)))?.as_bytes())?;
    file.replace().writing(&out, None)?;
    match global.format {
        Format::Json => {
            println!("{:#}", serde_json::json!({ "archive": out, "digest": digest, "page": page, "index": index }))
        }
        Format::Text => print_summary(&index, &out, &page, global.verbose),
    }
    Ok(ExitCode::from(if answered { 0 } else { 2 }))
}

/// An encrypted archive looks like a backup. So only one that has its page is replaced.
fn refuse_foreign_files(archive: &Path, page: &Path) -> Result<()> {
    Document::SUPPORT_PAGE.refuse_foreign(page)?;
    let is_archive = |start: &str| start.starts_with('\x1f') || start.starts_with("age-encryption.org/");
    refuse_foreign(archive, "a support bundle with its page", |start| page.is_file() && is_archive(start))
}

/// Opens the map of an earlier run or starts one, and proves that it can be written before any host is read.
fn open_map(map: &Path, words: &[String], outputs: [&Path; 2]) -> Result<Aliases> {
    if outputs.iter().any(|path| std::path::absolute(path).ok() == std::path::absolute(map).ok()) {
        return Err(Error::new(Kind::Usage, "the map of aliases would replace the archive or its page")
            .hint("name another file with --anonymize"));
    }
    let unreadable = || Error::invalid(format!("failed to read the map {}; it was not changed", map.display()));
    let mut aliases = match limits::read_json(map, limits::LOCK) {
        Ok(text) => {
            Aliases::from_json(&text).map_err(|e| unreadable().source(e).hint("name a new file with --anonymize"))?
        }
        Err(e) if e.kind() == std::io::ErrorKind::NotFound => Aliases::default(),
        Err(e) => return Err(unreadable().source(e)),
    };
    words.iter().for_each(|word| aliases.add("word", word));
    write_private(map, aliases.to_json().as_bytes())?;
    Ok(aliases)
}

async fn add_status(evidence: &mut Evidence, inv: &Inventory, time: Duration, global: &Global) {
    let hosts = evidence.hosts.clone();
    let mut errors: Vec<Error> = evidence.errors.iter().map(|error| Error::unreachable(error.in_short())).collect();
    let late = || Error::failed(format!("the hosts did not answer within {} s", time.as_secs()));
    let Ok((facts, unread)) = tokio::time::timeout(time, gather_some(inv, &hosts, global.hosts_at_once(inv))).await
    else {
        return evidence.add("status.txt", "provision status, and the facts of the hosts", Err(late()));
    };
    let of = |name: &str| unread.iter().find(|error| error.host() == Some(name)).map(Error::in_short);
    let all: Vec<_> = hosts.keys().map(|name| (name, facts.hosts.get(name).ok_or_else(|| of(name)))).collect();
    errors.extend(unread);
    let status = tokio::time::timeout(
        time,
        super::status::of_facts(inv, Triage { errors, hosts: hosts.clone(), ..Triage::default() }, &facts, global),
    )
    .await;
    let text = status.unwrap_or_else(|_| Err(late())).map(|(status, _)| crate::status::text(&status, true));
    evidence.add("status.txt", "provision status", text);
    for (name, facts) in all {
        let text = facts.map(|facts| format!("{:#}\n", serde_json::json!(facts)));
        let text = text.map_err(|why| Error::failed(why.unwrap_or_else(|| "the host gave no facts".into())));
        evidence.add(&format!("hosts/{name}/facts.json"), "provision preflight", text);
    }
}

fn add_journals(evidence: &mut Evidence, inv: &Inventory) {
    let lack = |why: String| Err(Error::failed(why));
    let all = match list_journals(&inv.cluster.name) {
        Ok(all) if all.is_empty() => {
            return evidence.add_journal("journals", lack("this machine has none".into()), Vec::new());
        }
        Ok(all) => all,
        Err(error) => return evidence.add_journal("journals", Err(error), Vec::new()),
    };
    for path in all.iter().rev().take(JOURNALS) {
        let journal = verify_journal(path);
        let names =
            journal.iter().flat_map(|journal| [journal.header.user.clone(), journal.header.host.clone()]).collect();
        let name = format!("journals/{}.txt", path.file_stem().unwrap_or_default().display());
        evidence.add_journal(&name, journal.map(|journal| render_journal(&journal)), names);
    }
    if let older @ 1.. = all.len().saturating_sub(JOURNALS) {
        evidence.add_journal(
            "journals/older",
            lack(format!("{older} journals before the last {JOURNALS}")),
            Vec::new(),
        );
    }
}

fn print_summary(index: &Index, out: &Path, page: &Path, verbose: bool) {
    let count = |state| index.items.iter().filter(|item| item.state == state).count();
    for item in index.items.iter().filter(|item| verbose && item.state != State::Complete) {
        println!("{}: {}", item.path, item.reason.as_deref().unwrap_or_default());
    }
    let [complete, cut, partial, missing] = [State::Complete, State::Cut, State::Partial, State::Missing].map(count);
    let removed: usize = index.items.iter().map(|item| item.secrets_removed).sum();
    println!("{}: {complete} items complete, {cut} cut, {partial} partial, {missing} missing", out.display());
    println!("Secrets were removed at {removed} places. Review {} before the archive leaves the site.", page.display());
}
