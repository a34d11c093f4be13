//! `provision certs rotate-encryption-key` and `provision certs rotate-service-account-key`

use std::process::ExitCode;

use super::apply::print_text;
use super::args::Global;
use super::args_common::ConfirmArg;
use super::args_etcd::{RotateEncryptionKey, RotateServiceAccountKey};
use super::args_plan::PlanFile;
use super::confirm;
use super::operation::{carry_out, enter};
use super::plan_file::Saved;
use super::survey::{connect, load};
use crate::action::execute::Context;
use crate::cluster::facts::{Facts, gather};
use crate::cluster::rotation::RotationPhase;
use crate::core::error::{Error, Result};
use crate::engine::Lease;
use crate::inventory::Inventory;
use crate::ops::{PlannedKey, encryption_rotation, token_key_rotation};
use crate::plan::render;

pub(super) async fn encryption(args: &RotateEncryptionKey, global: &Global) -> Result<ExitCode> {
    let inv = load(&args.inventory.inventory)?;
    let rotation = Rotation {
        command: "certs rotate-encryption-key",
        key: "the key that encrypts Secrets in etcd",
        dry_run: args.dry_run,
        confirm: &args.confirm,
        file: &args.file,
    };
    if rotation.run(&inv, global, encryption_rotation).await? {
        let file = inv.encryption_file().map(|file| inv.source_of(file).display().to_string()).unwrap_or_default();
        println!("the new key encrypts all Secrets in etcd, and the old key is removed");
        eprintln!("{file} has the new key: replace all other copies of this file.");
        eprintln!("{file}.until-DAY has the old key: keep it secret, and as long as you keep backups from before.");
        eprintln!("Run `provision etcd snapshot` now.");
    }
    Ok(ExitCode::SUCCESS)
}

pub(super) async fn service_accounts(args: &RotateServiceAccountKey, global: &Global) -> Result<ExitCode> {
    let inv = load(&args.inventory.inventory)?;
    let rotation = Rotation {
        command: "certs rotate-service-account-key",
        key: "the key that signs the tokens of service accounts",
        dry_run: args.dry_run,
        confirm: &args.confirm,
        file: &args.file,
    };
    let plan = async |ctx: &Context, facts: &Facts| token_key_rotation(ctx, facts, args.until, args.workloads).await;
    if !rotation.run(&inv, global, plan).await? {
        return Ok(ExitCode::SUCCESS);
    }
    if args.until == RotationPhase::Drop {
        println!("the new key signs the tokens of service accounts, and the old key is no longer accepted");
        eprintln!("Earlier backups contain the old key: run `provision etcd snapshot` now.");
    } else {
        println!("every control plane has completed the phase {}", args.until.word());
        eprintln!("`apply` and `plan` are refused until the same command without --until has completed.");
    }
    Ok(ExitCode::SUCCESS)
}

/// What both commands have.
struct Rotation<'a> {
    command: &'static str,
    /// The key in words.
    key: &'static str,
    dry_run: bool,
    confirm: &'a ConfirmArg,
    file: &'a PlanFile,
}

impl Rotation<'_> {
    /// Plans the rotation and prints the plan. Returns whether the plan was also executed.
    async fn run(
        &self,
        inv: &Inventory,
        global: &Global,
        plan: impl AsyncFnOnce(&Context, &Facts) -> Result<PlannedKey>,
    ) -> Result<bool> {
        let (saved, global) = &Saved::of(self.file, inv, global)?;
        let dry_run = self.dry_run || saved.is_written();
        let mut lease = Lease::acquire(&inv.cluster.name, self.command)?;
        let hosts = connect(&inv.control_planes(), global).await?;
        if !dry_run {
            enter(&mut lease, inv, &hosts, global).await?;
        }
        let facts = gather(inv, &hosts, global.concurrency).await?;
        let rotation = plan(&Context::for_probes(&hosts, inv), &facts).await?;
        print_text(global, &render(&rotation.plan, global.verbose));
        saved.settle(&rotation.plan)?;
        if dry_run {
            return Ok(false);
        }
        if !saved.is_given() {
            let does = if rotation.begun { "continues to replace" } else { "starts to replace" };
            let warning = format!(
                "This {does} {} of cluster {}: the API servers restart one after the other, three times.",
                self.key, inv.cluster.name
            );
            confirm::typed(&inv.cluster.name, self.confirm.text.as_deref(), &warning)?;
        }
        carry_out(&rotation.plan, self.command, inv, &hosts, None, global).await.map_err(Error::refusal_or_self)?;
        Ok(true)
    }
}
