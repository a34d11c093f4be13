//! The effects of an upgrade on machines and on the cluster.

use super::effect::{broken, done, wrong_arguments};
use super::print;
use super::settings::static_pod;
use super::world::World;
use crate::cluster::state::UpgradeState;
use crate::cluster::state::addons::kubeadm_addons::KubeadmAddon;
use crate::core::Digest;
use crate::core::version::KubeVersion;
use crate::host::{Output, Script};

const COMPONENTS: [&str; 3] = ["kube-apiserver", "kube-controller-manager", "kube-scheduler"];
const KEPT: [&str; 5] = [
    "/usr/local/bin/kubeadm",
    "/usr/local/bin/kubelet",
    "/usr/local/bin/kubectl",
    "/var/lib/kubelet/config.yaml",
    "/var/lib/kubelet/kubeadm-flags.env",
];
const KEPT_OF_RUNTIME: [&str; 4] = [
    "/usr/local/bin/containerd",
    "/usr/local/sbin/runc",
    "/etc/containerd/config.toml",
    "/etc/systemd/system/containerd.service",
];
const MARK: &str = "/var/lib/provision/upgrade/kubeadm";

impl World {
    /// The version of a binary on a machine, like `v1.36.2`.
    pub(super) fn version_of(&self, name: &str, path: &str) -> String {
        let digest = self.machines.get(name).and_then(|m| m.files.get(path)).map(|f| f.digest.hex().to_owned());
        let version = digest.and_then(|d| self.versions.get(&d)).unwrap_or(&self.version);
        format!("v{version}")
    }

    /// The version of the kubelet that runs, or ran last, on a machine.
    #[must_use]
    pub fn kubelet_version(&self, name: &str) -> String {
        let digest = self.machines.get(name).and_then(|m| m.kubelet.as_ref()).map(Digest::hex);
        let version = digest.and_then(|d| self.versions.get(d)).unwrap_or(&self.version);
        format!("v{version}")
    }

    /// The version of a static pod of the control plane; empty when the machine has none.
    #[must_use]
    pub fn component_version(&self, name: &str, component: &str) -> String {
        let text = self
            .machines
            .get(name)
            .map(|m| m.text(&format!("/etc/kubernetes/manifests/{component}.yaml")))
            .unwrap_or_default();
        text.rsplit(':').next().unwrap_or_default().trim().to_owned()
    }

    pub(super) fn write_components(&mut self, name: &str, version: &str, now: u64) {
        if let Some(m) = self.machines.get_mut(name) {
            for c in COMPONENTS {
                let pod = static_pod(c, version, self.settings.get("ClusterConfiguration").map_or("", String::as_str));
                m.write(&format!("/etc/kubernetes/manifests/{c}.yaml"), pod.as_bytes(), 0o600, now);
            }
        }
    }

    /// Returns the output of the probe `upgrade`.
    pub(super) fn upgrade_text(&self, name: &str) -> String {
        let Some(m) = self.machines.get(name) else { return String::new() };
        let tag = |component: &str| Some(self.component_version(name, component)).filter(|tag| !tag.is_empty());
        let answers = self.through_admin(name).is_ok();
        let addon = |addon: KubeadmAddon| {
            self.addons.get(addon.name()).filter(|_| answers && self.has_object(addon, addon.workload())).cloned()
        };
        let manifest = m.text("/etc/kubernetes/manifests/kube-apiserver.yaml");
        let state = UpgradeState {
            mark: Some(m.text(MARK).trim().to_owned()),
            running: m.runs("provision-kubeadm-upgrade.service"),
            components: COMPONENTS.iter().filter_map(|c| Some(((*c).to_owned(), tag(c)?))).collect(),
            etcd: tag("etcd"),
            has_encryption: manifest.contains("--encryption-provider-config"),
            has_audit_log: manifest.contains("--audit-log-path"),
            configured: answers.then(|| self.configured.clone()),
            immutable: None,
            kept_arguments: None,
            addons_read: answers,
            proxy: addon(KubeadmAddon::KubeProxy),
            coredns: addon(KubeadmAddon::Coredns),
        };
        print::upgrade_state(state, self.settings.get("ClusterConfiguration").map(String::as_str).filter(|_| answers))
    }

    pub(super) fn upgrade_script(&mut self, name: &str, script: Script, args: &[&str], now: u64, half: bool) -> Output {
        match (script, args) {
            (Script::UpgradeAddons, [_, proxy, dns, _, _]) => {
                if let Err(e) = self.through_admin(name) {
                    return broken(1, e);
                }
                let there: Vec<String> = self.addons.keys().cloned().collect();
                let wanted = |addon: &str| *if addon == "coredns" { dns } else { proxy } == "yes";
                self.upgrade_addons(|addon| wanted(addon) && there.iter().any(|a| a == addon));
                done("")
            }
            (Script::KubeadmUpgrade, [mode, version, .., skipped, phases]) => {
                self.kubeadm_upgrade(name, [mode, version, phases, skipped], now, half)
            }
            (Script::Gate, _) if self.gate_closed => broken(1, "the gate is closed"),
            (Script::Gate, _) => done(""),
            (Script::Snapshot, [path]) => {
                if !self.reaches_etcd(name) || !self.quorum() {
                    return broken(1, "etcd does not answer");
                }
                self.write(name, path, b"etcd", now);
                done("")
            }
            (Script::Keep, [_, list, what]) => {
                let Some(m) = self.machines.get_mut(name) else { return broken(255, "no machine") };
                let files: Vec<(String, Digest)> = KEPT
                    .iter()
                    .chain(KEPT_OF_RUNTIME.iter().filter(|_| *what == "runtime"))
                    .filter_map(|f| Some(((*f).to_owned(), m.files.get(*f)?.digest.clone())))
                    .collect();
                let text: String = files.iter().map(|(f, d)| format!("{} {f}\n", d.hex())).collect();
                m.blobs.extend(files.into_iter().map(|(_, d)| (d, 1)));
                m.write(list, text.as_bytes(), 0o600, now);
                done("")
            }
            (Script::Rollback, [_, list]) => self.rollback(name, list, now),
            (_, args) => wrong_arguments(script, args),
        }
    }

    fn write(&mut self, name: &str, path: &str, content: &[u8], now: u64) {
        if let Some(m) = self.machines.get_mut(name) {
            m.write(path, content, 0o600, now);
        }
    }

    pub(super) fn check_upgrade_of_plane(&mut self, name: &str) {
        if self.machines.keys().filter(|m| *m != name).any(|m| self.is_plane(m) && !self.api_up(m)) {
            self.violations.push(format!("{name} is upgraded while another control plane is down"));
        }
        if !self.machines.values().any(|m| m.files.keys().any(|f| f.starts_with("/var/lib/provision/snapshots/"))) {
            self.violations.push(format!("{name} is upgraded before a snapshot was taken"));
        }
    }

    fn kubeadm_upgrade(
        &mut self,
        name: &str,
        [mode, version, phases, skipped]: [&str; 4],
        now: u64,
        half: bool,
    ) -> Output {
        self.check_images(name);
        if self.version_of(name, "/usr/local/bin/kubeadm") != version {
            return broken(1, "kubeadm is of another version");
        }
        if !self.api_answers(name) {
            return broken(1, "connection refused");
        }
        let plane = self.machines.get(name).is_some_and(|m| m.has("/etc/kubernetes/manifests/kube-apiserver.yaml"));
        match mode {
            "apply" => {}
            _ if self.configured == version => {}
            _ => return broken(1, "the cluster is configured for another version"),
        }
        if let Some(left) = self.late_jobs.checked_sub(1) {
            self.late_jobs = left;
            return broken(1, "[ERROR CreateJob]: Job \"upgrade-health-check-1\" did not complete in 15s");
        }
        if let Some(said) = self.broken_upgrades.get(name) {
            return broken(1, said.clone());
        }
        if plane && !self.ready(name) {
            return broken(1, "timed out waiting for the kubelet to restart the static pods");
        }
        if phases == "preflight" {
            return done("");
        }
        if plane {
            self.check_upgrade_of_plane(name);
            self.write_components(name, version, now);
            if self.etcd.contains_key(name) && !self.etcd_is_apart() {
                self.write_etcd(name, now);
            }
        }
        if mode == "apply" {
            version.clone_into(&mut self.configured);
        }
        if half {
            self.call.interrupted = true;
            return broken(1, "power lost");
        }
        // From 1.28 on, the addons are upgraded with the last control plane, before that with the first one.
        let minor = version.trim_start_matches('v').parse::<KubeVersion>().map_or(0, |v| v.minor);
        let with_this = if minor < 28 {
            mode == "apply"
        } else {
            plane && self.etcd.keys().all(|n| self.component_version(n, "kube-apiserver") == version)
        };
        if with_this {
            let there: Vec<String> = self.addons.keys().cloned().collect();
            self.upgrade_addons(|addon| there.iter().any(|a| a == addon) && !skipped.contains(addon));
            self.has_old_proxies = self.addons.contains_key("kube-proxy") && !skipped.contains("kube-proxy");
        }
        let config = self.settings.get("KubeletConfiguration").cloned().unwrap_or_default();
        self.write(name, "/var/lib/kubelet/config.yaml", config.as_bytes(), now);
        self.write(name, MARK, version.as_bytes(), now);
        done(self.upgrade_outputs.get(name).cloned().unwrap_or_default())
    }

    fn rollback(&mut self, name: &str, list: &str, now: u64) -> Output {
        let Some(m) = self.machines.get_mut(name) else { return broken(255, "no machine") };
        let text = m.text(list);
        if text.is_empty() {
            return broken(1, "nothing was kept");
        }
        for (hex, path) in text.lines().filter_map(|l| l.split_once(' ')) {
            if let (Ok(digest), Some(file)) = (hex.parse::<Digest>(), m.files.get_mut(path)) {
                file.digest = digest;
                file.mtime = now;
            }
        }
        m.files.remove(MARK);
        if text.contains(" /usr/local/bin/containerd\n") {
            m.reloaded = now;
            m.start("containerd.service", now);
        }
        m.start("kubelet.service", now);
        done(self.kubelet_version(name))
    }

    /// Whether the machine is a control plane.
    pub(super) fn is_plane(&self, name: &str) -> bool {
        self.machines.get(name).is_some_and(|m| m.has("/etc/kubernetes/manifests/kube-apiserver.yaml"))
    }

    /// Records a violation when too many nodes are unavailable, or when a kubelet is newer than an API server.
    pub(super) fn check_upgrade(&mut self) {
        let away = |plane: bool| {
            self.nodes
                .iter()
                .filter(|(_, n)| n.labels.contains_key("node-role.kubernetes.io/control-plane") == plane)
                // A worker that is off is not away because of the upgrade, and neither is one that returned cordoned.
                .filter(|(name, _)| plane || !self.dead.contains(*name) && !self.returned.contains(*name))
                .filter(|(name, n)| n.marks.contains_key("upgrading-to") && (n.unschedulable || !self.ready(name)))
                .count()
        };
        let (planes, workers) = (away(true), away(false));
        if planes > 1 {
            self.violations.push(format!("{planes} control planes are away at once"));
        }
        if workers > self.most_away {
            self.violations.push(format!("{workers} workers are away at once"));
        }
        let newest = self.machines.keys().map(|n| self.kubelet_version(n)).filter(|_| !self.etcd.is_empty()).max();
        let planes = self.machines.keys().filter(|n| self.is_plane(n));
        let oldest = planes.map(|n| self.component_version(n, "kube-apiserver")).filter(|v| !v.is_empty()).min();
        // The order of the texts is that of the versions, because the versions of the tests have the same number of
        // digits.
        if let (Some(newest), Some(oldest)) = (newest, oldest)
            && newest > oldest
        {
            self.violations.push(format!("a kubelet of {newest} beside an API server of {oldest}"));
        }
    }
}
