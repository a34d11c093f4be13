//! `provision journal`

use std::path::{Path, PathBuf};
use std::process::ExitCode;

use clap::{Args, Subcommand};

use super::shared::{Global, load, path_in, write_whole};
use crate::core::error::{Context as _, Error, Result};
use crate::core::escape::visible;
use crate::engine::{list_journals, newest_journal, verify_journal};
use crate::inventory::ClientCertificate;
use crate::ops::journal::{Heads, signer};
use crate::ops::send_syslog;
use crate::report::streams::{Stream, print_verbatim};
use crate::report::{ExportFormat, journal_page, messages, render_journal};

/// The default of `--inventory`.
const INVENTORY: &str = "inventory.toml";

/// `provision journal`
#[derive(Debug, Subcommand)]
pub enum JournalCommand {
    /// Show a journal, by default the newest
    Show {
        /// The name of the cluster, or the file of a journal [default: the cluster of the inventory; without one, any]
        cluster: Option<String>,
        /// The journal's file
        #[arg(long, value_name = "FILE", hide = true)]
        file: Option<PathBuf>,
        /// The inventory [default: inventory.toml, if it exists]
        #[arg(short, long, value_name = "FILE", env = "PROVISION_INVENTORY")]
        inventory: Option<PathBuf>,
    },
    /// Print a journal for a log server, or send it there
    Export(Export),
    /// Check a journal's chain of hashes and its signatures
    ///
    /// With an inventory, also check that one of its operators signed, and compare the last hash with the copies that the
    /// hosts keep. This detects a journal that was written again, or that lost its end.
    Verify(VerifyJournal),
}

/// `provision journal export`
#[derive(Debug, Clone, Args)]
pub struct Export {
    /// The journal's file
    pub file: PathBuf,
    /// The format of the lines
    #[arg(long = "as", value_enum, value_name = "FORMAT", default_value_t)]
    pub form: ExportFormat,
    /// Send syslog messages over TLS to this server (RFC 5425), like logs.example.internal:6514
    #[arg(long, value_name = "HOST:PORT")]
    pub to: Option<String>,
    /// A PEM file with certificates to trust besides those of the system
    #[arg(long, value_name = "FILE", requires = "to")]
    pub ca: Option<PathBuf>,
    /// A PEM file with the client certificate, for a server that requires one
    #[arg(long, value_name = "FILE", requires_all = ["to", "tls_key"])]
    pub tls_cert: Option<PathBuf>,
    /// A PEM file with its private key
    #[arg(long, value_name = "FILE", requires = "tls_cert")]
    pub tls_key: Option<PathBuf>,
    /// Write one HTML page for an auditor instead of messages
    #[arg(long, value_name = "FILE", conflicts_with_all = ["to", "form"])]
    pub html: Option<PathBuf>,
    /// Export only a journal of this inventory's cluster that one of its operators signed
    #[arg(short, long, value_name = "FILE")]
    pub inventory: Option<PathBuf>,
    /// Accept a journal without a signature, although the inventory lists operators
    #[arg(long, requires = "inventory")]
    pub allow_unsigned: bool,
}

/// The arguments of `journal verify`.
#[derive(Debug, Clone, Args)]
pub struct VerifyJournal {
    /// The journal's file [default: every journal of the inventory's cluster on this machine]
    pub file: Option<PathBuf>,
    /// The inventory of the cluster [default without FILE: PROVISION_INVENTORY, or inventory.toml]
    #[arg(short, long, value_name = "FILE")]
    pub inventory: Option<PathBuf>,
    /// Do not connect to the hosts
    #[arg(long)]
    pub offline: bool,
    /// Accept journals without a signature, although the inventory lists operators
    #[arg(long)]
    pub allow_unsigned: bool,
}

pub(super) async fn journal(command: JournalCommand, global: &Global) -> Result<ExitCode> {
    match command {
        JournalCommand::Show { cluster, file, inventory } => {
            let path = match (file, cluster) {
                (Some(file), _) => file,
                (None, Some(name)) => newest_or_file(&name)?,
                (None, None) => newest(inventory.as_deref())?,
            };
            print!("{}", render_journal(&verify_journal(&path)?));
        }
        JournalCommand::Export(args) => export(&args).await?,
        JournalCommand::Verify(args) => verify(&args, global).await?,
    }
    Ok(ExitCode::SUCCESS)
}

/// The newest journal of the cluster with this name, or else the file with it.
fn newest_or_file(name: &str) -> Result<PathBuf> {
    match list_journals(name).map(|mut all| all.pop()) {
        Ok(Some(newest)) => Ok(newest),
        _ if Path::new(name).is_file() => Ok(name.into()),
        Err(error) if !name.contains('/') => Err(error),
        _ => Err(no_journal(&format!("of cluster {name}, and no file with that name"))),
    }
}

/// The newest journal of the inventory's cluster, or without an inventory the newest of all.
fn newest(inventory: Option<&Path>) -> Result<PathBuf> {
    let Some(inventory) = inventory.or(Some(Path::new(INVENTORY)).filter(|path| path.exists())) else {
        return newest_journal()?.ok_or_else(|| no_journal("on this machine"));
    };

    let name = load(inventory)?.cluster.name;
    list_journals(&name)?.pop().ok_or_else(|| no_journal(&format!("of cluster {name}")))
}

fn no_journal(which: &str) -> Error {
    Error::failed(format!("there is no journal {which}"))
        .hint("journals are on the machine that ran the command, below PROVISION_STATE or ~/.local/state/provision")
}

/// Prints the messages, sends them to a server, or writes a page.
async fn export(args: &Export) -> Result<()> {
    let (journal, inv) = (verify_journal(&args.file)?, args.inventory.as_deref().map(load).transpose()?);
    let not_valid = || format!("the journal {} is not valid", args.file.display());
    signer(&journal, inv.as_ref(), args.allow_unsigned).context(not_valid)?;
    if let Some(file) = &args.html {
        write_whole(file, &visible(&journal_page(&journal, inv.as_ref())?))?;
        eprintln!("{}: written", file.display());
        return Ok(());
    }
    // A server for syslog cannot read JSON alone.
    let form = if args.to.is_some() && args.form == ExportFormat::Json { ExportFormat::Syslog } else { args.form };
    let messages = messages(&journal, form);
    match &args.to {
        None => messages.iter().for_each(|message| print_verbatim(Stream::Output, &format!("{message}\n"))),
        Some(server) => {
            let own = args.tls_cert.clone().zip(args.tls_key.clone());
            let own = own.map(|(cert_file, key_file)| ClientCertificate { cert_file, key_file });
            send_syslog(server, args.ca.as_deref(), own.as_ref(), &messages).await?;
            eprintln!("sent {} messages to {server}", messages.len());
        }
    }
    Ok(())
}

/// Prints a line for each journal. One that is not valid does not hide the others.
async fn verify(args: &VerifyJournal, global: &Global) -> Result<()> {
    let default = args.file.is_none().then(|| path_in("PROVISION_INVENTORY").unwrap_or_else(|| INVENTORY.into()));
    let inv = args.inventory.clone().or(default).as_deref().map(load).transpose()?;
    let heads = match &inv {
        Some(inv) if !args.offline => Some(Heads::read(&global.env(inv).connect_any(&inv.machines()).await?).await?),
        _ => None,
    };
    let check = |file: &Path| -> Result<String> {
        let (journal, name) = (verify_journal(file)?, file.display());
        let not_valid = || format!("the journal {name} is not valid");
        let signer = signer(&journal, inv.as_ref(), args.allow_unsigned).context(not_valid)?;
        let head = match &heads {
            Some(heads) => heads.compare(&journal).context(not_valid)?,
            None => format!("the chain of hashes is valid, last hash {}", journal.head),
        };
        println!("{name}: {} entries, {signer}, {head}", journal.entries.len());
        if journal.torn {
            println!(
                "  the last line is incomplete and was not verified: the command was killed, or the disk was full"
            );
        }
        if !journal.ended {
            println!("  the end of the operation is not recorded: it still runs, it was killed, or lines were removed");
        }
        Ok(journal.header.operation)
    };
    let (None, Some(inv)) = (&args.file, &inv) else { return args.file.as_deref().map(check).transpose().map(drop) };
    let files = list_journals(&inv.cluster.name)?;
    let reported = |error: &Error| eprintln!("{}", error.report());
    let valid: Vec<String> = files.iter().filter_map(|file| check(file).inspect_err(reported).ok()).collect();
    for operation in heads.iter().flat_map(|heads| heads.operations(inv)) {
        if !valid.iter().any(|id| id == operation) {
            println!(
                "{operation:.60}: the cluster records this operation, but this machine has no valid journal of it"
            );
        }
    }
    match files.len() - valid.len() {
        0 if files.is_empty() => Err(Error::failed(format!("there is no journal of cluster {}", inv.cluster.name))
            .hint("pass the file of a journal, or run the command on the machine of the operator")),
        0 => Ok(()),
        count => Err(Error::invalid(format!("failed to verify {count} of {} journals", files.len()))),
    }
}
