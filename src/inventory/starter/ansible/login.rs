//! Converts the variables of a login to keys of the inventory. A password becomes the name of an environment variable.

use std::collections::BTreeMap;
use std::path::Path;

use toml::{Table, Value};

use super::data::Data;
use super::groups::Variable;
use super::ssh_options::{SshOptions, path};
use super::variables::Variables;
use crate::core::error::{Error, Result};
use crate::core::ranges::compress;

/// Each key of a login with its variables. As in Ansible, the first one that is set counts.
const KEYS: [(&str, [&str; 2]); 4] = [
    ("ssh_address", ["ansible_ssh_host", "ansible_host"]),
    ("user", ["ansible_ssh_user", "ansible_user"]),
    ("port", ["ansible_ssh_port", "ansible_port"]),
    ("key_file", ["ansible_ssh_private_key_file", "ansible_private_key_file"]),
];
const LOGIN_PASSWORD: [&str; 3] = ["ansible_ssh_password", "ansible_ssh_pass", "ansible_password"];
const SUDO_PASSWORD: [&str; 4] =
    ["ansible_sudo_pass", "ansible_sudo_password", "ansible_become_pass", "ansible_become_password"];
const SSH_OPTIONS: [&str; 3] = ["ansible_ssh_args", "ansible_ssh_common_args", "ansible_ssh_extra_args"];

/// Variables with those of their values that describe what provision always does.
const ALWAYS_TRUE: [(&str, &[&str]); 4] = [
    ("ansible_connection", &["ssh", "smart"]),
    ("ansible_become", &["true", "yes"]),
    ("ansible_become_method", &["sudo"]),
    ("ansible_become_user", &["root"]),
];

/// The environment variables for one kind of password. Hosts with equal passwords share one.
struct Passwords {
    prefix: &'static str,
    purpose: &'static str,
    by_identity: BTreeMap<String, String>,
    hosts_by_variable: BTreeMap<String, Vec<String>>,
}

impl Passwords {
    fn new(prefix: &'static str, purpose: &'static str) -> Self {
        Self { prefix, purpose, by_identity: BTreeMap::new(), hosts_by_variable: BTreeMap::new() }
    }

    /// The name of the environment variable, if the host has a password under one of these names.
    fn environment_variable(&mut self, variables: &Variables<'_>, names: &[&'static str]) -> Option<String> {
        let (name, password) = variables.first_of(names)?;
        variables.mark_used(name);

        let unused = match self.by_identity.len() {
            0 => self.prefix.to_owned(),
            count => format!("{}_{}", self.prefix, count + 1),
        };
        let variable = self.by_identity.entry(variables.identity_of_secret(&password.data)).or_insert(unused);

        self.hosts_by_variable.entry(variable.clone()).or_default().push(variables.host.to_owned());
        Some(variable.clone())
    }

    fn notes(&self) -> impl Iterator<Item = String> {
        self.hosts_by_variable.iter().map(|(variable, hosts)| {
            let hosts = compress(hosts.iter().map(String::as_str));
            format!(
                "the password for {} on {hosts} is not copied; set the environment variable {variable}",
                self.purpose
            )
        })
    }
}

pub(super) struct Logins<'a> {
    /// The keys that the command line sets for all hosts of the cluster.
    options: &'a Table,
    working_dir: &'a Path,
    ssh_passwords: Passwords,
    sudo_passwords: Passwords,
}

impl<'a> Logins<'a> {
    pub(super) fn new(options: &'a Table, working_dir: &'a Path) -> Self {
        let ssh_passwords = Passwords::new("SSH_PASSWORD", "SSH");
        Self { options, working_dir, ssh_passwords, sudo_passwords: Passwords::new("SUDO_PASSWORD", "sudo") }
    }

    /// The keys of a host of the cluster.
    ///
    /// Errors (`Invalid`): a variable of the login has no plain value.
    pub(super) fn of_host(&mut self, variables: &Variables<'_>) -> Result<Table> {
        let mut login = self.basic(variables, self.options.clone())?;
        for name in SSH_OPTIONS {
            self.add_ssh_options(variables, name, &mut login);
        }

        if let Some(variable) = self.sudo_passwords.environment_variable(variables, &SUDO_PASSWORD) {
            let sudo = [("method".to_owned(), "env".into()), ("env".to_owned(), variable.into())];
            login.insert("sudo".into(), Table::from_iter(sudo).into());
        }
        for (name, values) in ALWAYS_TRUE {
            variables.use_text(name, |text| values.contains(&text.to_lowercase().as_str()).then_some(()));
        }
        Ok(login)
    }

    /// The table `jump` for a bastion.
    ///
    /// Errors: as [`Self::of_host`].
    pub(super) fn of_bastion(&mut self, variables: &Variables<'_>) -> Result<Table> {
        let mut jump = self.basic(variables, Table::new())?;
        let address = jump.remove("ssh_address").unwrap_or_else(|| variables.host.into());
        jump.insert("address".into(), address);
        Ok(jump)
    }

    /// A sentence for each environment variable that needs a password.
    pub(super) fn notes(&self) -> impl Iterator<Item = String> {
        self.ssh_passwords.notes().chain(self.sudo_passwords.notes())
    }

    /// Adds the keys that `login` lacks.
    fn basic(&mut self, variables: &Variables<'_>, mut login: Table) -> Result<Table> {
        for (key, names) in KEYS {
            let Some((name, variable)) = variables.first_of(&names).filter(|_| !login.contains_key(key)) else {
                continue;
            };
            let text = variables.use_text(name, Some).ok_or_else(|| not_plain(key, name, variable, variables.host))?;

            let value = match key {
                "port" => text.parse::<i64>().map_or_else(|_| text.as_str().into(), Value::from),
                "key_file" => path(&text, self.working_dir),
                _ => text.into(),
            };
            login.insert(key.into(), value);
        }

        if let Some(variable) = self.ssh_passwords.environment_variable(variables, &LOGIN_PASSWORD) {
            login.insert("password_env".into(), variable.into());
        }
        Ok(login)
    }

    fn add_ssh_options(&self, variables: &Variables<'_>, name: &str, login: &mut Table) {
        let Some(variable) = variables.get(name) else { return variables.mark_used(name) };
        let Some(options) = variables.text(&variable.data).and_then(|line| SshOptions::read(&line, self.working_dir))
        else {
            return;
        };

        let mut is_complete = !options.is_incomplete;
        for (key, value) in options.settings {
            is_complete &= *login.entry(key).or_insert_with(|| value.clone()) == value;
        }
        if is_complete {
            variables.mark_used(name);
        }
    }
}

fn not_plain(key: &str, name: &str, variable: &Variable, host: &str) -> Error {
    let cause = match variable.data {
        Data::Text(_) => "is a template that only Ansible can compute",
        Data::Encrypted(_) => "is encrypted",
        Data::Null | Data::List(_) | Data::Map(_) => "is not a single value",
    };
    let option = match key {
        "user" => ", or pass --user",
        "key_file" => ", or pass --key-file",
        _ => "",
    };
    variable
        .place
        .error(format!("{name} of {host} {cause}"))
        .hint(format!("write its value in a copy of the file{option}"))
}
