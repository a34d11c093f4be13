//! The objects of kube-proxy and CoreDNS.

use std::collections::BTreeSet;

use super::effect::{broken, done};
use super::world::World;
use crate::cluster::state::addons::kubeadm_addons::{KubeadmAddon, ObjectName};
use crate::host::Output;

/// How the objects differ from those that kubeadm has created.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct AddonEdits {
    pub deleted: BTreeSet<ObjectName>,
    /// Bindings without subjects, and workloads whose pods do not start.
    pub edited: BTreeSet<ObjectName>,
}

impl World {
    /// Imitates `kubectl delete`.
    pub fn delete_object(&mut self, object: ObjectName) {
        self.addon_edits.deleted.insert(object);
        self.addon_edits.edited.remove(&object);
        if object == KubeadmAddon::Coredns.workload() {
            self.dns.pods.clear();
        } else if object == KubeadmAddon::Coredns.config_map() {
            (self.dns.data, self.dns.annotations) = Default::default();
        } else if object == KubeadmAddon::KubeProxy.config_map() {
            self.settings.remove("KubeProxyConfiguration");
        }
    }

    pub(super) fn has_object(&self, addon: KubeadmAddon, object: ObjectName) -> bool {
        self.addons.contains_key(addon.name()) && !self.addon_edits.deleted.contains(&object)
    }

    /// The number of pods that an addon wants, and of those that are ready.
    fn addon_pods(&self, addon: KubeadmAddon) -> (usize, usize) {
        let (wanted, ready) = match addon {
            KubeadmAddon::KubeProxy => (self.nodes.len(), self.nodes.keys().filter(|node| self.ready(node)).count()),
            KubeadmAddon::Coredns => (self.dns.pods.len(), self.ready_dns_pods()),
        };
        (wanted, if self.addon_edits.edited.contains(&addon.workload()) { 0 } else { ready })
    }

    /// Whether a pod can resolve a name.
    pub(super) fn resolves(&self) -> bool {
        self.addon_pods(KubeadmAddon::Coredns).1 > 0
    }

    /// Returns the output of the probe `kubeadm-addons`.
    pub(super) fn addon_objects(&self) -> String {
        let mut lines = Vec::new();
        for addon in KubeadmAddon::ALL {
            let (wanted, ready) = self.addon_pods(addon);
            for object in addon.objects().into_iter().filter(|object| self.has_object(addon, *object)) {
                let pods = if object == addon.workload() { format!("{wanted}|{ready}") } else { "|".into() };
                let names = object.kind == "ClusterRoleBinding" && !self.addon_edits.edited.contains(&object);
                lines.push(format!("{}|{}|{pods}|{}", object.kind, object.name, if names { addon.name() } else { "" }));
                if object.kind == "Service" {
                    lines.push(format!("Endpoints|{}||{}|", object.name, vec!["10.244.0.2"; ready].join(" ")));
                }
            }
        }
        let maps = [("ClusterConfiguration", "kubeadm-config"), ("KubeletConfiguration", "kubelet-config")];
        let maps = maps.into_iter().filter(|(kind, _)| self.settings.contains_key(*kind));
        lines.extend(maps.map(|(_, name)| format!("ConfigMap|{name}|||")));
        lines.join("\n") + "\nend\n"
    }

    /// Imitates the script that creates the missing objects of an addon.
    pub(super) fn repair_addon(&mut self, name: &str, args: &[&str]) -> Output {
        let &[config, addon, _, kinds, _, replicas] = args else { return broken(2, "bad arguments") };
        let Some(addon) = KubeadmAddon::ALL.into_iter().find(|own| own.name() == addon) else {
            return broken(2, "no such addon");
        };
        if let Err(e) = self.through_admin(name) {
            return broken(1, e);
        }
        let config = self.machines.get(name).map(|m| m.text(config)).unwrap_or_default();
        let cluster = super::settings::document(&config, "ClusterConfiguration");
        let is_dns = addon == KubeadmAddon::Coredns;
        for object in addon.objects().into_iter().filter(|object| kinds.split(' ').any(|kind| kind == object.kind)) {
            self.addon_edits.deleted.remove(&object);
            if object == addon.workload() {
                let tag = if is_dns { &cluster["dns"]["imageTag"] } else { &cluster["kubernetesVersion"] };
                self.addons.insert(addon.name().into(), tag.as_str().unwrap_or("kubeadm's").into());
            }
            match (is_dns, object.kind) {
                (true, "Deployment") => self.dns.scale(2),
                (true, "ConfigMap") => self.dns.write_default(),
                (false, "ConfigMap") => {
                    let proxy = super::settings::document(&config, "KubeProxyConfiguration");
                    self.settings
                        .insert("KubeProxyConfiguration".into(), yaml_serde::to_string(&proxy).unwrap_or_default());
                }
                _ => {}
            }
        }
        if let Ok(replicas) = replicas.parse() {
            self.dns.scale(replicas);
        }
        done("")
    }
}
