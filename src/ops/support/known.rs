//! The secrets and the names that the inventory and the cluster are known to have.

use std::collections::BTreeMap;
use std::path::Path;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use serde_json::Value;

use super::aliases::Aliases;
use super::secrets::Secrets;
use crate::core::secret::REDACTED;
use crate::inventory::Inventory;

/// Keys of the inventory whose values are free text, in which no rule finds every secret.
const WITHHELD: [&str; 8] = ["values", "part_values", "content", "command", "run", "patch", "webhook", "env"];
/// Keys of a Secret that are public.
const PUBLIC: [&str; 7] =
    ["namespace", "ca.crt", "tls.crt", "expiration", "description", "auth-extra-groups", "token-id"];

/// Calls `visit` with every text of `value`, and the keys of its table and of itself.
fn texts<'a>(value: &'a Value, keys: [&'a str; 2], visit: &mut impl FnMut([&str; 2], &str)) {
    match value {
        Value::Object(fields) => fields.iter().for_each(|(key, field)| texts(field, [keys[1], key], visit)),
        Value::Array(items) => items.iter().for_each(|item| texts(item, keys, visit)),
        Value::String(text) => visit(keys, text),
        _ => {}
    }
}

/// Adds the passwords that the inventory names, and the secrets in its values and files. `json` is the inventory.
pub(super) fn secrets_of_inventory(inv: &Inventory, json: &Value, secrets: &mut Secrets) {
    secrets.add(&std::env::var("PROVISION_OPERATOR_PASSWORD").unwrap_or_default());
    texts(json, ["", ""], &mut |keys, text| match keys {
        // A password that this machine lacks cannot be searched for.
        ["sudo", "env"] | [_, "password_env" | "key_passphrase_env" | "secret_env"] => {
            secrets.add(&std::env::var(text).unwrap_or_default());
        }
        ["sudo", "file"] | [_, "password_file"] => {
            secrets.add(&crate::core::text::read(inv.locate(Path::new(text))).unwrap_or_default());
        }
        [_, "webhook"] => secrets.add(text),
        [_, key] if secrets.is_key(key) => secrets.add_likely(text),
        _ => _ = secrets.learn(text),
    });
    let of_charts = inv.charts.iter().flat_map(|chart| chart.file_texts.0.iter().map(String::as_str));
    let of_components = inv.components().into_iter().flat_map(|(_, _, component)| &component.files);
    let files = inv.site_texts.values().chain(of_components.filter_map(|file| file.content.as_ref()));
    for text in files.map(|text| text.expose()).chain(of_charts) {
        secrets.learn(text);
    }
    for file in inv.files.iter().filter(|file| file.bits().is_none_or(|mode| mode & 0o004 == 0)) {
        let source = || Some(inv.site_texts.get(file.source.as_ref()?)?.expose());
        private_file(file.content.as_deref().or_else(source).unwrap_or_default(), secrets);
    }
}

/// Adds a file that others may not read. A program may quote all of it, one line, or the value on a line.
fn private_file(text: &str, secrets: &mut Secrets) {
    secrets.add(text);
    for line in text.lines().map(str::trim).filter(|line| !line.starts_with(['#', '['])) {
        secrets.add_likely(line);
        let value = line.split_once(['=', ':']).map(|(_, value)| value.trim_matches([' ', '"', '\'', ',', ';']));
        secrets.add_likely(value.unwrap_or_default());
    }
}

/// Adds the values of Secrets. Each line has the `data` of one. Returns false when a line cannot be read.
pub(super) fn secrets_of_api(lines: &str, secrets: &mut Secrets) -> bool {
    let mut is_read = true;
    for line in lines.lines().filter(|line| !line.is_empty()) {
        let data = serde_json::from_str::<BTreeMap<String, String>>(line);
        is_read &= data.is_ok();
        for (_, encoded) in data.iter().flatten().filter(|(key, _)| !PUBLIC.contains(&key.as_str())) {
            secrets.add(encoded);
            let text = String::from_utf8_lossy(&STANDARD.decode(encoded).unwrap_or_default()).into_owned();
            secrets.add(&text);
            secrets.learn(&text);
        }
    }
    is_read
}

/// The inventory without the keys of [`WITHHELD`], and without those that are not set.
pub(super) fn shown(value: &mut Value) {
    match value {
        Value::Object(fields) => {
            fields.retain(|_, field| !field.is_null());
            for (key, field) in fields {
                if WITHHELD.contains(&key.as_str()) { *field = REDACTED.into() } else { shown(field) }
            }
        }
        Value::Array(items) => items.iter_mut().for_each(shown),
        _ => {}
    }
}

/// Adds the names of the cluster, and of its hosts, places and people.
pub(super) fn names_of_inventory(inv: &Inventory, json: &Value, aliases: &mut Aliases) {
    aliases.add("cluster", &inv.cluster.name);
    inv.hosts.iter().chain(&inv.spares).for_each(|host| aliases.add("host", &host.name));
    for node in inv.all_machines() {
        // As in the names of pods and of some machines.
        node.addresses().for_each(|address| aliases.add("name", &address.to_string().replace(['.', ':'], "-")));
        aliases.add("name", &node.ssh.address);
        aliases.add("user", &node.ssh.user);
        for jump in &node.ssh.jumps {
            aliases.add("name", &jump.address);
            aliases.add("user", jump.user.as_deref().unwrap_or_default());
        }
    }
    inv.runtime.registries.keys().chain(inv.runtime.mirrors.keys()).for_each(|host| aliases.add_host_of(host));
    texts(json, ["", ""], &mut |keys, text| match keys {
        ["signers" | "approvers" | "operators" | "access", "name" | "group"] | [_, "user" | "owner"] => {
            aliases.add("user", text)
        }
        [_, "zone" | "rack"] => aliases.add("place", text),
        ["endpoint", "host"] | [_, "cert_sans" | "domain" | "time_servers"] => aliases.add("name", text),
        _ => text.split_once("://").into_iter().for_each(|(_, rest)| aliases.add_host_of(rest)),
    });
}
