//! The space of etcd and of the machines, and the stop of containers.

use std::collections::{BTreeMap, BTreeSet};

use serde_json::json;

use super::effect::{broken, done, wrong_arguments};
use super::world::World;
use crate::cluster::state::files::stored::{IMPORTED, blob_named};
use crate::core::node_paths::{NODE_BLOB_DIR, SNAPSHOT_DIR};
use crate::host::{Answer, Output, Query, Script};

/// The groups of containers, in the order in which they stop.
const GROUPS: [&str; 5] = ["controllers", "workloads", "system", "api", "etcd"];

/// The database of etcd. Sizes are in bytes.
#[derive(Debug, Clone, PartialEq, Default)]
pub struct Database {
    /// The size of the current values.
    pub values: u64,
    /// By member, the size of the history.
    pub history: BTreeMap<String, u64>,
    /// By member, the size of the free pages.
    pub free: BTreeMap<String, u64>,
    /// `--quota-backend-bytes`
    pub quota: u64,
    pub alarms: BTreeSet<String>,
    /// The leader, when it is not the oldest member.
    pub leader: Option<String>,
}

/// The containers of a machine, and its images apart from their digests.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct Containers {
    /// The groups that do not run.
    pub stopped: BTreeSet<String>,
    /// The images that containers use.
    pub used: BTreeSet<String>,
    /// The images that provision did not import.
    pub pulled: BTreeSet<String>,
    /// The label of provision, by image.
    pub labels: BTreeMap<String, String>,
}

impl Containers {
    /// Only a kubelet starts containers after a boot.
    pub(super) fn boot(&mut self, has_kubelet: bool) {
        let was_stopped = !self.stopped.is_empty() && !has_kubelet;
        self.stopped = GROUPS.into_iter().filter(|_| was_stopped).map(str::to_owned).collect();
    }
}

impl World {
    /// Whether the containers of this group were stopped on the machine.
    pub(super) fn is_stopped(&self, name: &str, group: &str) -> bool {
        self.machines.get(name).is_some_and(|m| m.containers.stopped.contains(group))
    }

    fn member_at(&self, url: &str) -> Option<&String> {
        self.etcd.keys().find(|n| self.machines.get(*n).is_some_and(|m| url.contains(&format!("//{}:", m.address))))
    }

    pub(super) fn etcd_space(&self, name: &str, urls: &[String]) -> String {
        let (db, mut text) = (&self.database, String::new());
        let leader = db.leader.as_ref().and_then(|name| self.etcd.get(name)).or(self.etcd.values().min());
        let errors: Vec<String> = db.alarms.iter().map(|alarm| format!("memberID:1 alarm:{alarm} ")).collect();
        for url in urls {
            let Some(member) = self.member_at(url).filter(|member| self.etcd_up(member)) else { continue };
            let in_use = db.values + db.history.get(member).unwrap_or(&0);
            let status = json!([{"Status": {
                "header": {"member_id": self.etcd.get(member), "revision": 7}, "leader": leader.filter(|_| self.quorum()),
                "dbSize": in_use + db.free.get(member).unwrap_or(&0), "dbSizeInUse": in_use, "errors": errors,
            }}]);
            text += &format!("status.{url}={status}\n");
            text.extend(self.quorum().then(|| format!("reads.{url}=yes\n")));
            text.extend((member == name).then(|| format!("quota.{url}={}\n", db.quota)));
        }
        let members: Vec<_> =
            self.etcd.iter().map(|(name, id)| json!({"ID": id, "name": name, "peerURLs": []})).collect();
        text + &format!("members={}\nend=yes\n", json!({ "members": members }))
    }

    pub(super) fn containers(&self, name: &str, group: &str) -> String {
        if self.is_stopped(name, group) { "end\n" } else { "0123\nend\n" }.into()
    }

    /// The names in the content store.
    pub(super) fn store(&self, name: &str) -> Answer {
        let blobs = self.machines.get(name).into_iter().flat_map(|m| m.blobs.keys());
        Answer::Dir(blobs.map(|digest| digest.hex().to_owned()).collect())
    }

    pub(super) fn stored(&self, name: &str) -> String {
        let Some(m) = self.machines.get(name) else { return String::new() };
        let mut text: String = m.blobs.keys().map(|d| format!("blob 1 {NODE_BLOB_DIR}/{}\n", d.hex())).collect();
        for (path, file) in &m.files {
            let kinds = [(SNAPSHOT_DIR, "snapshot"), ("/var/lib/provision/upgrade/before-", "rollback")];
            let kind = kinds.into_iter().find(|(start, _)| path.starts_with(start));
            text.extend(kind.map(|(_, kind)| format!("{kind} {} {path}\n", file.mtime)));
        }
        for (image, digest) in &m.images {
            let pinned = if m.containers.pulled.contains(image) { "-" } else { "io.cri-containerd.pinned=pinned" };
            let label = m.containers.labels.get(image).map(|label| format!(",{label}")).unwrap_or_default();
            text += &format!("image {image} {digest} {pinned}{label}\n");
        }
        text.extend(m.containers.used.iter().map(|image| format!("used {image}\n")));
        text + "end\n"
    }

    /// Imitates how `program.sh` removes the blob of the program.
    pub(super) fn after_removing_program(&mut self, name: &str, args: &[&str]) -> &mut Self {
        if let (&[path, _, "remove", _], Some(m)) = (args, self.machines.get_mut(name)) {
            m.blobs.retain(|digest, _| !path.ends_with(digest.hex()));
        }
        self
    }

    pub(super) fn care(&self, name: &str, query: Query, args: &[String]) -> String {
        match query {
            Query::EtcdSpace => self.etcd_space(name, args),
            Query::Containers => self.containers(name, args.first().map_or("", String::as_str)),
            Query::Remains => self.machines.get(name).map(|m| m.remains(args)).unwrap_or_default(),
            _ => self.stored(name),
        }
    }

    pub(super) fn care_script(&mut self, name: &str, script: Script, args: &[&str], stdin: &[u8]) -> Output {
        match (script, args) {
            (Script::EtcdMaintain, [_, verb, ..]) => self.maintain(name, verb),
            (Script::StopContainers, [_, group, ..]) => self.stop_containers(name, group),
            (Script::Prune, []) => self.prune(name, &String::from_utf8_lossy(stdin)),
            _ => wrong_arguments(script, args),
        }
    }

    fn maintain(&mut self, name: &str, verb: &str) -> Output {
        if !self.etcd_up(name) || !self.quorum() {
            return broken(1, "context deadline exceeded");
        }
        if verb == "defrag" && self.etcd.keys().any(|member| !self.etcd_up(member)) {
            self.violations.push(format!("{name} is defragmented while another member is down"));
        }
        let db = &mut self.database;
        match verb {
            "compact" => *db.free.entry(name.to_owned()).or_default() += db.history.remove(name).unwrap_or(0),
            "defrag" => _ = db.free.remove(name),
            _ => db.alarms.clear(),
        }
        done("")
    }

    fn stop_containers(&mut self, name: &str, group: &str) -> Output {
        let before = GROUPS.into_iter().take_while(|earlier| *earlier != group).last();
        let is_late = |other: &&String| {
            let has = self.is_running(other) && (before != Some("controllers") || self.is_plane(other));
            has && before.is_some_and(|before| !self.is_stopped(other, before))
        };
        if let Some(late) = self.nodes.keys().find(is_late) {
            self.violations.push(format!("{group} of {name} stop before the earlier containers of {late}"));
        }
        let Some(m) = self.machines.get_mut(name) else { return broken(255, "no machine") };
        if m.runs("kubelet.service") {
            return broken(1, "the kubelet runs, and would start the containers again");
        }
        m.containers.stopped.insert(group.to_owned());
        done("")
    }

    fn prune(&mut self, name: &str, order: &str) -> Output {
        if self.nodes.values().any(|node| node.marks.contains_key("upgrading-to")) {
            self.violations.push(format!("{name} is pruned during an upgrade"));
        }
        let Some(m) = self.machines.get_mut(name) else { return broken(255, "no machine") };
        for line in order.lines() {
            match line.split(' ').collect::<Vec<_>>()[..] {
                ["label", image, label] if label.starts_with(IMPORTED) => {
                    m.containers.labels.insert(image.into(), label.into());
                }
                ["image", image] => _ = (m.images.remove(image), m.containers.labels.remove(image)),
                ["file", path] => {
                    m.files.remove(path);
                    path.strip_prefix(NODE_BLOB_DIR)
                        .and_then(|hex| m.blobs.remove(&blob_named(hex.trim_matches('/'))?));
                }
                _ => return broken(1, "unknown line"),
            }
        }
        done("")
    }

    /// Imitates the timer that powers a machine off. A test turns the machine off.
    pub(super) fn power_off(&mut self, name: &str, now: u64) -> Output {
        if self.etcd.keys().any(|member| self.etcd_up(member)) {
            self.violations.push(format!("{name} powers off while etcd runs"));
        }
        let Some(m) = self.machines.get_mut(name) else { return broken(255, "no machine") };
        m.write("/etc/systemd/system/provision-power-off.timer", b"", 0o644, 0);
        m.start("provision-power-off.timer", now);
        done("")
    }
}
