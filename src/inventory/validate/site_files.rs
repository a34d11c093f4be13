//! Validates `[[files]]` and `[[hooks]]`, and reads the files that go to hosts.

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path as FilePath;

use super::component_files::{is_in, is_plain};
use super::syntax::{is_base_url, is_dns_label};
use crate::core::node_paths::{INSTALLED_FILES, MANIFEST_DIR};
use crate::inventory::file::redact::shown;
use crate::inventory::file::tree::{Finding, Path, at, under};
use crate::inventory::{Inventory, SiteFile, selects};

/// The longest path, in bytes: it becomes the name of a record on the host.
const LONGEST_PATH: usize = 200;
/// The paths that provision, kubeadm and their programs write, besides [`INSTALLED_FILES`].
const OURS: [&str; 16] = [
    "/etc/fstab",
    "/etc/hosts",
    "/etc/kubernetes",
    "/etc/provision",
    "/var/lib/containerd",
    "/var/lib/etcd",
    "/var/lib/kubelet/config.yaml",
    "/var/lib/kubelet/instance-config.yaml",
    "/var/lib/kubelet/kubeadm-flags.env",
    "/var/lib/kubelet/pki",
    "/var/lib/kubelet/pods",
    "/var/lib/private/provision-etcd",
    "/var/lib/provision",
    "/var/lib/provision-backups",
    "/var/lib/provision-etcd",
    "/var/lib/provision-lease",
];
/// The directories whose files do not outlast a reboot.
const VOLATILE: [&str; 5] = ["/dev", "/proc", "/run", "/sys", "/var/run"];

pub(super) fn check(inventory: &Inventory, found: &mut Vec<Finding>) {
    let hosts = if inventory.files.len() > 1 { inventory.all_machines() } else { Vec::new() };
    let mut by_path: BTreeMap<&str, Vec<&SiteFile>> = BTreeMap::new();
    for (index, file) in inventory.files.iter().enumerate() {
        let path = under(&at(["files"]), index);
        one_file(file, &path, found);
        known_pools(inventory, &file.pools, &path, found);
        let shares_a_host =
            |other: &SiteFile| hosts.iter().any(|host| [file, other].iter().all(|f| selects(&f.pools, &f.roles, host)));
        let earlier = by_path.entry(&file.path).or_default();
        if earlier.iter().copied().any(shares_a_host) {
            let message = format!("a host gets {} twice", shown(&file.path));
            found.push(Finding::error(under(&path, "path"), message, "remove one, or give them other `pools`"));
        }
        earlier.push(file);
    }
    let mut names = BTreeSet::new();
    for (index, hook) in inventory.hooks.iter().enumerate() {
        let path = under(&at(["hooks"]), index);
        let mut wrong =
            |key: &str, message: &str, help: &str| found.push(Finding::error(under(&path, key), message, help));
        if !is_dns_label(&hook.name) {
            wrong("name", "the name is not a DNS label", "use lower-case letters, digits and dashes");
        } else if !names.insert(&hook.name) {
            wrong("name", "there is a second hook of this name", "rename or remove one of the two");
        }
        if hook.command.trim().is_empty() {
            wrong("command", "the command is empty", "write a command, or remove the hook");
        }
        if hook.timeout_s == 0 {
            wrong("timeout_s", "a command needs some time", "allow some seconds; 300 is the default");
        }
        known_pools(inventory, &hook.pools, &path, found);
    }
}

/// Refuses the names in the key `pools` below `path` that are no pools.
pub(super) fn known_pools(inventory: &Inventory, pools: &[String], path: &Path, found: &mut Vec<Finding>) {
    for (index, pool) in pools.iter().enumerate().filter(|(_, pool)| !inventory.pools.contains_key(*pool)) {
        let (message, help) = (format!("there is no pool \"{}\"", shown(pool)), format!("add [pools.{}]", shown(pool)));
        found.push(Finding::error(under(&under(path, "pools"), index), message, help));
    }
}

fn one_file(file: &SiteFile, path: &Path, found: &mut Vec<Finding>) {
    let mut wrong =
        |key: &str, message: String, help: &str| found.push(Finding::error(under(path, key), message, help));
    let (own, written) = (file.path.as_str(), shown(&file.path));
    if !is_plain(own) || own.len() > LONGEST_PATH || own.contains(['%', ',']) {
        let help = "write an absolute path of at most 200 bytes, without blanks, `%` and `,`, like \"/etc/motd\"";
        wrong("path", format!("\"{written}\" is not a path of a file"), help);
    } else if is_in(own, MANIFEST_DIR) {
        let help = "run the pod as a DaemonSet of [[manifests]], or as a further container of [[kubeadm.patches]]";
        wrong(
            "path",
            "a static pod cannot be placed: the bundle would lack its image, and no drain stops it".into(),
            help,
        );
    } else if let Some(ours) = OURS.iter().chain(INSTALLED_FILES).find(|ours| is_in(own, ours) || is_in(ours, own)) {
        let help = "use the key of the inventory that sets its content, or another path";
        wrong("path", format!("{written} would replace what provision manages at {ours}"), help);
    } else if let Some(dir) = VOLATILE.iter().find(|dir| is_in(own, dir)) {
        wrong("path", format!("a file in {dir} does not outlast a reboot"), "use a file in /etc that sets it at boot");
    }
    if [file.source.is_some(), file.content.is_some(), file.url.is_some()].iter().filter(|is| **is).count() != 1 {
        wrong("path", "a file needs exactly one of `source`, `content` and `url`".into(), "add or remove one");
    }
    if file.url.as_ref().is_some_and(|url| !is_base_url(&url.replace("{arch}", "arch"))) {
        wrong(
            "url",
            "this is not the URL of a file".into(),
            "write it like \"https://example.com/tool\", without a query",
        );
    }
    if file.bits().is_none() {
        wrong("mode", format!("\"{}\" is not a mode", shown(&file.mode)), "write it in octal, like \"0640\"");
    }
    if !file.owner.splitn(2, ':').all(|name| is_word(name, "_.-")) {
        wrong("owner", format!("\"{}\" is not an owner", shown(&file.owner)), "write it like \"root\" or \"root:adm\"");
    }
    let is_unit = |unit: &str| {
        let kinds = [".service", ".socket", ".timer", ".mount", ".path"];
        is_word(unit, "_.-@:") && kinds.iter().any(|kind| unit.ends_with(kind)) && !unit.starts_with("provision-")
    };
    if let Some(unit) = file.restart.as_deref().filter(|unit| !is_unit(unit)) {
        let help = "write the full name, like \"rsyslog.service\"; only provision restarts its own units";
        wrong("restart", format!("\"{}\" is not a unit of the site", shown(unit)), help);
    }
}

/// Whether a text has only letters, digits and these characters, and is no option of a command.
pub(super) fn is_word(text: &str, more: &str) -> bool {
    !text.is_empty() && !text.starts_with('-') && text.chars().all(|c| c.is_ascii_alphanumeric() || more.contains(c))
}

/// Reads the files of the operator that go to hosts. A missing one is a warning, because a bundle does not need it.
pub(crate) fn read_site_sources(
    inventory: &mut Inventory,
    content: &dyn Fn(&FilePath) -> Option<std::io::Result<String>>,
) -> Vec<Finding> {
    let (mut found, mut texts) = (Vec::new(), BTreeMap::new());
    for (place, file, is_ca) in inventory.site_sources() {
        let name = shown(&file.display().to_string());
        match content(file) {
            None => {}
            Some(Err(e)) if e.kind() == std::io::ErrorKind::NotFound => {
                let help = "`plan` and `apply` need it; a host that only builds bundles does not";
                found.push(Finding::warning(place, format!("there is no file {name}"), help));
            }
            Some(Err(e)) => {
                let help = "it must be a text file; use `url` in [[files]] for a program";
                found.push(Finding::error(place, format!("failed to read {name}: {e}"), help));
            }
            Some(Ok(text)) if is_ca && !has_only_certificates(&text) => {
                found.push(Finding::error(
                    place,
                    format!("{name} is not a file of certificates"),
                    "use PEM, without a key",
                ));
            }
            Some(Ok(text)) => {
                if text.starts_with("#!") && text.split('\n').next().is_some_and(|first| first.ends_with('\r')) {
                    let message =
                        format!("the script {name} has CRLF line ends, so a host does not find its interpreter");
                    found.push(Finding::warning(
                        place,
                        message,
                        "save it with LF line ends: files are copied as they are",
                    ));
                }
                texts.insert(file.clone(), text.into());
            }
        }
    }
    inventory.site_texts = texts;
    found
}

fn has_only_certificates(text: &str) -> bool {
    let mut blocks = x509_parser::pem::Pem::iter_from_buffer(text.as_bytes()).peekable();
    blocks.peek().is_some()
        && !text.contains("PRIVATE KEY")
        && blocks.all(|block| block.is_ok_and(|block| block.parse_x509().is_ok()))
}
