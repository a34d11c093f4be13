//! What the upgrade of a release changes: the names of objects and fields, and never their values, which may be secret.

use std::collections::{BTreeMap, BTreeSet};

use super::gaps::known_addons;
use super::rendered::for_each_release;
use super::yaml::{Node, budget, documents};
use crate::bundle::store::reader::Bundle;
use crate::core::Digest;
use crate::core::error::{Error, Result};
use crate::core::refusal::{lines_up_to, listed_up_to};
use crate::inventory::{Chart, Inventory};

/// The most deleted objects, and the most other ones, that are listed for a release.
const MOST_OBJECTS: usize = 40;
/// The most fields that are listed for an object.
const MOST_FIELDS: usize = 4;
/// The most characters of a name or a path. A control plane returns the installed objects.
const LONGEST: usize = 160;
/// The depth below which fields are not distinguished.
const DEEPEST: usize = 12;

/// A text for each release, by its namespace and name.
pub type ByRelease = BTreeMap<(String, String), String>;

/// The digest of each field by its path, for each object by its kind and name.
type Objects = BTreeMap<String, BTreeMap<String, Digest>>;

/// Compares the `installed` objects of releases, as `helm get manifest` prints them, with those that the bundle's charts
/// have with the inventory's values. Returns a line for each object that differs. Blocks while helm runs.
///
/// Errors: a chart does not render; the objects are not YAML; the bundle has no helm for this machine.
pub fn release_changes(inv: &Inventory, bundle: &Bundle, installed: &ByRelease) -> Result<ByRelease> {
    let key = |chart: &Chart| (chart.namespace.clone(), chart.name.clone());
    let (known, mut all) = (known_addons(inv, bundle)?, ByRelease::new());
    for_each_release(inv, bundle, &known, Some(&|chart| installed.contains_key(&key(chart))), &mut |chart, new| {
        let old = installed.get(&key(chart)).map_or("", String::as_str);
        all.insert(key(chart), differences_of(old, new)?);
        Ok(())
    })?;
    Ok(all)
}

/// A line for each object that differs between two texts of YAML.
///
/// Errors: one is not YAML.
pub fn differences_of(old: &str, new: &str) -> Result<String> {
    Ok(differences(&objects(old)?, &objects(new)?))
}

fn objects(yaml: &str) -> Result<Objects> {
    let (left, mut all) = (budget(yaml, 1), Objects::new());
    for document in documents(yaml, &left) {
        // The error of the parser could quote a secret.
        let object = document.map_err(|_| Error::failed("the objects of a release are not YAML"))?;
        let (Some(kind), Some(metadata)) = (object.get("kind").and_then(Node::text), object.get("metadata")) else {
            continue;
        };
        // Hooks are not objects of the release.
        if metadata.get("annotations").and_then(|all| all.get("helm.sh/hook")).is_some() {
            continue;
        }
        let name: Vec<&str> = ["namespace", "name"].iter().filter_map(|key| metadata.get(key)?.scalar()).collect();
        fields(&object, "", 0, all.entry(short(&format!("{kind} {}", name.join("/")))).or_default());
    }
    Ok(all)
}

fn short(text: &str) -> String {
    text.chars().filter(|c| !c.is_control()).take(LONGEST).collect()
}

fn fields(node: &Node, path: &str, depth: usize, all: &mut BTreeMap<String, Digest>) {
    let mut below = |part: String, node: &Node| {
        let path = if depth < DEEPEST { short(&format!("{path}{part}")) } else { path.to_owned() };
        fields(node, &path, depth + 1, all);
    };
    let value = match node {
        Node::Map(entries) if !entries.is_empty() => {
            return entries.iter().for_each(|(key, value)| below(format!(".{}", key.scalar().unwrap_or("?")), value));
        }
        Node::List(items) if !items.is_empty() => {
            return items.iter().enumerate().for_each(|(index, item)| below(format!("[{index}]"), item));
        }
        Node::Flag(is_set) => is_set.to_string(),
        Node::Fraction(number) => number.to_string(),
        other => other.scalar().unwrap_or_default().to_owned(),
    };
    let before = all.get(path).map(ToString::to_string).unwrap_or_default();
    all.insert(path.to_owned(), Digest::of((before + &value).as_bytes()));
}

fn differences(old: &Objects, new: &Objects) -> String {
    let deleted = old.keys().filter(|name| !new.contains_key(*name)).map(|name| format!("DELETES {name}"));
    let others = new.iter().filter_map(|(name, now)| {
        let Some(before) = old.get(name) else {
            // helm renders the definitions in the directory `crds` too, but they are not objects of the release.
            return (!name.starts_with("CustomResourceDefinition ")).then(|| format!("creates {name}"));
        };
        let paths = before.keys().chain(now.keys()).filter(|path| before.get(*path) != now.get(*path));
        let paths: BTreeSet<String> = paths.map(|path| path.trim_start_matches('.').to_owned()).collect();
        (!paths.is_empty()).then(|| format!("changes {name}: {}", listed_up_to(MOST_FIELDS, paths)))
    });
    let lines = [lines_up_to(MOST_OBJECTS, deleted), lines_up_to(MOST_OBJECTS, others)].concat();
    if lines.is_empty() { "no object changes\n".into() } else { lines.join("\n") + "\n" }
}

#[cfg(test)]
mod tests {
    use super::*;

    const OLD: &str = "kind: Secret\nmetadata: { name: db }\nstringData: { password: hunter2 }\n---\n\
        kind: Deployment\nmetadata: { name: web, namespace: shop }\nspec: { containers: [{ image: web:1, cpu: 0.5 }] }\n---\n\
        kind: PersistentVolumeClaim\nmetadata: { name: files }\n";

    #[test]
    fn upgrade_lists_objects_and_fields_without_their_values() -> Result<()> {
        let new =
            OLD.replace("hunter2", "hunter3").replace("web:1, cpu: 0.5", "web:2, cpu: 0.25").replace("files", "data");
        assert_eq!(
            differences_of(OLD, &new)?,
            "DELETES PersistentVolumeClaim files\n\
             changes Deployment shop/web: spec.containers[0].cpu, spec.containers[0].image\n\
             creates PersistentVolumeClaim data\nchanges Secret db: stringData.password\n"
        );
        let hook = "---\nkind: Job\nmetadata: { name: check, annotations: { helm.sh/hook: post-upgrade } }\n";
        assert_eq!(differences_of(OLD, &format!("{OLD}{hook}"))?, "no object changes\n");
        Ok(())
    }

    #[test]
    fn objects_of_a_hostile_control_plane_are_bounded_and_never_quoted() -> Result<()> {
        let many: String =
            (0..500).map(|n| format!("---\nkind: A\nmetadata: {{ name: \"{n}\\n{}\" }}\n", "x".repeat(999))).collect();
        let said = differences_of(&many, "")?;
        assert!(said.lines().count() == 41 && said.len() < 8000 && said.ends_with("and 460 more\n"), "{said}");
        assert!(differences_of("a: [hunter2", "").is_err_and(|e| !e.report().contains("hunter2")));
        Ok(())
    }
}
