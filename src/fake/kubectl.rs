//! Imitates kubectl.

use super::effect::{broken, done};
use super::world::World;
use crate::core::kubernetes::VERIFY_NAMESPACE;
use crate::host::Output;

impl World {
    pub(super) fn kubectl(&mut self, name: &str, args: &[&str]) -> Output {
        if let Err(e) = self.through_admin(name) {
            return broken(1, e);
        }
        if args.contains(&"get") && self.kubectl_fails(name) {
            return broken(1, "Unable to connect to the server");
        }
        match args {
            ["get", "node", node, "--ignore-not-found", "-o", "name", ..] => {
                done(if self.nodes.contains_key(*node) { format!("node/{node}\n") } else { String::new() })
            }
            ["get", "node", node, ..] => {
                done(if self.nodes.contains_key(*node) { format!("node/{node}\n") } else { String::new() })
            }
            ["-n", "kube-system", "get", "configmap", "kubeadm-config", ..] => {
                let text = self.settings.get("ClusterConfiguration");
                done(serde_json::json!({ "data": { "ClusterConfiguration": text } }).to_string())
            }
            ["-n", "kube-system", "patch", "configmap", "kubeadm-config", "--type=merge", "-p", patch, ..] => {
                let patch: serde_json::Value = serde_json::from_str(patch).unwrap_or_default();
                let text = patch.pointer("/data/ClusterConfiguration").and_then(|t| t.as_str());
                self.settings.insert("ClusterConfiguration".into(), text.unwrap_or_default().to_owned());
                done("")
            }
            ["-n", "kube-system", "delete", "pod", pod, ..] => {
                self.check_leader(pod);
                self.dns.delete(pod);
                done("")
            }
            ["-n", "kube-system", "annotate", "deployment", "coredns", "--overwrite", mark] => {
                self.dns.mark = mark.split_once('=').map(|(_, value)| value.to_owned()).unwrap_or_default();
                done("")
            }
            ["-n", "kube-system", "patch", "deployment", "coredns", ..] => self.restart_dns(),
            ["-n", "kube-system", "rollout", "status", "deployment/coredns", ..] => self.dns_status(),
            ["-n", "kube-system", "logs", "-l", "k8s-app=kube-dns", ..] => done("[FATAL] plugin/loop: Loop detected\n"),
            ["get", "nodes", "-o", "json", ..] => done(self.nodes_json("")),
            ["delete", "pods", "--all-namespaces", "--field-selector", field, ..] => {
                let node = field.trim_start_matches("spec.nodeName=");
                self.pods.retain(|_, on| on != node);
                self.dns.leave(node);
                done("")
            }
            ["-n", "kube-system", "patch", "configmap", "kubeadm-config", .., patch] => {
                let patch: serde_json::Value = serde_json::from_str(patch).unwrap_or_default();
                let status = patch.pointer("/data/ClusterStatus").and_then(|s| s.as_str());
                status.unwrap_or_default().clone_into(&mut self.cluster_status);
                done("")
            }
            ["delete", "node", ..] if self.unanswered_deletions > 0 => {
                self.unanswered_deletions -= 1;
                broken(1, "Unable to connect to the server: unexpected EOF")
            }
            ["delete", "node", node, ..] => {
                self.nodes.remove(*node);
                self.dns.leave(node);
                done("")
            }
            ["annotate", "node", _, "--overwrite", socket] if socket.contains("/cri-socket=") => done(""),
            ["label", "node", node, "--overwrite", pairs @ ..] => {
                let Some(record) = self.nodes.get_mut(*node) else { return broken(1, "not found") };
                for (key, value) in pairs.iter().filter_map(|p| p.split_once('=')) {
                    record.labels.insert(key.into(), value.into());
                }
                record.labels.retain(|key, _| !pairs.contains(&format!("{key}-").as_str()));
                done("")
            }
            ["taint", "node", node, "--overwrite", taints @ ..] => {
                let Some(record) = self.nodes.get_mut(*node) else { return broken(1, "not found") };
                record.taints.extend(taints.iter().map(|t| (*t).to_owned()));
                done("")
            }
            ["taint", "node", node, taint] => {
                let gone = taint.trim_end_matches('-');
                let taken = self.nodes.get_mut(*node).is_some_and(|record| record.taints.remove(gone));
                if taken { done("") } else { broken(1, "taint not found") }
            }
            ["apply", .., "-f", "-"] | ["-n", VERIFY_NAMESPACE, "delete", "pods", "--all", ..] => done(""),
            ["create", .., "-f", "-"] => {
                self.test_namespace = true;
                done("")
            }
            ["delete", "namespace", ..] => {
                self.test_namespace = false;
                done("")
            }
            ["-n", namespace, "rollout", "restart", owner] => {
                self.restart_pods(namespace, owner);
                done("")
            }
            ["-n", _, "rollout", "status", ..] => done(""),
            _ => broken(127, format!("the fake knows no kubectl {}", args.join(" "))),
        }
    }
}
