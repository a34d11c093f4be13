//! Writes the inventory.

use toml::{Table, Value};

/// A host of a new inventory.
#[derive(Debug, Clone, Default)]
pub struct NewHost {
    pub name: String,
    pub address: String,
    pub role: &'static str,
    /// Whether it runs an etcd that is not stacked.
    pub has_external_etcd: bool,
    /// Its keys for SSH, like `user` and `port`.
    pub login: Table,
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
    /// Keys for SSH that replace those of the hosts.
    pub login: Table,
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
        text += "\n[security]\nprofile = \"hardened\"\nencryption = \"encryption.yaml\"\n";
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
        }
        for (name, key) in &self.signers {
            text += &format!("\n[[trust.signers]]\n{}{}", line("name", &**name), line("key", &**key));
        }

        text + &self.hosts_text()
    }

    /// What all hosts share is written once.
    fn hosts_text(&self) -> String {
        let mut shared = self.hosts.first().map(|host| host.login.clone()).unwrap_or_default();
        shared.retain(|key, value| {
            key != "ssh_address" && self.hosts.iter().all(|host| host.login.get(key) == Some(value))
        });
        shared.extend(self.login.clone());

        let mut text = "\n[defaults]\n".to_owned() + &login_lines(&shared);
        for host in &self.hosts {
            let mut own = host.login.clone();
            own.retain(|key, _| !shared.contains_key(key));

            text += "\n[[hosts]]\n";
            text.extend([line("name", &*host.name), line("address", &*host.address), line("role", host.role)]);
            text += &login_lines(&own);
        }
        text
    }
}

fn login_lines(login: &Table) -> String {
    let mut text: String = login.iter().map(|(key, value)| line(key, value.clone())).collect();
    if login.get("user").is_some_and(|user| user.as_str() != Some("root")) {
        text += "sudo = { method = \"passwordless\" }\n";
    }
    text
}
