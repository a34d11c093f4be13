//! The `EncryptionConfiguration` of the API servers.

use std::collections::BTreeSet;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use ring::rand::{SecureRandom as _, SystemRandom};
use secrecy::zeroize::Zeroizing;
use secrecy::{ExposeSecret as _, SecretString};
use serde::{Deserialize, Deserializer, Serialize, Serializer};

use crate::core::error::{Error, Result};
use crate::core::limits::yaml;
use crate::core::secret::SecretText;

const HEADER: &str = "\
# The key that encrypts Secrets in etcd. Anyone who has this file and a backup of etcd can read them. Backups of
# provision contain it. To replace the key, run `provision certs rotate-encryption-key`.
";
/// The resources whose place in etcd is known, so that their encryption can be proved. The place has the same name.
const KNOWN: [&str; 2] = ["secrets", "configmaps"];
/// The bytes of a key. `secretbox` accepts no other length.
const KEY_BYTES: usize = 32;
const HOW_ELSE: &str = "for other configurations, see \"Files of a component\" in the manual";

/// An `EncryptionConfiguration` whose key can be replaced: in each group of resources, one provider with keys comes first,
/// and only `identity` may follow.
#[derive(Clone, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct EncryptionConfig {
    api_version: String,
    kind: String,
    resources: Vec<Group>,
}

#[derive(Clone, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
struct Group {
    resources: Vec<String>,
    providers: Vec<Provider>,
}

/// One field has a value.
#[derive(Clone, Default, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
struct Provider {
    #[serde(default, skip_serializing_if = "Option::is_none")]
    secretbox: Option<KeyList>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    aescbc: Option<KeyList>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    aesgcm: Option<KeyList>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    identity: Option<Identity>,
}

#[derive(Clone, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
struct KeyList {
    keys: Vec<Key>,
}

#[derive(Clone, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
struct Identity {}

#[derive(Clone, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
struct Key {
    name: String,
    secret: KeyText,
}

/// A key in base64. Unlike `SecretText`, it is serialized, because the API server reads it.
#[derive(Clone)]
struct KeyText(SecretString);

impl Serialize for KeyText {
    fn serialize<S: Serializer>(&self, serializer: S) -> std::result::Result<S::Ok, S::Error> {
        serializer.serialize_str(self.0.expose_secret())
    }
}

impl<'de> Deserialize<'de> for KeyText {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> std::result::Result<Self, D::Error> {
        String::deserialize(deserializer).map(|text| Self(text.into()))
    }
}

impl KeyText {
    fn random() -> Result<Self> {
        let mut key = Zeroizing::new([0; KEY_BYTES]);
        SystemRandom::new().fill(&mut *key).map_err(|_| Error::failed("failed to create a random key"))?;
        Ok(Self(STANDARD.encode(*key).into()))
    }
}

/// A resource whose objects are encrypted in etcd.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Encrypted {
    /// The name of the resource, like `secrets`.
    pub resource: String,
    /// The start of each stored value that the first key has encrypted. Source: `pkg/server/options/encryptionconfig` of
    /// k8s.io/apiserver.
    pub prefix: String,
}

impl EncryptionConfig {
    /// The configuration for Secrets, with a new key for `secretbox`. Secrets from before the encryption stay readable.
    ///
    /// # Errors
    /// There are no random numbers.
    pub fn for_secrets() -> Result<Self> {
        let key = Key { name: "first".into(), secret: KeyText::random()? };
        let secretbox = Provider { secretbox: Some(KeyList { keys: vec![key] }), ..Provider::default() };
        let identity = Provider { identity: Some(Identity {}), ..Provider::default() };
        Ok(Self {
            api_version: "apiserver.config.k8s.io/v1".into(),
            kind: "EncryptionConfiguration".into(),
            resources: vec![Group { resources: vec!["secrets".into()], providers: vec![secretbox, identity] }],
        })
    }

    /// Reads a configuration with one key in each group.
    ///
    /// # Errors
    /// `Refused`: the key in this configuration cannot be replaced. The message does not contain the text.
    pub fn read(text: &SecretText) -> Result<Self> {
        let refused = |why: String| Error::refused(format!("the encryption configuration {why}")).hint(HOW_ELSE);
        // The error of the parser may quote a key.
        let config: Self = yaml::from_str(text.expose()).map_err(|e| {
            let line = e.location().map(|at| format!(" (line {})", at.line())).unwrap_or_default();
            refused(format!("has fields or providers whose key cannot be replaced{line}"))
        })?;
        if config.kind != "EncryptionConfiguration" || config.resources.is_empty() {
            return Err(refused("is no EncryptionConfiguration with resources".into()));
        }
        for group in &config.resources {
            if let Some(other) = group.resources.iter().find(|r| !KNOWN.contains(&r.as_str())) {
                return Err(refused(format!(
                    "encrypts {other}, and provision can re-encrypt only {}",
                    KNOWN.join(" and ")
                )));
            }
            let Some((first, rest)) = group.providers.split_first() else {
                return Err(refused("has resources without a provider".into()));
            };
            let Some((_, list)) = first.keys() else {
                return Err(refused("writes without encryption, because its first provider has no key".into()));
            };
            if list.keys.len() != 1 || rest.iter().any(|p| p.keys().is_some()) {
                return Err(refused("has more than one key for the same resources".into()).hint(
                    "complete the earlier replacement of the key, and remove the keys that encrypt nothing any more",
                ));
            }
        }
        Ok(config)
    }

    /// The configuration with other keys and no old ones. `day` becomes part of their names.
    ///
    /// # Errors
    /// There are no random numbers.
    pub fn with_new_keys(&self, day: &str) -> Result<Self> {
        let lists = self.resources.iter().flat_map(|group| &group.providers).filter_map(Provider::keys);
        let names: BTreeSet<&str> = lists.flat_map(|(_, list)| &list.keys).map(|key| key.name.as_str()).collect();
        // An API server finds the key of a stored value by its name.
        let candidates = std::iter::once(format!("key-{day}")).chain((2..).map(|n| format!("key-{day}-{n}")));
        let name = candidates.take(names.len() + 1).find(|name| !names.contains(name.as_str())).unwrap_or_default();
        let mut new = self.clone();
        for list in new.resources.iter_mut().flat_map(|g| &mut g.providers).filter_map(Provider::keys_mut) {
            list.keys = vec![Key { name: name.clone(), secret: KeyText::random()? }];
        }
        Ok(new)
    }

    /// The same configuration with the keys of `other` after its own. Both must have the same groups and providers.
    #[must_use]
    pub fn followed_by(&self, other: &Self) -> Self {
        let mut both = self.clone();
        let own = both.resources.iter_mut().flat_map(|g| &mut g.providers).filter_map(Provider::keys_mut);
        let more = other.resources.iter().flat_map(|g| &g.providers).filter_map(Provider::keys);
        own.zip(more).for_each(|(own, (_, more))| own.keys.extend(more.keys.iter().cloned()));
        both
    }

    /// The file for the API servers.
    ///
    /// # Errors
    /// The configuration cannot be written as YAML.
    pub fn text(&self) -> Result<SecretText> {
        let yaml =
            yaml_serde::to_string(self).map_err(|_| Error::failed("failed to write the encryption configuration"))?;
        let yaml = Zeroizing::new(yaml);
        Ok(format!("{HEADER}{}", *yaml).into())
    }

    /// The resources that the configuration encrypts.
    #[must_use]
    pub fn encrypted(&self) -> Vec<Encrypted> {
        let of = |group: &Group| {
            let (provider, list) = group.providers.first()?.keys()?;
            let prefix = format!("k8s:enc:{provider}:v1:{}:", list.keys.first()?.name);
            let all = group.resources.iter().map(move |r| Encrypted { resource: r.clone(), prefix: prefix.clone() });
            Some(all.collect::<Vec<_>>())
        };
        self.resources.iter().filter_map(of).flatten().collect()
    }
}

impl Provider {
    fn keys(&self) -> Option<(&'static str, &KeyList)> {
        let all = [("secretbox", &self.secretbox), ("aescbc", &self.aescbc), ("aesgcm", &self.aesgcm)];
        all.into_iter().find_map(|(name, list)| Some((name, list.as_ref()?)))
    }

    fn keys_mut(&mut self) -> Option<&mut KeyList> {
        self.secretbox.as_mut().or(self.aescbc.as_mut()).or(self.aesgcm.as_mut())
    }
}

#[cfg(test)]
#[expect(clippy::unwrap_used, reason = "a test")]
mod tests {
    use serde_json::Value;

    use super::*;

    fn read(text: &str) -> Result<EncryptionConfig> {
        EncryptionConfig::read(&text.to_owned().into())
    }

    /// The names of the keys for Secrets, in their order.
    fn names(config: &EncryptionConfig) -> Vec<String> {
        let value: Value = yaml_serde::from_str(config.text().unwrap().expose()).unwrap();
        let keys = value["resources"][0]["providers"][0]["secretbox"]["keys"].as_array().unwrap().clone();
        keys.iter().map(|key| key["name"].as_str().unwrap().to_owned()).collect()
    }

    #[test]
    fn each_encryption_configuration_has_a_new_random_key() {
        let key = || {
            let text = EncryptionConfig::for_secrets().unwrap().text().unwrap();
            let value: Value = yaml_serde::from_str(text.expose()).unwrap();
            let secret = &value["resources"][0]["providers"][0]["secretbox"]["keys"][0]["secret"];
            STANDARD.decode(secret.as_str().unwrap()).unwrap()
        };
        assert!(key().len() == KEY_BYTES && key() != key());
    }

    #[test]
    fn new_encryption_key_has_unique_name_and_is_placed_before_or_after_old_key() {
        let old = EncryptionConfig::for_secrets().unwrap();
        let new = old.with_new_keys("2027-01-31").unwrap();
        assert_eq!(names(&old.followed_by(&new)), ["first", "key-2027-01-31"]);
        assert_eq!(names(&new.followed_by(&old)), ["key-2027-01-31", "first"]);
        assert_eq!(names(&new.with_new_keys("2027-01-31").unwrap()), ["key-2027-01-31-2"]);
        let prefix = "k8s:enc:secretbox:v1:key-2027-01-31:".to_owned();
        assert_eq!(new.encrypted(), [Encrypted { resource: "secrets".into(), prefix }]);
        // What is written can be read, and the file still has `identity`.
        let text = new.text().unwrap();
        assert!(EncryptionConfig::read(&text).is_ok() && text.expose().contains("- identity: {}"), "{}", text.expose());
    }

    #[test]
    fn unsupported_encryption_configuration_is_refused_without_showing_keys() {
        const SECRET: &str = "cHJvdmlzaW9uIGxhYjogMzIgYnl0ZXMgb2YgYSBrZXk=";
        let text = |resource: &str, providers: &str| {
            let providers = providers.replace("KEY", &format!("{{name: a, secret: {SECRET}}}"));
            format!(
                "apiVersion: apiserver.config.k8s.io/v1\nkind: EncryptionConfiguration\nresources:\n\
                 - resources: [{resource}]\n  providers: {providers}\n"
            )
        };
        assert!(read(&text("secrets", "[{aescbc: {keys: [KEY]}}, {identity: {}}]")).is_ok());
        for (resource, providers, why) in [
            ("secrets", "[{identity: {}}, {secretbox: {keys: [KEY]}}]", "without encryption"),
            ("secrets", "[{secretbox: {keys: [KEY, KEY]}}]", "more than one key"),
            ("secrets", "[{secretbox: {keys: [KEY]}}, {aescbc: {keys: [KEY]}}]", "more than one key"),
            ("secrets", "[{kms: {name: vault}}]", "cannot be replaced"),
            ("secrets", &format!("[{{secretbox: {SECRET}}}]"), "cannot be replaced"),
            ("'*.*'", "[{secretbox: {keys: [KEY]}}]", "encrypts *.*"),
        ] {
            let error = read(&text(resource, providers)).err().unwrap().report();
            assert!(error.contains(why) && !error.contains("cHJv"), "{providers}: {error}");
        }
    }
}
