//! Snapshots and the restore of etcd.

use super::effect::{broken, done};
use super::recovery::{EMPTY_DATABASE, REBUILT};
use super::world::World;
use crate::core::Digest;
use crate::host::{ExitState, Output};

/// More than one piece of a transfer, and not a multiple of its size.
const SNAPSHOT_SIZE: usize = (16 << 20) + 4711;

/// The end of data that has the alarm NOSPACE.
pub const WITH_ALARM: &[u8] = b" NOSPACE";

impl World {
    /// Imitates the script that creates a snapshot.
    pub(super) fn snapshot(&mut self, name: &str, dir: &str, now: u64) -> Output {
        if !self.reaches_etcd(name) || !self.quorum() {
            return broken(1, "context deadline exceeded");
        }
        let nodes = self.nodes.keys().cloned().collect::<Vec<_>>().join(" ");
        let content: Vec<u8> = nodes.bytes().chain(std::iter::repeat_n(b'.', SNAPSHOT_SIZE - nodes.len())).collect();
        let Some(m) = self.machines.get_mut(name) else { return broken(255, "no machine") };
        m.write(&format!("{dir}/snapshot.db"), &content, 0o600, now);
        let hex = Digest::of(&content).hex().to_owned();
        done(format!(
            "{{\"hash\":1,\"revision\":7,\"totalKey\":{},\"totalSize\":1}}\n{SNAPSHOT_SIZE}\n{hex}\n",
            self.nodes.len()
        ))
    }

    /// Imitates the script that prints a piece of a file.
    pub(super) fn read_piece(&self, name: &str, args: &[&str]) -> Output {
        let &[path, skipped_mib, bytes] = args else { return broken(2, "bad arguments") };
        let number = |text: &str| text.parse::<usize>().unwrap_or(0);
        let Some(file) = self.machines.get(name).and_then(|m| m.files.get(path)) else {
            return broken(1, "No such file or directory");
        };
        let stdout = file.content.iter().skip(number(skipped_mib) << 20).take(number(bytes)).copied().collect();
        Output { exit: ExitState::Code(0), stdout, stderr: Vec::new() }
    }

    /// Imitates the script that appends to a file.
    pub(super) fn append(&mut self, name: &str, args: &[&str], piece: &[u8], now: u64) -> Output {
        let (&[path, turn], Some(m)) = (args, self.machines.get_mut(name)) else { return broken(2, "bad arguments") };
        let mut content = m.files.get(path).filter(|_| turn == "next").map(|f| f.content.clone()).unwrap_or_default();
        content.extend(piece);
        m.write(path, &content, 0o600, now);
        done("")
    }

    /// Imitates the script that proves a snapshot. Data that ends with [`WITH_ALARM`] fills the quota.
    pub(super) fn prove(&mut self, name: &str, dir: &str, hex: &str, now: u64) -> Output {
        let (path, Some(m)) = (format!("{dir}/snapshot.db"), self.machines.get_mut(name)) else {
            return broken(255, "no machine");
        };
        let Some(file) = m.files.get(&path).filter(|file| file.digest.hex() == hex) else {
            return broken(65, "the snapshot changed during the transfer");
        };
        if file.content == EMPTY_DATABASE {
            return broken(1, "etcd has no namespaces after the restore");
        }

        let Some(freed) = file.content.strip_suffix(WITH_ALARM).map(<[u8]>::to_vec) else {
            return done("running=1\nkeys=1\n");
        };
        m.write(&path, &freed, 0o600, now);
        done(format!("running=1\nfreed=yes\nkeys=1\nsize={}\nsha256={}\n", freed.len(), Digest::of(&freed).hex()))
    }

    /// Returns the output of the probe `running-pods`.
    pub(super) fn running_pods(&self, name: &str) -> String {
        let calico = if self.releases.contains_key("tigera-operator/calico") { "yes" } else { "no" };
        if self.etcd_up(name) {
            format!("etcd=yes\nencrypted=no\ncalico={calico}\nvolumes=no\n")
        } else {
            "etcd=no\n".into()
        }
    }

    /// Imitates the script that creates the data of etcd from a snapshot.
    pub(super) fn stage(&mut self, name: &str, dir: &str, member: &str, hex: &str, now: u64) -> Output {
        let Some(m) = self.machines.get_mut(name) else { return broken(255, "no machine") };
        match m.files.get(&format!("{dir}/snapshot.db")) {
            Some(file) if file.digest.hex() == hex => {
                let content = file.content.clone();
                m.write(&format!("{dir}/data/member"), &[member.as_bytes(), b"\n", &content].concat(), 0o600, now);
                m.write(REBUILT, b"", 0o600, now);
                done("")
            }
            _ => broken(65, "the snapshot changed during the transfer"),
        }
    }

    /// Imitates the script that restores a snapshot into an etcd of its own.
    pub(super) fn drill(&self, name: &str, path: &str, hex: &str) -> Output {
        let Some(m) = self.machines.get(name) else { return broken(255, "no machine") };
        if !m.has("/usr/local/bin/etcd") {
            return done("skipped=the program etcd is not installed on this host\n");
        }
        match m.files.get(path) {
            Some(file) if file.digest.hex() == hex => done(format!("revision=7\nkeys={}\n", self.nodes.len())),
            _ => broken(1, "the snapshot is not the one of the backup"),
        }
    }

    /// Imitates the script that moves the previous state to `dir`. Returns whether there was data of etcd.
    /// The other members still count this one.
    pub(super) fn set_aside(&mut self, name: &str, dir: &str, now: u64) -> bool {
        let Some(m) = self.machines.get_mut(name) else { return false };
        let kept = m.has("/var/lib/etcd/member");
        let old: Vec<_> = m.files.iter().map(|(path, file)| (path.clone(), file.content.clone())).collect();
        for (path, content) in old {
            let to = path.strip_prefix("/etc/kubernetes/pki").map(|rest| format!("{dir}/pki{rest}"));
            if let Some(to) = to.or_else(|| path.strip_prefix("/var/lib/etcd").map(|rest| format!("{dir}/etcd{rest}")))
            {
                m.write(&to, &content, 0o600, now);
                m.files.remove(&path);
            }
        }
        kept
    }

    /// Imitates the script that moves the restored data of etcd into place.
    pub(super) fn place_etcd(&mut self, name: &str, dir: &str, now: u64) -> Output {
        let Some(m) = self.machines.get_mut(name) else { return broken(255, "no machine") };
        let Some(data) = m.files.get(&format!("{dir}/data/member")).cloned() else { return broken(1, "no data") };
        if m.has("/var/lib/etcd/member") {
            return broken(1, "/var/lib/etcd/member exists already");
        }
        m.write("/var/lib/etcd/member", &data.content, 0o600, now);
        m.remove_below(dir);
        self.etcd.clear();
        done("")
    }
}
