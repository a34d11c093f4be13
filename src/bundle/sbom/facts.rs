//! Compares two bills of materials. Another version of this program may use other texts and know more licences, but
//! names, versions and digests must be the same.

use std::collections::BTreeSet;

use serde_json::Value;

use super::part::{TOOL, TOOL_VERSION};

/// Whether `found` matches `made`, which this program creates from the bundle. Bills of the same program version must
/// have the same bytes. For other versions the names, versions and digests are compared.
pub(crate) fn same_facts(found: &str, made: &str) -> bool {
    if found == made {
        return true;
    }
    let Ok(found) = serde_json::from_str::<Value>(found) else { return false };
    let Ok(made) = serde_json::from_str::<Value>(made) else { return false };
    maker(&found).is_some_and(|version| version != TOOL_VERSION) && facts(&found) == facts(&made)
}

/// The version of this program that created a bill; `None` when another program created it.
fn maker(bill: &Value) -> Option<String> {
    if let Some(creators) = bill.pointer("/creationInfo/creators") {
        let prefix = format!("Tool: {TOOL}-");
        return creators.as_array()?.iter().find_map(|c| c.as_str()?.strip_prefix(&prefix).map(str::to_owned));
    }
    let tool = bill.pointer("/metadata/tools/components/0")?;
    (tool.get("name")?.as_str()? == TOOL).then(|| tool.get("version")?.as_str().map(str::to_owned))?
}

/// The name, version and digests of everything that has digests. Values of unexpected types are kept as they are, so
/// that every difference is found.
fn facts(bill: &Value) -> BTreeSet<[String; 3]> {
    let mut all = BTreeSet::new();
    let mut open = vec![bill];
    while let Some(value) = open.pop() {
        match value {
            Value::Object(map) => {
                let digests = map.get("hashes").or(map.get("checksums"));
                // An external reference has digests and no name. Its component has the same digests.
                if let (Some(digests), Some(name)) = (digests, map.get("name")) {
                    let version = map.get("version").or(map.get("versionInfo"));
                    all.insert([name, version.unwrap_or(&Value::Null), digests].map(Value::to_string));
                }
                open.extend(map.values());
            }
            Value::Array(items) => open.extend(items),
            _ => {}
        }
    }
    all
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::bundle::documents::licences::Labels;
    use crate::bundle::sample::manifest;
    use crate::bundle::sbom::{cyclonedx, spdx};

    #[test]
    fn sbom_of_other_provision_version_may_differ_in_licences_but_not_in_contents() {
        for make in [cyclonedx, spdx] {
            let made = make(&manifest(), &Labels::new());
            assert!(same_facts(&made, &made));
            assert!(!same_facts(&made.replace("Apache-2.0", "MIT"), &made), "the same version: the same bytes");
            let older = made.replace(&format!("\"{TOOL_VERSION}\""), "\"0.0.1\"");
            let older = older.replace(&format!("{TOOL}-{TOOL_VERSION}"), &format!("{TOOL}-0.0.1"));
            assert!(same_facts(&older.replace("Apache-2.0", "MIT"), &made));
            for (from, to) in [("kubeadm", "kubeadn"), ("2.2.1", "2.2.0"), ("bin/a", "bin/b")] {
                assert!(!same_facts(&older.replace(from, to), &made), "{from}");
            }
            let digest = manifest().artifacts[0].digest.hex().to_owned();
            assert!(!same_facts(&older.replace(&digest, &"0".repeat(64)), &made));
            assert!(!same_facts("{", &made) && !same_facts("{}", &made));
        }
    }
}
