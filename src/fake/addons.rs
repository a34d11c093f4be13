//! Helm releases and manifests.

use super::effect::{broken, done, named};
use super::world::World;
use crate::cluster::state::addons::manifest_objects::release_record;
use crate::host::{Output, Query, Script};

impl World {
    /// Returns the output of a query about releases or manifests.
    pub(super) fn addon(&self, name: &str, query: Query, args: &[String]) -> Result<String, String> {
        match (query, args) {
            (Query::Release, [release, namespace]) => self.release_json(name, release, namespace),
            (Query::Releases, _) => self.releases_json(name),
            (Query::ReleaseObjects, [release, namespace, ..]) => self.release_objects(name, release, namespace),
            (Query::Checked, _) => self.checked(name, args),
            (Query::Workloads, [namespace, ..]) => self.workloads_text(name, namespace),
            (Query::Manifest, [hex, _, record]) => self.applied(name, hex, record),
            (Query::ManifestObjects, [record]) => self.through_admin(name).map(|()| self.manifest_objects(record)),
            _ => Err("bad arguments".into()),
        }
    }

    /// Returns the output of `helm history`.
    pub(super) fn release_json(&self, name: &str, release: &str, namespace: &str) -> Result<String, String> {
        self.through_helm(name)?;
        let mark = self.releases.get(&format!("{namespace}/{release}")).ok_or("Error: release: not found")?;
        Ok(serde_json::json!([{ "revision": 1, "status": "deployed", "description": mark }]).to_string())
    }

    /// Returns the output of `helm list`, or nothing without helm.
    pub(super) fn releases_json(&self, name: &str) -> Result<String, String> {
        if !self.machines.get(name).is_some_and(|m| m.has("/usr/local/bin/helm")) {
            return Ok(String::new());
        }
        let all = self.releases.keys().filter_map(|key| key.split_once('/'));
        let all: Vec<_> =
            all.map(|(namespace, name)| serde_json::json!({ "namespace": namespace, "name": name })).collect();
        self.through_admin(name).map(|()| serde_json::json!(all).to_string())
    }

    /// Returns the output of the probe `release-objects`. The releases have no objects.
    pub(super) fn release_objects(&self, name: &str, release: &str, namespace: &str) -> Result<String, String> {
        self.through_admin(name)?;
        Ok(if self.releases.contains_key(&format!("{namespace}/{release}")) { "ours\n" } else { "absent\n" }.into())
    }

    /// Returns the output of the probe `workloads`.
    pub(super) fn workloads_text(&self, name: &str, namespace: &str) -> Result<String, String> {
        self.through_admin(name)?;
        let own = self.releases.keys().filter_map(|key| key.strip_prefix(namespace)?.strip_prefix('/'));
        let releases: String = own.flat_map(|release| ["release ", release, " 1 deployed\n"]).collect();
        Ok(releases + self.workloads.get(namespace).map_or("", String::as_str) + "end\n")
    }

    /// Returns the output of the probe `checked`.
    pub(super) fn checked(&self, name: &str, args: &[String]) -> Result<String, String> {
        self.through_admin(name)?;
        let [namespace, releases, record] = args else { return Err("bad arguments".into()) };
        let has = |release| self.checked.get(&format!("{namespace}/{release}")) == Some(record);
        Ok(if releases.split(',').all(has) { "passed\n" } else { "due\n" }.into())
    }

    /// Imitates the scripts that check a component, apply its definitions and complete its objects.
    pub(super) fn component_script(&mut self, name: &str, script: Script, args: &[&str]) -> Output {
        if let Err(e) = self.through_helm(name) {
            return broken(1, e);
        }
        match (script, args) {
            (Script::RecordChecks, [namespace, releases, record]) => {
                self.checked.extend(releases.split(',').map(|r| (format!("{namespace}/{r}"), (*record).to_owned())));
                done("")
            }
            (Script::KeepObjects, [record]) => {
                self.release_records.insert((*record).to_owned(), true);
                done("")
            }
            (Script::CheckComponent, [_, _, kind, ..]) if self.failing_checks.contains(*kind) => broken(1, "no answer"),
            (Script::CheckComponent, [_, _, "load_balancer"]) => done("192.0.2.64 30080\n"),
            _ => done(""),
        }
    }

    /// Imitates the script that uninstalls a Helm release.
    pub(super) fn uninstall_release(&mut self, name: &str, args: &[&str]) -> Output {
        let Some([release, namespace, _]) = named(args, ["release", "namespace", "seconds"]) else {
            return broken(2, "bad arguments");
        };
        match self.through_helm(name).map(|()| self.releases.remove(&format!("{namespace}/{release}"))) {
            Ok(Some(_)) => done(""),
            Ok(None) => broken(1, "Error: release: not found"),
            Err(e) => broken(1, e),
        }
    }

    /// Succeeds when this manifest of the store is already applied.
    pub(super) fn applied(&self, name: &str, hex: &str, record: &str) -> Result<String, String> {
        self.through_admin(name)?;
        let is_recorded = self.manifest_records.get(record).is_some_and(|digest| digest == hex);
        let stored = self.machines.get(name).is_some_and(|m| m.blobs.keys().any(|b| b.hex() == hex));
        if stored && is_recorded && self.manifests.contains(hex) { Ok(String::new()) } else { Err("it differs".into()) }
    }

    /// Returns the output of the probe `manifest-objects`. Each manifest has one object.
    pub(super) fn manifest_objects(&self, record: &str) -> String {
        match self.manifest_records.get(record) {
            None if self.release_records.get(record) == Some(&true) => "end\n",
            None if self.release_records.contains_key(record) => "missing Service shop/hello\nend\n",
            None => "unrecorded\nend\n",
            Some(hex) if self.manifests.contains(hex) => "end\n",
            Some(_) => "missing LimitRange default/limits\nend\n",
        }
        .into()
    }

    fn through_helm(&self, name: &str) -> Result<(), String> {
        self.through_admin(name)?;
        let has = self.machines.get(name).is_some_and(|m| m.has("/usr/local/bin/helm"));
        if has { Ok(()) } else { Err("helm: not found".into()) }
    }

    /// Imitates the script that installs a Helm release.
    pub(super) fn release(&mut self, name: &str, args: &[&str]) -> Output {
        let &[_, hex, release, namespace, mark, ..] = args else { return broken(2, "bad arguments") };
        let stored = self.machines.get(name).is_some_and(|m| m.blobs.keys().any(|b| b.hex() == hex));
        match self.through_helm(name) {
            Err(e) => broken(1, e),
            Ok(()) if !stored => broken(65, "blob is damaged or missing"),
            Ok(()) => {
                self.releases.insert(format!("{namespace}/{release}"), mark.to_owned());
                self.release_records.remove(&release_record(namespace, release));
                self.checked.remove(&format!("{namespace}/{release}"));
                done("")
            }
        }
    }

    /// Imitates the script that applies a manifest.
    pub(super) fn manifest(&mut self, name: &str, args: &[&str]) -> Output {
        let &[_, hex, _, record] = args else { return broken(2, "bad arguments") };
        let stored = self.machines.get(name).is_some_and(|m| m.blobs.keys().any(|b| b.hex() == hex));
        match self.through_admin(name) {
            Err(e) => broken(1, e),
            Ok(()) if !stored => broken(65, "blob is damaged or missing"),
            Ok(()) => {
                self.manifests.insert(hex.to_owned());
                self.manifest_records.insert(record.to_owned(), hex.to_owned());
                done("")
            }
        }
    }
}
