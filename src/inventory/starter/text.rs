//! Writes the inventory.

use toml::{Table, Value};

/// If a host has one of these keys, it gets none of them from `[defaults]`.
const CREDENTIALS: [&str; 2] = ["key_file", "password_env"];

/// A host of a new inventory.
#[derive(Debug, Clone, Default)]
pub struct NewHost {
    pub name: String,
    pub address: String,
    pub role: &'static str,
    /// Whether it runs an etcd that is not stacked.
    pub has_external_etcd: bool,
    /// Its further keys, like `user`, `jump` and `labels`.
    pub settings: Table,
}

/// The content of a new inventory.
pub struct Starter {
    pub name: String,
    pub version: String,
    pub includes: Vec<String>,
    pub image_archives: Vec<String>,
    /// The name and the public key of each signer of bundles.
    pub signers: Vec<(String, String)>,
    pub backup_recipients: Vec<String>,
    /// Whether the inventory names the keys that `apply --first-run` creates, and a schedule.
    pub names_keys: bool,
    /// The keys of `[network]`.
    pub network: Table,
    pub hosts: Vec<NewHost>,
}

fn line(key: &str, value: impl Into<Value>) -> String {
    format!("{key} = {}\n", value.into())
}

impl Starter {
    #[must_use]
    pub fn text(&self) -> String {
        let mut text = "# `provision init` without hosts writes a sample that explains more keys.\n".to_owned();
        if !self.includes.is_empty() {
            text += &line("include", self.includes.clone());
        }

        text += &format!("\n[cluster]\n{}{}", line("name", &*self.name), line("version", &*self.version));
        if !self.network.is_empty() {
            text += &format!("\n[network]\n{}", lines(&self.network));
        }
        text += "\n[security]\nprofile = \"hardened\"\n";
        if self.names_keys {
            text += &line("encryption", "encryption.yaml");
        }
        text += "\n[endpoint]\nmode = \"haproxy\"\n";

        let members: Vec<&str> =
            self.hosts.iter().filter(|host| host.has_external_etcd).map(|host| &*host.name).collect();
        if !members.is_empty() {
            text += &format!("\n[etcd]\nmode = \"external\"\n{}", line("hosts", members));
        }
        if !self.image_archives.is_empty() {
            text += &format!("\n[images]\n{}", line("archives", self.image_archives.clone()));
        }
        if !self.backup_recipients.is_empty() {
            text += &format!("\n[backup]\n{}", line("recipients", self.backup_recipients.clone()));
        } else if self.names_keys {
            text += &format!("\n[backup]\n{}", line("recipients_file", "backup.pub"));
        }
        if self.names_keys {
            text += &line("schedule", "02:30");
        }
        for (name, key) in &self.signers {
            text += &format!("\n[[trust.signers]]\n{}{}", line("name", &**name), line("key", &**key));
        }

        text + &self.hosts_text()
    }

    /// What all hosts share is written once.
    fn hosts_text(&self) -> String {
        let settings: Vec<Table> = self.hosts.iter().map(|host| with_sudo(host.settings.clone())).collect();
        let shared = shared(&settings);

        let mut text = "\n[defaults]\n".to_owned() + &lines(&shared);
        for (host, mut own) in self.hosts.iter().zip(settings) {
            own.retain(|key, _| !shared.contains_key(key));

            text += "\n[[hosts]]\n";
            text.extend([line("name", &*host.name), line("address", &*host.address), line("role", host.role)]);
            text += &lines(&own);
        }
        text
    }
}

/// The settings that all hosts have, and that mean the same in `[defaults]`.
fn shared(hosts: &[Table]) -> Table {
    let first = hosts.first().cloned().unwrap_or_default();
    let is_equal = |key: &str| hosts.iter().all(|host| host.get(key) == first.get(key));
    let has_equal_credentials = CREDENTIALS.into_iter().all(is_equal);

    let mut shared = first.clone();
    shared.retain(|key, _| key != "ssh_address" && is_equal(key));
    shared.retain(|key, _| has_equal_credentials || !CREDENTIALS.contains(&key));
    shared
}

/// Spells out the default for a user who is not root, because a site often has to change it.
fn with_sudo(mut settings: Table) -> Table {
    if settings.get("user").is_some_and(|user| user.as_str() != Some("root")) {
        let passwordless = Table::from_iter([("method".to_owned(), "passwordless".into())]);
        settings.entry("sudo").or_insert(passwordless.into());
    }
    settings
}

fn lines(table: &Table) -> String {
    table.iter().map(|(key, value)| line(key, value.clone())).collect()
}
