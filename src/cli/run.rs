//! Runs the command that the arguments select.

use std::process::ExitCode;
use std::time::Duration;

use super::args::{Cli, Command};
use super::catalog::CatalogCommand;
use super::chart::ChartCommand;
use super::shared::Global;
use super::{
    apply, audit, bundle, catalog, certs, chart, cluster, etcd, help, init, inventory, journal, kubeconfig, lab, lock,
    node, plan, preflight, relay, reset, serve, status, support_bundle, validate, verify,
};
use crate::core::error::{Context as _, Error, Kind, Result};
use crate::report::{Format, start_debug_log, streams};

/// How long the program waits after an error for work on other threads.
const STILL_RUNNING: Duration = Duration::from_secs(2);

/// Runs the command of the arguments of this process, and prints its error.
pub fn main() -> ExitCode {
    let result = match Cli::from_arguments() {
        Ok(cli) => {
            streams::begin(cli.global.format);
            run(cli)
        }
        Err(error) if error.use_stderr() && requests_json() => {
            streams::begin(Format::Json);
            Err(Error::new(Kind::Usage, error.to_string().trim_start_matches("error: ")))
        }
        Err(error) if error.use_stderr() => {
            // When printing fails, there is no other way to report an error.
            let _ = error.print();
            return ExitCode::from(Kind::Usage.exit_code());
        }
        Err(help) => {
            streams::record(help.print());
            Ok(ExitCode::SUCCESS)
        }
    };

    streams::end(result.as_ref().err());
    let result = match streams::failure() {
        Some(failure) => {
            streams::end(Some(&failure));
            result.and(Err(failure))
        }
        None => result,
    };
    result.unwrap_or_else(|error| ExitCode::from(error.kind().exit_code()))
}

/// For arguments that cannot be parsed.
fn requests_json() -> bool {
    let words: Vec<_> = std::env::args_os().collect();
    words.windows(2).any(|pair| pair == ["--format", "json"] || pair[1] == "--format=json")
}

/// Runs the command on a new async runtime.
fn run(cli: Cli) -> Result<ExitCode> {
    cli.paths.refuse_overwriting()?;
    cli.global.debug_log.as_deref().map(start_debug_log).transpose()?;

    let runtime = tokio::runtime::Builder::new_multi_thread()
        .enable_all()
        .build()
        .context(|| "failed to start the async runtime".into())?;
    let global = cli.global;
    warn_of_unused_options(&cli.command, &global);
    let result = runtime.block_on(async move {
        match cli.command {
            Command::HostKeys(args) => super::host_keys::host_keys(&args, &global).await.map(|()| ExitCode::SUCCESS),
            Command::Init(args) => init::init(args).await.map(|()| ExitCode::SUCCESS),
            Command::Adopt(args) => super::adopt::adopt(&args, &global).await,
            Command::Catalog(CatalogCommand::List(own)) => catalog::list(&own, &global),
            Command::Catalog(CatalogCommand::Show { name, own }) => catalog::show(&name, &own, &global),
            Command::Catalog(CatalogCommand::Check { dir }) => catalog::check(&dir),
            Command::Catalog(CatalogCommand::Rules { dir }) => catalog::rules(&dir),
            Command::Validate(i) => {
                validate::validate(&i.inventory, global.format == Format::Json).map(|()| ExitCode::SUCCESS)
            }
            Command::Inventory { schema: true, .. } => Ok(inventory::schema()),
            Command::Inventory { inventory: i, .. } => {
                inventory::inventory(&i.inventory, global.format).map(|()| ExitCode::SUCCESS)
            }
            Command::Bundle(command) => bundle::bundle(command, &global).await,
            Command::Preflight(inputs) => preflight::preflight(&inputs, &global).await,
            Command::Plan(args) => plan::plan(&args, &global).await,
            Command::Apply(args) => apply::apply(&args, &global).await,
            Command::Serve(args) => serve::serve(&args).await,
            Command::Relay(command) => relay::relay(command).await,
            Command::Status { inventory, html, metrics } => {
                let files = [html, metrics];
                status::status(&inventory, &files, &global).await
            }
            Command::Audit { inventory, benchmark, html, junit, oscal } => {
                let files = audit::Files { html, junit, oscal };
                audit::audit(&inventory.inventory, benchmark, &files, &global).await
            }
            Command::Verify(args) => verify::verify(&args, &global).await.map(|()| ExitCode::SUCCESS),
            Command::SupportBundle(args) => support_bundle::support_bundle(&args, &global).await,
            Command::Kubeconfig(args) => kubeconfig::kubeconfig(&args, &global).await,
            Command::Reset(args) => reset::reset(&args, &global).await,
            Command::Node(command) => node::node(command, &global).await,
            Command::Chart(ChartCommand::Remove(args)) => chart::remove(&args, &global).await,
            Command::Cluster(command) => cluster::cluster(command, &global).await,
            Command::Etcd(command) => etcd::etcd(command, &global).await,
            Command::Certs(command) => certs::certs(command, &global).await,
            Command::Lock(command) => lock::lock(command, &global).await,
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

/// Scripts may pass the same options to every command, so an option that this one does not use is no error.
fn warn_of_unused_options(command: &Command, global: &Global) {
    let has_no_hosts = matches!(
        command,
        Command::Init(_)
            | Command::Catalog(_)
            | Command::Validate(_)
            | Command::Inventory { .. }
            | Command::Bundle(_)
            | Command::Completion { .. }
            | Command::Man { .. }
    );
    let options = [
        ("--without-approval", global.without_approval.is_some()),
        ("--replace-signers", global.replace_signers.is_some()),
        ("--skip-unreachable", global.skip_unreachable),
    ];
    for (option, _) in options.into_iter().filter(|(_, is_given)| has_no_hosts && *is_given) {
        eprintln!("Warning: {option} has no effect, because this command changes no host");
    }
}
