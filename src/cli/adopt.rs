//! `provision adopt ADDRESS`

use std::os::unix::fs::DirBuilderExt as _;
use std::path::{Path, PathBuf};
use std::process::ExitCode;

use clap::Args;
use serde_json::json;

use super::shared::Global;
use crate::cli::shared::ignore_secrets;
use crate::core::error::{Context as _, Error, Result};
use crate::core::escape::shell_path;
use crate::core::output::{PUBLIC, write_new, write_private};
use crate::core::secret::SecretText;
use crate::core::text;
use crate::ops::{self, Adopted};
use crate::report::Format;

/// The arguments of `provision adopt`.
#[derive(Debug, Clone, Args)]
pub struct Adopt {
    /// The address or name of one control plane
    pub address: String,
    /// The SSH user of all nodes
    #[arg(long, value_name = "NAME")]
    pub user: Option<String>,
    /// The SSH private key file [default: the SSH agent]
    #[arg(long, value_name = "FILE")]
    pub key_file: Option<PathBuf>,
    /// A part of an inventory that the new one includes, like [defaults] with sudo or a jump host, [trust] and [sources]
    #[arg(long, value_name = "FILE")]
    pub with: Option<PathBuf>,
    /// The name of the cluster [default: that of kubeadm's configuration]
    #[arg(long)]
    pub name: Option<String>,
    /// The inventory to write; it must not exist
    #[arg(short, long, value_name = "FILE", default_value = "inventory.toml")]
    pub out: PathBuf,
}

pub(super) async fn adopt(args: &Adopt, global: &Global) -> Result<ExitCode> {
    let out = args.out.display();
    if args.out.exists() {
        return Err(Error::refused(format!("{out} already exists")).hint("remove it, or name another file with -o"));
    }
    let absolute = |path: &Path| std::path::absolute(path).context(|| format!("failed to find {}", path.display()));
    let dir = absolute(&args.out)?.parent().unwrap_or(Path::new("/")).to_owned();
    let beside = |path: &PathBuf| absolute(path).map(|path| path.strip_prefix(&dir).unwrap_or(&path).to_owned());
    let key_file = args.key_file.as_ref().map(beside).transpose()?.map(|path| path.to_string_lossy().into_owned());
    let adopt = ops::Adopt {
        address: args.address.clone(),
        defaults: json!({ "user": args.user, "key_file": key_file }),
        include: args.with.as_ref().map(beside).transpose()?,
        name: args.name.clone(),
        dir: dir.clone(),
        files: format!("{}-files", args.out.file_stem().unwrap_or_default().to_string_lossy()),
    };
    let (mut report, adopted) = adopt.read(&global.env(&adopt.entry()?)).await?;
    if let Some(adopted) = &adopted {
        ignore_secrets(&dir, Some(&adopt.files))?;
        write_copies(&dir, &adopt.files, adopted)?;
        write_new(&args.out, adopted.text.as_bytes(), PUBLIC).context(|| format!("failed to write {out}"))?;
        report.next = next_commands(&args.out, adopted, global);
    }
    match global.format {
        Format::Json => println!("{:#}", json!(report)),
        Format::Text => print!("{}", report.text()),
    }
    let Some(adopted) = adopted else {
        return Err(Error::refused(
            "the cluster cannot be adopted as it is; nothing was changed, and no inventory was written",
        )
        .hint("remove the reasons in the report, then run the command again"));
    };
    let copies = if adopted.copies.is_empty() {
        String::new()
    } else {
        format!(" and {}, which may contain secrets", adopt.files)
    };
    eprintln!("\nwrote {out}{copies}; no host was changed");
    Ok(ExitCode::SUCCESS)
}

/// Writes the copies of the files of the nodes into the directory `name` in `dir`.
fn write_copies(dir: &Path, name: &str, adopted: &Adopted) -> Result<()> {
    // A run that has failed after some copies leaves these.
    let differs = |(source, content): (&String, &SecretText)| {
        let path = dir.join(source);
        path.symlink_metadata().is_ok() && !text::read_with_mark(&path).is_ok_and(|old| old == content.expose())
    };
    if adopted.copies.iter().any(differs) {
        let error = Error::refused(format!("{} already exists; no inventory was written", dir.join(name).display()));
        return Err(error.hint("remove it, or name another inventory with -o"));
    }
    for (source, content) in &adopted.copies {
        let path = dir.join(source);
        let parent = path.parent().unwrap_or(dir);
        let made = std::fs::DirBuilder::new().recursive(true).mode(0o700).create(parent);
        made.context(|| format!("failed to create {}", parent.display()))?;
        write_private(&path, content.expose().as_bytes())?;
    }
    Ok(())
}

fn next_commands(out: &Path, adopted: &Adopted, global: &Global) -> Vec<String> {
    let inventory = format!("-i {}", shell_path(out));
    let known =
        global.known_hosts.as_deref().map(|file| format!(" --known-hosts {}", shell_path(file))).unwrap_or_default();
    let sign = match adopted.has_signers {
        true => vec!["bundle sign bundle --key KEY    # the key of a signer in [trust]".to_owned()],
        false => vec![
            "bundle keygen -o release    # add the key that it prints to [trust]".to_owned(),
            "bundle sign bundle --key release.key".to_owned(),
        ],
    };
    let build = ["lock", "build"].map(|command| format!("bundle {command} {inventory}"));
    let apply = ["plan", "apply"].map(|command| format!("{command} {inventory} -b bundle{known}"));
    build.into_iter().chain(sign).chain(apply).map(|command| format!("provision {command}")).collect()
}
