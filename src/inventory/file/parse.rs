//! Reads the text of an inventory into its types, and finds all problems of the file in one run.

use std::cell::RefCell;
use std::collections::BTreeSet;
use std::io::ErrorKind;
use std::path::{Path, PathBuf};

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use secrecy::zeroize::Zeroizing;
use serde::Deserialize;

use super::diagnostic::{Diagnostic, Severity, render_for_stderr};
use super::host_ranges::{expand_hosts, resolve_names};
use super::include::Texts;
use super::origins::{Origin, origins};
use super::outside::{Machine, Nothing, Outside, expand_home};
use super::structure;
use super::tree::{Finding, Tree};
use crate::core::Digest;
use crate::core::error::{Error, Result};
use crate::core::secret::SecretText;
use crate::core::{limits, text};
use crate::inventory::bundle::sources::RegistryAuth;
use crate::inventory::model::Inventory;
use crate::inventory::nodes::spares::set_spares_aside;
use crate::inventory::registry::RegistryMode;
use crate::inventory::schema::schema;
use crate::inventory::settings::control_plane::ComponentFile;
use crate::inventory::ssh_config::{Files, NoFiles, matches};
use crate::inventory::{ssh_config, validate};

/// An inventory without errors.
#[derive(Debug, Clone)]
pub struct Loaded {
    /// The inventory.
    pub inventory: Inventory,
    /// The warnings.
    pub warnings: Vec<Diagnostic>,
    /// The text of the inventory file.
    pub text: String,
}

impl Loaded {
    /// Applies the rules for a new cluster: the warnings in [`Inventory::weakened`] are errors.
    ///
    /// # Errors
    /// All problems of the text, including warnings, when it has such a setting.
    pub fn strict(mut self) -> Result<Self, Vec<Diagnostic>> {
        let weakened = &self.inventory.weakened;
        self.warnings.iter_mut().filter(|w| weakened.contains(w)).for_each(|w| w.severity = Severity::Error);
        if weakened.is_empty() { Ok(self) } else { Err(self.warnings) }
    }
}

/// The error for an inventory file with these problems.
#[must_use]
pub fn invalid(path: &Path, text: &str, diagnostics: &[Diagnostic]) -> Error {
    let file = path.display().to_string();
    let errors = diagnostics.iter().filter(|d| d.severity == Severity::Error).count();
    let problems = if errors == 1 { "1 problem".into() } else { format!("{errors} problems") };
    Error::invalid(format!("the inventory {file} has {problems}")).diagnostics(render_for_stderr(
        &file,
        text,
        diagnostics,
    ))
}

/// Reads the inventory file at `path`.
///
/// # Errors
/// [`crate::core::error::Kind::Invalid`] when the file cannot be read or has errors. The report contains every problem.
pub fn load(path: &Path) -> Result<Loaded> {
    let mut loaded = load_without_defaults(path)?;
    loaded.inventory.protect()?;
    Ok(loaded)
}

/// As [`load`], without the audit log, the encryption and the backups that a cluster gets by default.
///
/// # Errors
/// As [`load`].
pub fn load_without_defaults(path: &Path) -> Result<Loaded> {
    let text = read(path)?;
    let dir = path.parent().unwrap_or(Path::new("")).to_owned();
    let files_read = std::cell::RefCell::new(std::collections::BTreeMap::new());
    let named = limits::Sum::new(limits::NAMED_FILES);
    let content = |beside: &Path, converts_certificates: bool| {
        let read = if converts_certificates { text::read_certificates } else { text::read };
        let record = |text: &String| _ = files_read.borrow_mut().insert(beside.to_owned(), Digest::of(text.as_bytes()));
        Some(named.text(|| read(dir.join(expand_home(beside)))).inspect(record))
    };
    // A pipe, like /dev/fd/3, has no canonical path.
    let real = |path: &Path| path.canonicalize().ok().or_else(|| path.exists().then(|| path.to_owned()));
    let ssh = OnDisk::default();
    let diagnosed = diagnose(&text, (&dir, &Machine(path)), &real, &content, &ssh);
    named
        .check()
        .map_err(|exceeded| Error::beyond(format!("the sum of the files that {} names", path.display()), exceeded))?;
    let mut loaded = diagnosed.map_err(|found| invalid(path, &text, &found))?;
    if let Some(error) = ssh.too_large.into_inner() {
        return Err(error);
    }
    loaded.inventory.files_read = files_read.take();
    loaded.inventory.read_recipients_file()?;
    for chart in &mut loaded.inventory.charts {
        for values in &chart.values_files {
            let values = dir.join(expand_home(values));
            let unreadable = || Error::invalid(format!("failed to read the values {}", values.display()));
            let text = named.text(|| text::read_with_mark(&values)).map_err(|e| unreadable().source(e))?;
            limits::yaml::check(&text).map_err(|e| unreadable().source(e))?;
            chart.file_texts.0.push(text);
        }
        chart.read_secrets(&dir, &named)?;
    }
    read_component_files(&mut loaded.inventory, &dir, &named)?;
    for file in loaded.inventory.sources.files_mut() {
        *file = dir.join(expand_home(file));
    }
    let mut logins = loaded.inventory.sources.auth.clone();
    for file in logins.values_mut().filter_map(|login| login.password_file.as_mut()) {
        *file = loaded.inventory.locate(file);
    }
    loaded.inventory.sources.auth = logins;
    with_registry_ca(loaded, path)
}

fn component_files(inventory: &mut Inventory) -> impl Iterator<Item = &mut ComponentFile> {
    inventory.components_mut().into_iter().flat_map(|component| &mut component.files)
}

/// Reads the files of the components, whose path starts at `dir`.
fn read_component_files(inventory: &mut Inventory, dir: &Path, named: &limits::Sum) -> Result<()> {
    // Those of a profile have their content already.
    for file in component_files(inventory).filter(|file| file.content.is_none()) {
        let source = dir.join(expand_home(&file.source));
        file.content = match named.text(|| text::read(&source)) {
            Ok(text) => Some(text.into()),
            Err(e) if e.kind() == ErrorKind::NotFound => None,
            Err(e) => return Err(Error::invalid(format!("failed to read {}", source.display())).source(e)),
        };
    }
    Ok(())
}

/// Reads the CA and the login of the registry. The content of the CA is part of the inventory, so that a plan contains
/// what is copied to the nodes. A relative path starts at the directory of the inventory.
fn with_registry_ca(mut loaded: Loaded, inventory: &Path) -> Result<Loaded> {
    let registry = &mut loaded.inventory.registry;
    if let Some(file) = registry.ca_file.as_ref().filter(|_| registry.mode == RegistryMode::External) {
        let path = inventory.parent().unwrap_or(Path::new("")).join(expand_home(file));
        let hint = "registry.ca_file must be a PEM file that contains only certificates";
        let reading = || format!("failed to read the registry's CA {}", path.display());
        let text = text::read_certificates(&path).map_err(|e| Error::invalid(reading()).source(e).hint(hint))?;
        // The file is copied to every node and into plans, so it must not contain a private key.
        if !text.contains("-----BEGIN CERTIFICATE-----") || text.contains("PRIVATE KEY") {
            return Err(Error::invalid(reading()).hint(hint));
        }
        registry.ca = Some(text);
    }
    let mut registries = std::mem::take(&mut loaded.inventory.runtime.registries);
    for registry in registries.values_mut() {
        registry.login = registry.auth.as_ref().map(|auth| header(&loaded.inventory, auth));
    }
    loaded.inventory.runtime.registries = registries;
    loaded.inventory.registry.login =
        loaded.inventory.registry.auth.as_ref().map(|auth| header(&loaded.inventory, auth));
    Ok(loaded)
}

/// The value of the HTTP header `Authorization` for a registry, or the reason why there is none. A missing password is
/// not an error here, because building a bundle does not need it.
fn header(inventory: &Inventory, auth: &RegistryAuth) -> std::result::Result<SecretText, String> {
    let password = match (&auth.password_env, &auth.password_file) {
        (Some(name), _) => std::env::var(name).map_err(|_| format!("the environment variable {name} is not set"))?,
        (None, Some(file)) => {
            let path = inventory.locate(file);
            let text = text::read(&path);
            text.map_err(|e| format!("failed to read {}: {e}", path.display()))?
        }
        (None, None) => return Err("the inventory names none".into()),
    };
    let password = Zeroizing::new(password);
    let password = password.trim_end_matches(['\r', '\n']);
    if password.is_empty() {
        return Err("it is empty".into());
    }
    let pair = Zeroizing::new(format!("{}:{password}", auth.user));
    Ok(SecretText::from(format!("Basic {}", STANDARD.encode(pair.as_bytes()))))
}

/// The text of the inventory file at `path`.
///
/// # Errors
/// [`crate::core::error::Kind::Invalid`] when there is no such file, it cannot be read, or it is not text.
pub fn read(path: &Path) -> Result<String> {
    let bytes = limits::read(path, limits::INVENTORY).map_err(|e| {
        let hint = match e.kind() {
            ErrorKind::NotFound => "name the file with -i, or create one with `provision init`",
            ErrorKind::PermissionDenied => "the file must be readable by the user who runs provision",
            _ => "the inventory is a TOML file, like the ones `provision init` writes",
        };
        Error::invalid(format!("failed to read the inventory {}", path.display())).source(e).hint(hint)
    })?;
    let text = text::decode(bytes).map_err(|e| {
        Error::invalid(format!("failed to read the inventory {}: {e}", path.display()))
            .hint("the inventory is a TOML file, like the ones `provision init` writes")
    })?;
    if is_of_ansible(&text) {
        return Err(Error::invalid(format!(
            "{} is an inventory of Ansible or Kubespray, and provision reads TOML",
            path.display()
        ))
        .hint("for a running cluster, `provision adopt` writes the inventory; for a new one, `provision init --from-ansible FILE` does"));
    }
    Ok(text)
}

/// Whether the text has the groups of Kubespray in the INI or YAML form of Ansible.
fn is_of_ansible(text: &str) -> bool {
    let lines = || text.lines().map(str::trim);
    let is_group = |line: &str| {
        let name = line.trim_matches(['[', ']', ':']);
        name != line && ["kube_control_plane", "kube_node", "k8s_cluster", "kube-master", "kube-node"].contains(&name)
    };
    lines().any(is_group) && !lines().any(|line| line.starts_with("[cluster]") || line.starts_with("include"))
}

/// Parses and validates an inventory without reading any file. The files of the components count as empty, and the
/// defaults of [`load`] are missing.
///
/// # Errors
/// All problems of the text, including warnings, in the order of their places.
pub fn parse(text: &str) -> Result<Loaded, Vec<Diagnostic>> {
    let mut loaded = diagnose_with(text, &NoFiles)?;
    let unread = component_files(&mut loaded.inventory).filter(|file| file.content.is_none());
    unread.for_each(|file| file.content = Some(String::new().into()));
    Ok(loaded)
}

/// As [`parse`], with the included files and the names of the inventory at `path`.
///
/// # Errors
/// As [`parse`].
pub fn parse_at(path: &Path, text: &str) -> Result<Loaded, Vec<Diagnostic>> {
    diagnose(text, (Path::new(""), &Machine(path)), &|path| Some(path.to_owned()), &|_, _| None, &NoFiles)
}

/// As [`parse`], with these files of OpenSSH's client configuration.
pub(in crate::inventory) fn diagnose_with(text: &str, ssh: &dyn Files) -> Result<Loaded, Vec<Diagnostic>> {
    diagnose(text, (Path::new(""), &Nothing), &|path| Some(path.to_owned()), &|_, _| None, ssh)
}

/// The files of this machine.
#[derive(Default)]
struct OnDisk {
    /// The error of a file beyond its limit. Other files that cannot be read only cause warnings.
    too_large: RefCell<Option<Error>>,
}

impl Files for OnDisk {
    fn read(&self, path: &Path) -> Option<std::io::Result<String>> {
        let read = text::read(expand_home(path));
        if let Some(exceeded) = read.as_ref().err().and_then(|e| limits::Exceeded::cause_of(e)) {
            self.too_large.replace(Some(Error::beyond(path.display(), exceeded)));
        }
        Some(read)
    }

    fn glob(&self, pattern: &str) -> Vec<PathBuf> {
        let pattern = expand_home(Path::new(pattern));
        let pattern = if pattern.is_absolute() { pattern } else { self.home().join(".ssh").join(pattern) };
        let mut found = vec![PathBuf::new()];
        for part in pattern.components() {
            let part = part.as_os_str().to_string_lossy();
            found = found.iter().flat_map(|dir| below(dir, &part)).collect();
        }
        found
    }

    fn exists(&self, path: &Path) -> bool {
        expand_home(path).exists()
    }

    fn home(&self) -> PathBuf {
        std::env::home_dir().unwrap_or_default()
    }

    fn local_user(&self) -> String {
        std::env::var("USER").ok().or_else(crate::core::state::user_name).unwrap_or_default()
    }
}

/// The paths in `dir` that one component of a pattern matches. A hidden file matches only a component that starts with
/// a dot.
fn below(dir: &Path, part: &str) -> Vec<PathBuf> {
    if !part.contains(['*', '?']) {
        return vec![dir.join(part)];
    }
    let entries = std::fs::read_dir(dir).into_iter().flatten().flatten();
    let mut names: Vec<String> = entries.map(|e| e.file_name().to_string_lossy().into_owned()).collect();
    names.retain(|name| matches(part, name) && (part.starts_with('.') || !name.starts_with('.')));
    names.sort();
    names.into_iter().map(|name| dir.join(name)).collect()
}

// `dir` is the directory of the inventory, and `real` returns the canonical path of a file that exists. `content` returns
// the text of a file relative to the inventory, or `None` when files are not read. `ssh` provides the files of OpenSSH's
// client configuration.
fn diagnose(
    text: &str,
    (dir, outside): (&Path, &dyn Outside),
    real: &dyn Fn(&Path) -> Option<PathBuf>,
    content: &dyn Fn(&Path, bool) -> Option<std::io::Result<String>>,
    ssh: &dyn Files,
) -> Result<Loaded, Vec<Diagnostic>> {
    let texts = Texts::read(text, outside)?;
    let (tree, unresolved, of_names) = tree(&texts, outside)?;
    let mut shape = structure::check(schema(), &tree.root);
    let mut findings = shape.findings;
    let mut inventory = match Inventory::deserialize(&shape.json) {
        Ok(inventory) => Some(inventory),
        Err(e) => {
            if findings.is_empty() {
                findings.push(Finding::error(Vec::new(), e.to_string(), "see inventories/inventory.schema.json"));
            }
            None
        }
    };
    if let Some(inventory) = &mut inventory {
        (inventory.dir, inventory.unresolved) = (dir.to_owned(), unresolved);
        findings.extend(inventory.find_in_working_dir(&shape.json, real));
        let beside = &|file: &Path| real(&dir.join(expand_home(file))).is_some();
        let copied: Vec<PathBuf> = inventory.files.iter().filter_map(|file| file.source.clone()).collect();
        // The files of [[files]] reach the hosts as they are.
        let content = &|file: &Path| content(file, !copied.iter().any(|own| own == file));
        let mut authorities = validate::read_authorities(inventory, content);
        authorities.extend(validate::read_oidc_ca(inventory, content));
        authorities.extend(validate::read_image_lists(inventory, content));
        authorities.extend(validate::read_site_sources(inventory, content));
        let unread = validate::read_own_components(&mut inventory.platform, beside, content);
        shape.poisoned.extend(unread.iter().map(|finding| finding.path.clone()));
        findings.extend(unread);
        let (ways, wrong) = ssh_config::read(inventory, ssh);
        inventory.ssh = ways;
        let weak = validate::weak_settings(inventory, content);
        let refused = weak.iter().filter(|(_, refused)| *refused).map(|(finding, _)| finding.clone());
        inventory.weakened.extend(tree.place(refused.collect()));
        findings.extend(weak.into_iter().map(|(finding, _)| finding));
        if texts.all.contains("\r\n") {
            inventory.end_lines_as_hosts_do();
        }
        let unfit = validate::unfit_for_new_cluster(inventory);
        inventory.unfit_for_new_cluster = tree.place(unfit.clone());
        let inventory = &*inventory;
        let poisoned: BTreeSet<&[String]> = shape.poisoned.iter().map(Vec::as_slice).collect();
        let spoken_of = |f: &Finding| {
            let below = poisoned.range::<&[String], _>(f.path.as_slice()..).next();
            below.is_some_and(|p| p.starts_with(&f.path)) || (0..f.path.len()).any(|n| poisoned.contains(&f.path[..n]))
        };
        let all = validate::validate(inventory, &shape.json).into_iter();
        let all = all.chain(validate::missing_key_files(inventory, &|file| real(&inventory.locate(file)).is_some()));
        let all = all.chain(validate::missing_files(inventory, beside));
        let all = all.chain(validate::missing_component_files(inventory, beside));
        let all = all.chain(validate::missing_upstream_keys(inventory, beside)).chain(authorities).chain(wrong);
        let all = all.chain(validate::missing_ca(inventory, beside));
        findings.extend(all.filter(|f| !spoken_of(f)));
        let is_new = |own: &Finding| !spoken_of(own) && findings.iter().all(|other| other.path != own.path);
        findings.extend(unfit.into_iter().filter(is_new).collect::<Vec<_>>());
    }
    let mut diagnostics = [tree.place(findings), of_names].concat();
    diagnostics.sort_by_key(|d| (d.file.as_ref().map(|file| file.name.clone()), d.line, d.column));
    // The hosts of a range have the same problems.
    diagnostics.dedup();
    match inventory {
        Some(mut inventory) if diagnostics.iter().all(|d| d.severity == Severity::Warning) => {
            set_spares_aside(&mut inventory);
            inventory.skip_maintenance();
            crate::inventory::upgrade::chain::complete(&mut inventory);
            Ok(Loaded { inventory, warnings: diagnostics, text: text.to_owned() })
        }
        _ => Err(diagnostics),
    }
}

/// The merged tree with one table for each host, the first name without an address, and the problems of names.
fn tree<'i>(
    texts: &'i Texts,
    outside: &dyn Outside,
) -> Result<(Tree<'i>, Option<String>, Vec<Diagnostic>), Vec<Diagnostic>> {
    let mut tree = Tree { texts, root: texts.merged()? };
    expand_hosts(&mut tree.root, &texts.all).map_err(|wrong| tree.numbered(wrong))?;
    let (unresolved, of_names) = resolve_names(&mut tree.root, &texts.all, outside);
    let of_names = tree.numbered(of_names);
    Ok((tree, unresolved, of_names))
}

/// The values of the inventory at `path` after its files are merged and its ranges are expanded.
///
/// # Errors
/// As [`load`].
pub fn merged(path: &Path) -> Result<Vec<Origin>> {
    let (text, outside) = (load(path)?.text, Machine(path));
    let wrong = |found: Vec<Diagnostic>| invalid(path, &text, &found);
    let texts = Texts::read(&text, &outside).map_err(wrong)?;
    let mut tree = Tree { texts: &texts, root: texts.merged().map_err(wrong)? };
    expand_hosts(&mut tree.root, &texts.all).map_err(wrong)?;
    Ok(origins(&texts, &tree.root, &structure::plain(&tree.root), &path.display().to_string()))
}

/// The merged values of the inventory at `path`, without defaults, and with one table for each host. Only the inventory
/// and its included files are read. No name is resolved: a host whose `address` is a name gets a placeholder.
///
/// # Errors
/// [`crate::core::error::Kind::Invalid`] when a file cannot be read or the values do not fit the schema.
pub fn as_written(path: &Path) -> Result<serde_json::Value> {
    let text = read(path)?;
    let wrong = |found: Vec<Diagnostic>| invalid(path, &text, &found);
    let texts = Texts::read(&text, &Machine(path)).map_err(wrong)?;
    let (tree, ..) = tree(&texts, &Nothing).map_err(wrong)?;

    let shape = structure::check(schema(), &tree.root);
    if shape.findings.is_empty() { Ok(shape.json) } else { Err(wrong(tree.place(shape.findings))) }
}
