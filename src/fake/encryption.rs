//! The keys with which API servers encrypt Secrets in etcd.

use std::collections::BTreeSet;

use serde_json::Value;

use super::effect::{broken, done};
use super::world::World;
use crate::cluster::kubeadm::StaticPods;
use crate::host::Output;

const MANIFEST: &str = "/etc/kubernetes/manifests/kube-apiserver.yaml";
const ARGUMENT: &str = "--encryption-provider-config=";

/// A key for `secretbox`: its name and its value.
pub type SecretKey = (String, String);

/// The values in etcd, and whether the keys are checked.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct Values {
    /// Whether every API server must be able to read every value after every call.
    pub checked: bool,
    /// The keys that have encrypted at least one value.
    pub keys: BTreeSet<SecretKey>,
    /// Whether a value is in plain text.
    pub has_plain: bool,
    /// Whether the cluster has the record that none is.
    pub is_recorded: bool,
    /// A webhook refuses every update of a Secret.
    pub refused: bool,
}

impl World {
    /// The providers of an API server, in their order.
    fn providers_of(&self, name: &str) -> Vec<Value> {
        let Some(m) = self.machines.get(name) else { return Vec::new() };
        let manifest = m.text(MANIFEST);
        let path = manifest.lines().find_map(|l| l.trim().strip_prefix("- ")?.strip_prefix(ARGUMENT));
        let pods = StaticPods::read([("kube-apiserver", manifest.as_str())], b"");
        let file = path.and_then(|path| pods.on_host("kube-apiserver", path)).map(|file| m.text(file));
        let config: Value = yaml_serde::from_str(&file.unwrap_or_default()).unwrap_or_default();
        config["resources"][0]["providers"].as_array().cloned().unwrap_or_default()
    }

    /// The keys of an API server, in their order.
    #[must_use]
    pub fn keys_of(&self, name: &str) -> Vec<SecretKey> {
        self.providers_of(name).iter().flat_map(keys_in).collect()
    }

    /// The key with which each API server that runs writes. `None` is plain text.
    fn writing_keys(&self) -> Vec<Option<SecretKey>> {
        let up = self.etcd.keys().filter(|name| self.api_up(name));
        up.map(|name| keys_in(self.providers_of(name).first()?).into_iter().next()).collect()
    }

    /// Clients write Secrets through every API server all the time, and read all of them.
    pub(super) fn check_keys(&mut self) {
        if !self.values.checked {
            return;
        }
        let writing = self.writing_keys();
        self.values.has_plain |= writing.contains(&None);
        self.values.keys.extend(writing.into_iter().flatten());

        let up: Vec<String> = self.etcd.keys().filter(|name| self.api_up(name)).cloned().collect();
        for name in up {
            let keys = self.keys_of(&name);
            for (key, _) in self.values.keys.iter().filter(|key| !keys.contains(key)) {
                self.violations.push(format!("the API server on {name} cannot read what the key {key} has encrypted"));
            }
        }
    }

    /// Imitates the script that records whether all Secrets are encrypted.
    pub(super) fn record_encryption(&mut self, name: &str, word: &str) -> Output {
        if let Err(e) = self.through_admin(name) {
            return broken(1, e);
        }
        self.values.is_recorded = word == "encrypted";
        done("")
    }

    /// Imitates the script that encrypts all objects again, or looks for those of another key.
    pub(super) fn encrypted_objects(&mut self, name: &str, prefix: &str, mode: &str) -> Output {
        if let Err(e) = self.through_admin(name) {
            return broken(1, e);
        }
        if mode == "encrypt" && !self.values.refused {
            let writing = self.writing_keys();
            self.values.has_plain = writing.contains(&None);
            self.values.keys = writing.into_iter().flatten().collect();
        }
        let others = self
            .values
            .keys
            .iter()
            .filter(|(key, _)| format!("k8s:enc:secretbox:v1:{key}:").starts_with(prefix) == (mode == "find"));
        let plain = (self.values.has_plain && mode != "find").then_some("plain");
        let names: Vec<String> =
            others.map(|(key, _)| &**key).chain(plain).map(|key| format!("shop/{key}\n")).collect();
        done(format!("{}\n{}", names.len(), names.concat()))
    }
}

fn keys_in(provider: &Value) -> Vec<SecretKey> {
    let text = |key: &Value, field: &str| key[field].as_str().unwrap_or_default().to_owned();
    let keys = provider["secretbox"]["keys"].as_array().into_iter().flatten();
    keys.map(|key| (text(key, "name"), text(key, "secret"))).collect()
}
