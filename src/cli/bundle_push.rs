//! `provision bundle push` and `provision bundle push-git`

use std::process::ExitCode;

use super::args::{Global, Push, PushGit};
use super::progress::sink;
use super::survey::open_for;
use crate::core::error::{Error, Kind, Result};
use crate::oci::http::read_password;
use crate::registry;
use crate::registry::PushOptions;

pub(super) async fn push(args: &Push, global: &Global) -> Result<ExitCode> {
    let login = match &args.user {
        None => None,
        Some(user) if args.password_env.is_none() && args.password_file.is_none() => {
            return Err(Error::new(Kind::Usage, format!("no option names the password of {user}"))
                .hint("pass --password-env VARIABLE or --password-file FILE, not the password itself"));
        }
        Some(user) => {
            let password = read_password(&args.target, args.password_env.as_deref(), args.password_file.as_deref())?;
            Some((user.clone(), password))
        }
    };
    let bundle = open_for(&args.bundle, args.inventory.as_deref())?;
    let options = PushOptions {
        target: args.target.clone(),
        plain_http: args.plain_http,
        ca: args.ca.clone(),
        login,
        overwrite_tags: args.overwrite_tags,
        manifests: args.manifests,
        concurrency: global.concurrency,
    };
    let done = registry::push(&bundle, &options, sink(global)).await?;
    println!(
        "{}: {} blobs sent ({} MB), {} mounted, {} present; {} manifests and tags set",
        args.target,
        done.sent,
        done.bytes.div_ceil(1_000_000),
        done.mounted,
        done.present,
        done.manifests
    );
    Ok(ExitCode::SUCCESS)
}

pub(super) async fn push_git(args: &PushGit) -> Result<()> {
    let bundle = open_for(&args.bundle, args.inventory.as_deref())?;
    for (name, id) in crate::bundle::push_git(&bundle, &args.name, &args.url, args.force).await? {
        println!("{name} is {id}");
    }
    Ok(())
}
