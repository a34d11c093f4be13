//! Reads settings of hosts from the OpenSSH configurations that an inventory names.

use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::net::IpAddr;
use std::path::{Path, PathBuf};

use super::additions::SshFound;
use super::answer::{Decided, HostSettings, Query, find};
use super::pattern::with_tokens;
use super::text::{Config, parse};
use crate::inventory::file::redact::shown;
use crate::inventory::file::tree::{Finding, Path as Place};
use crate::inventory::model::Inventory;
use crate::inventory::nodes::host::{Host, Jump, SshClient, Written};
use crate::inventory::validate::{is_login, is_ssh_host};

/// How many jump hosts a host may have.
const MAX_JUMPS: usize = 8;

/// The end of the name of a certificate. IdentityFile may name one too.
const CERTIFICATE: &str = "-cert.pub";

const CORRECT: &str = "hosts that use it cannot be reached from this machine: correct that file, name another one, or remove \
                       `ssh_config`";

/// Access to the files of the machine that runs `provision`.
pub trait Files {
    /// The text of a file, where `~` is the home directory. `None` when files are not read at all.
    fn read(&self, path: &Path) -> Option<io::Result<String>>;
    /// The files that match a pattern, in order. A relative pattern starts at `~/.ssh`.
    fn glob(&self, pattern: &str) -> Vec<PathBuf>;
    /// Whether the file exists.
    fn exists(&self, path: &Path) -> bool;
    /// The home directory.
    fn home(&self) -> PathBuf;
    /// The name of the user who runs `provision`.
    fn local_user(&self) -> String;
}

/// Reads no files.
#[derive(Debug, Clone, Copy)]
pub struct NoFiles;

impl Files for NoFiles {
    fn read(&self, _: &Path) -> Option<io::Result<String>> {
        None
    }
    fn glob(&self, _: &str) -> Vec<PathBuf> {
        Vec::new()
    }
    fn exists(&self, _: &Path) -> bool {
        false
    }
    fn home(&self) -> PathBuf {
        PathBuf::new()
    }
    fn local_user(&self) -> String {
        String::new()
    }
}

/// Returns the settings of each host and the problems. All problems are warnings, because an inventory is also used on
/// machines that only build bundles and connect to no host.
pub(crate) fn read(inventory: &Inventory, files: &dyn Files) -> (BTreeMap<String, SshFound>, Vec<Finding>) {
    let (mut all, mut findings, mut configs) = (BTreeMap::new(), Vec::new(), BTreeMap::new());
    for (index, host) in inventory.hosts.iter().enumerate() {
        let written = inventory.written(host);
        let Some(path) = &written.config else { continue };
        let place = place_of(inventory, host, index);
        let config = configs.entry(path.clone()).or_insert_with(|| Some(read_config(path, files.read(path)?, files)));
        let found = match config {
            None => continue,
            Some(Ok(config)) => {
                let (name, findings) = (&host.name, &mut findings);
                Lookup { config, files, host: name, place: &place, findings, unusable: None }.host(host, &written)
            }
            Some(Err(wrong)) => {
                findings.extend(wrong.iter().map(|why| Finding::warning(place.clone(), why, CORRECT)));
                SshFound { unusable: wrong.first().cloned(), ..SshFound::default() }
            }
        };
        all.insert(host.name.to_string(), found);
    }
    // Several hosts can have the same problem in the same line.
    let mut seen = BTreeSet::new();
    findings.retain(|f| seen.insert((f.path.clone(), f.message.clone())));
    (all, findings)
}

/// The path of the `ssh_config` setting that applies to this host.
fn place_of(inventory: &Inventory, host: &Host, index: usize) -> Place {
    let pool = host.pool.as_ref().filter(|p| inventory.pools.get(*p).is_some_and(|p| p.ssh_config.is_some()));
    let table = match (host.ssh_config.is_some(), pool) {
        (true, _) => vec!["hosts".to_owned(), index.to_string()],
        (false, Some(pool)) => vec!["pools".to_owned(), pool.clone()],
        (false, None) => vec!["defaults".to_owned()],
    };
    table.into_iter().chain(["ssh_config".to_owned()]).collect()
}

/// The parsed configuration, or all problems of its text.
fn read_config(path: &Path, text: io::Result<String>, files: &dyn Files) -> Result<Config, Vec<String>> {
    let name = path.display().to_string();
    let text = text.map_err(|e| vec![format!("failed to read {}: {e}", shown(&name))])?;
    let config = parse(&name, &text, &|word| included(word, files));
    if config.broken.is_empty() {
        return Ok(config);
    }
    Err(config.broken.iter().map(|(at, why)| format!("{at}: {why}")).collect())
}

fn included(word: &str, files: &dyn Files) -> Vec<(String, String)> {
    let readable = |path: PathBuf| Some((path.display().to_string(), files.read(&path)?.ok()?));
    files.glob(word).into_iter().filter_map(readable).collect()
}

struct Lookup<'a> {
    config: &'a Config,
    files: &'a dyn Files,
    host: &'a str,
    place: &'a Place,
    findings: &'a mut Vec<Finding>,
    /// The first reason why this machine cannot connect to the host.
    unusable: Option<String>,
}

impl Lookup<'_> {
    /// Records why this machine cannot connect to the host.
    fn fail(&mut self, why: String, help: &str) {
        self.findings.push(Finding::warning(self.place.clone(), why.as_str(), help));
        self.unusable = self.unusable.take().or(Some(why));
    }

    /// Looks up the name that a user would pass to ssh: `ssh_address`, or the host's name when that is not set.
    fn host(&mut self, host: &Host, written: &Written) -> SshFound {
        let name = written.address.clone().unwrap_or_else(|| host.name.to_string());
        let decided = Decided {
            address: name.parse::<IpAddr>().is_ok(),
            port: written.port.is_some(),
            key: written.key_file.is_some() || written.password.is_some(),
            jumps: written.jumps.is_some(),
        };
        let found = self.find(&name, written.user.as_deref(), decided);
        let mut named = BTreeSet::from([name.clone()]);
        let jumps = match (&written.jumps, &found.proxy_jump) {
            (Some(written), _) => self.chain(written.clone(), &mut named),
            (None, Some(hops)) => self.hops(hops, &mut named),
            (None, None) => Vec::new(),
        };
        SshFound {
            address: found.host_name.clone(),
            port: found.port,
            user: found.user.clone(),
            key_file: self.key_file(&found, &name),
            client: self.client(&found, &name),
            jumps,
            unusable: self.unusable.take(),
        }
    }

    fn find(&mut self, name: &str, user: Option<&str>, decided: Decided) -> HostSettings {
        let user = user.map(str::to_owned);
        let query = Query { name: name.to_owned(), user, local_user: self.files.local_user(), decided };
        let found = find(self.config, &query);
        for (at, why) in &found.unsupported {
            let why = format!("{at}: {why}; the connection to host \"{}\" depends on it", shown(self.host));
            self.fail(
                why.chars().take(300).collect(),
                "set in the inventory what it would decide: user, port, key_file or jump (`[]` for none), or an address as \
                 ssh_address",
            );
        }
        for (at, keyword) in &found.without_effect {
            self.findings.push(Finding::warning(
                self.place.clone(),
                format!("{at}: {keyword} has no effect on provision"),
                "HostName, User, Port, IdentityFile, CertificateFile, ProxyJump, ProxyCommand, HostKeyAlias and \
                 UserKnownHostsFile are read",
            ));
        }
        let wrong = |text: &Option<String>, fits: fn(&str) -> bool| text.clone().filter(|t| !fits(t));
        if let Some(bad) = wrong(&found.host_name, is_ssh_host).or(wrong(&found.user, is_login)) {
            self.fail(format!("\"{}\" is neither a host nor a login name", shown(&bad)), CORRECT);
        }
        found
    }

    /// The paths with the values of their tokens. A path with an unknown token stays as it is.
    fn paths<'t>(&self, texts: impl IntoIterator<Item = &'t String>, found: &HostSettings, name: &str) -> Vec<PathBuf> {
        let value = |token| match token {
            'd' => Some(self.files.home().display().to_string()),
            'h' => Some(found.host_name.as_deref().unwrap_or(name).to_owned()),
            'k' => Some(found.host_key_alias.as_deref().unwrap_or(name).to_owned()),
            'n' => Some(name.to_owned()),
            'p' => Some(found.port.unwrap_or(22).to_string()),
            'r' => Some(found.user.clone().unwrap_or_else(|| self.files.local_user())),
            'u' => Some(self.files.local_user()),
            _ => None,
        };
        texts.into_iter().map(|text| with_tokens(text, value).unwrap_or_else(|| text.clone()).into()).collect()
    }

    fn client(&self, found: &HostSettings, name: &str) -> SshClient {
        let identities = found.identity_files.iter().filter(|file| file.ends_with(CERTIFICATE));
        SshClient {
            name: name.to_owned(),
            certificates: self.paths(found.certificate_files.iter().chain(identities), found, name),
            known_hosts: self.paths(found.known_hosts_files.iter().flatten(), found, name),
            host_key_alias: found.host_key_alias.clone(),
            proxy_command: found.proxy_command.clone(),
        }
    }

    /// The first private key that exists, because ssh skips missing ones. When none exists, the first one of the list.
    fn key_file(&self, found: &HostSettings, name: &str) -> Option<PathBuf> {
        let mut keys: Vec<&String> = found.identity_files.iter().collect();
        keys.sort_by_key(|file| file.ends_with(CERTIFICATE));
        let all = self.paths(keys, found, name);
        let there = all.iter().find(|path| self.files.exists(path));
        there.or(all.first()).cloned()
    }

    /// The jump hosts of a `ProxyJump`.
    fn hops(&mut self, hops: &[String], named: &mut BTreeSet<String>) -> Vec<Jump> {
        let mut all = Vec::new();
        for hop in hops {
            match hop_of(hop) {
                Some(jump) => all.push(jump),
                None => {
                    self.fail(format!("\"{}\" in ProxyJump is not a jump host", shown(hop)), CORRECT);
                }
            }
        }
        self.chain(all, named)
    }

    /// Completes jump hosts with their settings in the configuration. The first one may itself need jump hosts, which
    /// come before it.
    fn chain(&mut self, jumps: Vec<Jump>, named: &mut BTreeSet<String>) -> Vec<Jump> {
        let mut all = Vec::new();
        for (index, mut jump) in jumps.into_iter().enumerate() {
            let name = jump.address.clone();
            let why = if !named.insert(name.clone()) {
                Some(format!("the jump hosts of \"{}\" lead back to {}", shown(self.host), shown(&name)))
            } else if named.len() > MAX_JUMPS + 1 {
                // `named` also has the host itself.
                Some(format!("\"{}\" has more than {MAX_JUMPS} jump hosts", shown(self.host)))
            } else {
                None
            };
            if let Some(why) = why {
                self.fail(why, CORRECT);
                return all;
            }
            let decided = Decided {
                address: name.parse::<IpAddr>().is_ok(),
                port: jump.port.is_some(),
                key: jump.key_file.is_some() || jump.password().is_some(),
                // Each later jump host is reached through the one before it.
                jumps: index > 0,
            };
            let found = self.find(&name, jump.user.as_deref(), decided);
            if let Some(hops) = found.proxy_jump.as_ref().filter(|_| index == 0) {
                all = self.hops(hops, named);
            }
            if let Some(host_name) = found.host_name.clone() {
                jump.address = host_name;
            }
            jump.port = jump.port.or(found.port);
            // ssh logs in to a jump host as the local user, whichever user logs in to the target.
            let user = || Some(self.files.local_user()).filter(|u| !u.is_empty());
            jump.user = jump.user.take().or(found.user.clone()).or_else(user);
            if jump.key_file.is_none() && jump.password().is_none() {
                jump.key_file = self.key_file(&found, &name);
            }
            jump.client = self.client(&found, &name);
            all.push(jump);
        }
        all
    }
}

/// Parses `[user@]host[:port]`, also as a URL. An IPv6 address with a port needs brackets.
pub(in crate::inventory) fn hop_of(text: &str) -> Option<Jump> {
    let rest = text.strip_prefix("ssh://").map_or(text, |t| t.trim_end_matches('/'));
    let (user, rest) = rest.rsplit_once('@').map_or((None, rest), |(user, rest)| (Some(user), rest));
    let (address, port) = match rest.strip_prefix('[').and_then(|r| r.split_once(']')) {
        Some((address, "")) => (address, None),
        Some((address, port)) => (address, Some(port.strip_prefix(':')?)),
        // Several colons without brackets: an IPv6 address without a port.
        None => match rest.split_once(':') {
            Some((address, port)) if !port.contains(':') => (address, Some(port)),
            _ => (rest, None),
        },
    };
    let port = port.map(|p| p.parse::<u16>().ok().filter(|p| *p != 0));
    if !is_ssh_host(address) || port == Some(None) || user.is_some_and(|u| !is_login(u)) {
        return None;
    }
    Some(Jump { address: address.to_owned(), port: port.flatten(), user: user.map(str::to_owned), ..Jump::default() })
}

#[cfg(test)]
#[path = "read_tests.rs"]
mod tests;
