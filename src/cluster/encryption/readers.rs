//! Which stored values an API server can read with any `EncryptionConfiguration`, resource by resource.

use std::collections::BTreeSet;

use serde_json::{Value, json};

use crate::core::Digest;
use crate::core::limits::yaml;
use crate::core::secret::SecretText;

/// A key, a KMS or `identity`: one form of values in etcd.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Reader {
    /// The name of the key or of the KMS.
    pub name: String,
    /// The start of its values. `None` for `identity`, whose values are not encrypted.
    pub prefix: Option<String>,
    secret: Option<Digest>,
}

impl Reader {
    fn identity() -> Self {
        Self { name: "identity".into(), prefix: None, secret: None }
    }

    /// The readers of an entry of `providers`.
    fn of(provider: &Value) -> Option<Vec<Self>> {
        let (kind, settings) = provider.as_object()?.iter().find(|(_, settings)| !settings.is_null())?;
        let named = |of: &Value, version: &str, secret: Option<Digest>| {
            let name = of["name"].as_str()?.to_owned();
            Some(Self { prefix: Some(format!("k8s:enc:{kind}:{version}:{name}:")), name, secret })
        };
        let key = |key: &Value| named(key, "v1", Some(Digest::of(key["secret"].as_str()?.trim().as_bytes())));
        match kind.as_str() {
            "identity" => Some(vec![Self::identity()]),
            "kms" => Some(vec![named(settings, settings["apiVersion"].as_str().unwrap_or("v1"), None)?]),
            _ => settings["keys"].as_array()?.iter().map(key).collect(),
        }
    }
}

/// The configuration with which an API server reads all that `text` reads, and encrypts nothing. `None` when `text` is such
/// a configuration, or none at all.
#[must_use]
pub fn reading_only(text: &str) -> Option<SecretText> {
    let before: Value = yaml::from_str(text).ok()?;
    let mut config = before.clone();
    for group in config.get_mut("resources")?.as_array_mut()? {
        let providers = group.get_mut("providers")?.as_array_mut()?;
        providers.retain(|provider| provider["identity"].is_null());
        providers.insert(0, json!({ "identity": {} }));
    }

    yaml_serde::to_string(&config).ok().filter(|_| config != before).map(SecretText::from)
}

/// A reader that a new configuration lacks for a resource.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Lost {
    /// The resource, or a pattern like `*.apps`.
    pub resource: String,
    /// The reader.
    pub reader: Reader,
    /// Whether API servers with the earlier configuration write with it.
    pub writes: bool,
}

/// The groups of a configuration: their resources, and their readers in order. The default is no encryption.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Readers(Vec<(Vec<String>, Vec<Reader>)>);

impl Readers {
    /// `None` when the text is no complete `EncryptionConfiguration`.
    #[must_use]
    pub fn read(text: &str) -> Option<Self> {
        let config: Value = yaml::from_str(text).ok()?;
        let group = |group: &Value| {
            // The API server ignores the case, and `secrets.` is `secrets`.
            let name = |name: &Value| {
                let name = name.as_str()?.to_lowercase();
                Some(if name == "*." { name } else { name.trim_end_matches('.').to_owned() })
            };
            let resources: Vec<String> = group["resources"].as_array()?.iter().map(name).collect::<Option<_>>()?;
            let readers: Vec<_> = group["providers"].as_array()?.iter().map(Reader::of).collect::<Option<_>>()?;
            Some((resources, readers.concat())).filter(|(_, readers)| !readers.is_empty())
        };
        let groups: Vec<_> = config["resources"].as_array()?.iter().map(group).collect::<Option<_>>()?;
        (!groups.is_empty()).then_some(Self(groups))
    }

    /// The readers of a resource: those of all groups that name it, or else of the first pattern that matches it.
    fn of(&self, resource: &str) -> Vec<Reader> {
        let group = resource.split_once('.').map_or("", |(_, group)| group);
        let named = |name: &str| -> Vec<Reader> {
            let groups = self.0.iter().filter(|(resources, _)| resources.iter().any(|r| r == name));
            groups.flat_map(|(_, readers)| readers.clone()).collect()
        };
        let found = [resource, &format!("*.{group}"), "*.*"].into_iter().map(named).find(|all| !all.is_empty());
        found.unwrap_or_else(|| vec![Reader::identity()])
    }

    /// The kind of provider that writes new values of a resource, like `secretbox` or `identity`.
    #[must_use]
    pub fn provider_of(&self, resource: &str) -> String {
        let prefix = self.of(resource).into_iter().next().and_then(|reader| reader.prefix);
        prefix.as_deref().and_then(|prefix| prefix.split(':').nth(2)).unwrap_or("identity").to_owned()
    }

    /// Whether a key of this configuration is in `other` too.
    #[must_use]
    pub fn shares_key_with(&self, other: &Self) -> bool {
        let all = |of: &Self| of.0.iter().flat_map(|(_, readers)| readers.clone()).collect::<Vec<_>>();
        all(self).iter().any(|reader| reader.secret.is_some() && all(other).contains(reader))
    }

    /// What `after` cannot read any more, of the resources and patterns that either configuration names, and of `more`.
    #[must_use]
    pub fn lost_in(&self, after: &Self, more: &[String]) -> Vec<Lost> {
        let named = self.0.iter().chain(&after.0).flat_map(|(resources, _)| resources);
        let mut all = Vec::new();
        for resource in named.chain(more).collect::<BTreeSet<_>>() {
            let kept = after.of(resource);
            for (at, reader) in self.of(resource).into_iter().enumerate().filter(|(_, r)| !kept.contains(r)) {
                all.push(Lost { resource: resource.clone(), reader, writes: at == 0 });
            }
        }
        all
    }
}

#[cfg(test)]
#[expect(clippy::unwrap_used, reason = "a test")]
mod tests {
    use super::*;

    /// A configuration from groups like `secrets configmaps: a b`. Letters are keys, and `A` has the name of `a`.
    fn readers(groups: &str) -> Readers {
        let provider = |word: &str| match word {
            "identity" => "{identity: {}}".to_owned(),
            "kms" => "{kms: {apiVersion: v2, name: vault}}".to_owned(),
            _ => format!("{{aescbc: {{keys: [{{name: {}, secret: {word}}}]}}}}", word.to_lowercase()),
        };
        let group = |group: &str| {
            let (resources, providers) = group.split_once(": ").unwrap();
            let providers: Vec<String> = providers.split(' ').map(provider).collect();
            format!("- resources: ['{}']\n  providers: [{}]\n", resources.replace(' ', "', '"), providers.join(", "))
        };
        Readers::read(&format!("resources:\n{}", groups.split("; ").map(group).collect::<String>())).unwrap()
    }

    #[test]
    fn lost_readers_are_found_for_each_resource() {
        for (before, after, wanted) in [
            ("secrets: a identity", "secrets.: b a identity", ""),
            ("secrets: a", "secrets: A", "secrets a writes"),
            ("secrets: b a", "secrets: b", "secrets a"),
            ("secrets configmaps: a", "secrets: a", "configmaps a writes"),
            ("secrets: a; configmaps: b", "secrets: b; configmaps: a", "configmaps b writes, secrets a writes"),
            ("secrets: kms identity", "secrets: a", "secrets vault writes, secrets identity"),
            ("secrets: a", "secrets configmaps: a", "configmaps identity writes"),
            ("secrets: a", "*.: a identity", ""),
            ("*.*: a", "*.apps: b; *.*: a", "*.apps a writes"),
            ("*.*: b a", "secrets: b a; *.*: b", "*.* a"),
        ] {
            let lost = readers(before).lost_in(&readers(after), &[]);
            let text = |l: &Lost| format!("{} {}{}", l.resource, l.reader.name, if l.writes { " writes" } else { "" });
            assert_eq!(lost.iter().map(text).collect::<Vec<_>>().join(", "), wanted, "{before} to {after}");
        }
        let lost = readers("*.*: a kms").lost_in(&readers("*.*: a"), &["jobs.batch".into()]);
        assert_eq!(
            (&*lost[1].resource, lost[1].reader.prefix.as_deref()),
            ("jobs.batch", Some("k8s:enc:kms:v2:vault:"))
        );
    }

    #[test]
    fn incomplete_configuration_is_not_read_as_one_without_keys() {
        let cut = "resources:\n- resources: [secrets]\n  providers:\n  - aescbc:\n      keys:\n      - name: a\n";
        for text in ["", "edited", "{", "resources: []", "resources:\n- resources: [secrets]\n", cut] {
            assert_eq!(Readers::read(text), None, "{text}");
        }
    }
}
