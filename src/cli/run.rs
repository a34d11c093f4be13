//! Runs the command that the arguments select.

use std::process::ExitCode;
use std::time::Duration;

use super::args::{Cli, Command, Global};
use super::args_access::LockCommand;
use super::args_catalog::CatalogCommand;
use super::args_chart::ChartCommand;
use super::args_etcd::{CertsCommand, EtcdCommand};
use super::args_node::NodeCommand;
use super::args_plan::PlanCommand;
use super::confirm::Consent;
use super::{
    apply, audit, bundle, catalog, certs, certs_csr, certs_install, certs_keys, certs_renew, certs_rotate,
    certs_rotate_keys, chart, etcd_drill, etcd_restore, etcd_signers, etcd_snapshot, help, init, journal, kubeconfig,
    lab, lock, node_remove, node_replace, plan, plan_saved, preflight, reset, serve, status, validate,
};
use crate::core::error::{Context as _, Result};
use crate::report::Format;

/// How long the program waits after an error for work on other threads.
const STILL_RUNNING: Duration = Duration::from_secs(2);

/// Runs the command on a new async runtime.
pub fn run(cli: Cli) -> Result<ExitCode> {
    let runtime = tokio::runtime::Builder::new_multi_thread()
        .enable_all()
        .build()
        .context(|| "failed to start the async runtime".into())?;
    let global = cli.global;
    let result = runtime.block_on(async move {
        match cli.command {
            Command::Init { dir, profile } => init::init(&dir, profile).map(|()| ExitCode::SUCCESS),
            Command::Catalog(CatalogCommand::List(own)) => catalog::list(&own, &global),
            Command::Catalog(CatalogCommand::Show { name, own }) => catalog::show(&name, &own, &global),
            Command::Catalog(CatalogCommand::Check { dir }) => catalog::check(&dir),
            Command::Catalog(CatalogCommand::Rules { dir }) => catalog::rules(&dir),
            Command::Validate(i) => {
                validate::validate(&i.inventory, global.format == Format::Json).map(|()| ExitCode::SUCCESS)
            }
            Command::Bundle(command) => bundle::bundle(command, &global).await,
            Command::Preflight(inputs) => preflight::preflight(&inputs, &global).await,
            Command::Plan { command: Some(PlanCommand::Show(args)), .. } => plan_saved::show(&args, &global),
            Command::Plan { command: Some(PlanCommand::Approve(args)), .. } => {
                plan_saved::approve(&args, &global).await
            }
            Command::Plan { command: None, inputs, out, request, detailed_exitcode } => {
                plan::plan(&inputs, out.as_deref(), &request, detailed_exitcode, &global).await
            }
            Command::Apply { inputs, plan, yes } => apply::apply(&inputs, plan.as_deref(), yes, &global).await,
            Command::Serve(args) => serve::serve(&args).await,
            Command::Status { inventory, html, metrics } => {
                let files = [html, metrics];
                status::status(&inventory.inventory, &files, &global).await
            }
            Command::Audit { inventory, benchmark, html, junit, oscal } => {
                let files = audit::Files { html, junit, oscal };
                audit::audit(&inventory.inventory, benchmark, &files, &global).await
            }
            Command::Kubeconfig(args) => kubeconfig::kubeconfig(&args, &global).await,
            Command::Reset(args) => reset::reset(&args, &global).await,
            Command::Node(NodeCommand::Remove(args)) => node_remove::remove(&args, &global).await,
            Command::Node(NodeCommand::Replace(args)) => node_replace::replace(&args, &global).await,
            Command::Chart(ChartCommand::Remove(args)) => chart::remove(&args, &global).await,
            Command::Etcd(EtcdCommand::Snapshot(args)) => etcd_snapshot::snapshot(&args, &global).await,
            Command::Etcd(EtcdCommand::Drill(args)) => etcd_drill::drill(&args, &global).await,
            Command::Etcd(EtcdCommand::Signers { inventory }) => {
                etcd_signers::signers(&inventory.inventory, &global).await
            }
            Command::Etcd(EtcdCommand::SigningKey) => etcd_signers::signing_key(),
            Command::Etcd(EtcdCommand::Restore(args)) => etcd_restore::restore(&args, &global).await,
            Command::Certs(command) => certificates(command, &global).await,
            Command::Lock(LockCommand::Show(inventory)) => lock::show(&inventory.inventory, &global).await,
            Command::Lock(LockCommand::Break { inventory, confirm }) => {
                lock::end(&inventory.inventory, confirm.as_deref(), &global).await
            }
            Command::Journal(command) => journal::journal(command, &global).await,
            Command::Lab(command) => lab::lab(command, &global).await,
            Command::Completion { shell } => Ok(help::completion(shell)),
            Command::Man { dir } => help::man(&dir),
        }
    });
    if result.is_err() {
        // The resolution of a name cannot be cancelled, and must not delay the error.
        runtime.shutdown_timeout(STILL_RUNNING);
    }
    result
}

async fn certificates(command: CertsCommand, global: &Global) -> Result<ExitCode> {
    match command {
        CertsCommand::Renew { inventory, dry_run, yes, file } => {
            certs_renew::renew(&inventory.inventory, Consent::new(dry_run, yes), &file, global).await
        }
        CertsCommand::Csr { inventory, out, dry_run } => {
            certs_csr::csr(&inventory.inventory, &out, dry_run, global).await
        }
        CertsCommand::Install { inventory, from, dry_run, yes } => {
            certs_install::run(&inventory.inventory, &from, Consent::new(dry_run, yes), global).await
        }
        CertsCommand::Keys => certs_keys::keys(),
        CertsCommand::Sign => certs_keys::sign_here(),
        CertsCommand::RotateEncryptionKey(args) => certs_rotate_keys::encryption(&args, global).await,
        CertsCommand::RotateServiceAccountKey(args) => certs_rotate_keys::service_accounts(&args, global).await,
        CertsCommand::RotateCa(args) => certs_rotate::rotate_ca(&args, global).await,
        CertsCommand::Check { inventory, days } => certs::check(&inventory.inventory, days, global).await,
    }
}
