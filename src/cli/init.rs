//! `provision init [DIR]`

mod ansible_files;
mod args;
mod host_list;

use std::io::{ErrorKind, IsTerminal as _};
use std::net::IpAddr;
use std::path::{Path, PathBuf};

use self::args::Draft;
pub(super) use self::args::Init;
use super::bundle::sign::{create_key, open_key};
use super::bundle::trust::read_key;
use super::shared::{PasswordArg, ask, ignore_secrets};
use crate::bundle::Writing as _;
use crate::core::error::{Context as _, Error, Kind, Result};
use crate::core::escape::shell_path;
use crate::core::output::{PUBLIC, write_new};
use crate::inventory::{CniPlugin, Inventory, invalid, parse_at};
use crate::report::streams::path_field;

/// The name of the file that is written.
const FILE: &str = "inventory.toml";

/// Writes an inventory, a `.gitignore`, and on request a key for signatures, and prints the next commands.
///
/// Errors: the inventory exists (`Refused`), or would not be valid (`Invalid`). No file is written then, except a
/// converted inventory: no option corrects that, so the user has to edit it.
pub(super) async fn init(mut args: Init) -> Result<()> {
    let dir = &args.dir.clone();
    if dir.to_string_lossy().parse::<IpAddr>().is_ok() && !dir.is_dir() {
        let address = dir.display();
        return Err(Error::new(Kind::Usage, format!("{address} is an address, and this argument is a directory"))
            .hint(format!("run `provision init --hosts {address}`, or write the directory as ./{address}")));
    }

    let path = dir.join(FILE);
    let exists = || {
        Error::refused(format!("{} already exists", path.display()))
            .hint("edit it, or name another directory: provision init DIR")
    };
    let is_new = path.symlink_metadata().is_err();
    if is_new && args.is_sample() && std::io::stdin().is_terminal() && std::io::stdout().is_terminal() {
        args.ask(ask)?;
    }

    let mut draft = args.draft()?;
    std::fs::create_dir_all(dir).context(|| format!("failed to create the directory {}", dir.display()))?;
    if let Err(problems) = parse_at(&path, &draft.text)
        && args.from_ansible.is_none()
    {
        return Err(invalid(&path, &draft.text, &problems)
            .hint("correct the options; no file was written")
            .hint("--pod-network and --service-network set the networks, and --include adds a file with other keys"));
    }
    if !is_new {
        return Err(exists());
    }

    if args.keygen {
        args.signer.push(signing_key(&dir.join("release"), &args.password).await?);
        draft = args.draft()?;
    }
    let Draft { text, hosts, notes } = draft;
    let parsed = parse_at(&path, &text);

    ignore_secrets(dir, None)?;

    // The inventory comes last, so that a run which has failed can be repeated.
    match write_new(&path, text.as_bytes(), PUBLIC) {
        Err(error) if error.kind() == ErrorKind::AlreadyExists => return Err(exists()),
        written => written.writing(&path, None)?,
    }
    println!("wrote {}", path.display());
    path_field("inventory", &path);

    for line in hosts {
        println!("{line}");
    }
    for note in notes {
        println!("Note: {note}");
    }
    let loaded = parsed.map_err(|problems| {
        let file = shell_path(&path);
        invalid(&path, &text, &problems)
            .hint(format!("the file was written: correct these lines in it, then run `provision validate -i {file}`"))
    })?;

    let inv = &loaded.inventory;
    path_field("encryption", &dir.join(inv.security.encryption.clone().unwrap_or(inv.default_encryption_file())));

    print_next(&args, inv);
    Ok(())
}

/// Creates the key pair `name`, and returns the file of its public key. The pair of an earlier run is used if the password
/// opens it.
async fn signing_key(name: &Path, password: &PasswordArg) -> Result<PathBuf> {
    let [secret, public] = ["key", "pub"].map(|ending| name.with_extension(ending));
    if secret.exists()
        && public.exists()
        && *open_key(&secret, password).await?.public() == read_key(&public.to_string_lossy())?
    {
        println!("{} exists, and is the key that signs bundles", secret.display());
    } else {
        create_key(name, password).await?;
        println!("wrote {}: the key that signs bundles; keep it secret, on this machine", secret.display());
    }
    Ok(public)
}

fn print_next(args: &Init, inv: &Inventory) {
    print!("{}{}", inv.notes_on_packages(), inv.note_on_workloads());
    println!("Note: {}", inv.permanent_choices());
    if inv.platform.cni.is_none() && inv.cni.plugin == CniPlugin::Bridge {
        println!(
            "Note: the pod network bridge enforces no network policies, and cannot be replaced after the installation; \
             for policies, set cni = \"cilium\" in [platform]"
        );
    }
    if args.from_ansible.is_some() {
        println!("Note: this inventory is for a new cluster. For a cluster that runs, use `provision adopt` instead");
    }

    println!("Next: {}run", if args.is_sample() { "add your hosts to it, then " } else { "" });
    if args.dir != Path::new(".") {
        println!("  cd {}", shell_path(&args.dir));
    }
    if args.keygen {
        println!("  provision bundle build --lock-if-missing --key release.key\n  provision apply --first-run");
        return;
    }
    if inv.trust.signers.is_empty() {
        println!("  provision bundle keygen -o release    (and append the last three lines that it prints to {FILE})");
    }
    for command in
        ["validate", "bundle lock", "bundle build", "bundle sign bundle --key release.key", "host-keys", "apply"]
    {
        println!("  provision {command}");
    }
}
