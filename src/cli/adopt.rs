//! `provision adopt ADDRESS`

use std::path::{Path, PathBuf};
use std::process::ExitCode;

use clap::Args;
use serde_json::json;

use super::shared::{Global, write_whole};
use crate::core::error::{Context as _, Error, Result};
use crate::ops;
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
    };
    let (report, inventory) = adopt.read(&global.env(&adopt.entry()?)).await?;
    match global.format {
        Format::Json => println!("{:#}", json!(report)),
        Format::Text => print!("{}", report.text()),
    }
    let Some(text) = inventory else {
        return Err(Error::refused(
            "the cluster cannot be adopted as it is; nothing was changed, and no inventory was written",
        )
        .hint("remove the reasons in the report, then run the command again"));
    };
    write_whole(&args.out, &text)?;
    eprintln!(
        "\nwrote {out}; no host was changed\nNext: review it, create a bundle from it, then run\n  provision plan -i {out} -b \
         bundle\n  provision apply -i {out} -b bundle"
    );
    Ok(ExitCode::SUCCESS)
}
