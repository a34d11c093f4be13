//! The fields of actions that may differ from a saved plan, each with the reason. All other fields must be equal. Pure.

use crate::core::Digest;
use crate::plan::output::description::Description;

/// When a field may differ.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Occasion {
    /// In every run.
    Always,
    /// A worker has stopped since the approval, or the change has begun.
    Loss,
    /// The change has begun.
    Continuation,
    /// The change has begun, and another control plane runs a step for the whole cluster.
    OtherHost,
    /// The change has begun, and it adds, removes or restores members.
    Members,
}

/// Fields that may differ for one reason.
#[derive(Debug)]
pub struct Varying {
    /// Each is `ACTION.FIELD` with the names in a plan. The action `*` matches all.
    pub fields: &'static [&'static str],
    /// When they may differ.
    pub when: Occasion,
    /// Why they cannot be compared then.
    pub reason: &'static str,
}

impl Varying {
    /// Whether this field of this action is one of them.
    #[must_use]
    pub fn has(&self, kind: &str, field: &str) -> bool {
        let action_of = |entry: &&'static str| entry.strip_suffix(field)?.strip_suffix('.');
        self.fields.iter().filter_map(action_of).any(|action| action == "*" || action == kind)
    }
}

/// All exempt fields. The inventory, the bundle and the program are those of the approval, so only a field that depends
/// on the state of the hosts belongs here. A command or the content of a site's file never does.
pub const VARYING: &[Varying] = &[
    Varying { fields: &["sign-kubelet-certificates.now_s"], when: Occasion::Always, reason: "it is the time" },
    Varying {
        fields: &[
            "*.nodes",
            "approve-serving.kubelets",
            "check-node.effects",
            "forget-lost-nodes.bare",
            "forget-lost-nodes.missed",
            "load-firewall.tests",
            "roll-out.skipped",
            "sign-kubelet-certificates.certificates",
            "wait-node-ready.node",
        ],
        when: Occasion::Loss,
        reason: "it names the nodes that answer, or those of a wave",
    },
    Varying {
        fields: &[
            "*.api_host",
            "*.peers",
            "*.through",
            "control-plane-settings.others",
            "kubeadm-join.join_hosts",
            "leave-etcd.healthy",
            "share-service-accounts.from",
        ],
        when: Occasion::Continuation,
        reason: "it names the control planes or the members of etcd that answer",
    },
    Varying {
        fields: &[
            "create-keys.service_accounts",
            "install-packages.only_missing",
            "install-packages.set",
            "keep-version.runtime",
            "node-meta.remove_labels",
            "prune.keep",
            "put-blob.artifact",
            "renew-certificates.expire",
            "renew-kubelet.paths",
            "replace-endpoint-pod.replaces",
            "uncordon.ends",
            "unit.started_after",
            "update-packages.packages",
        ],
        when: Occasion::Continuation,
        reason: "it describes what is left to do",
    },
    Varying {
        fields: &["etcd-client.ca", "etcd-identity.ca", "registry-identity.ca", "registry-trust.ca"],
        when: Occasion::Continuation,
        reason: "an earlier step creates the CA",
    },
    Varying {
        fields: &["control-plane-settings.wanted", "upload-settings.control_plane", "upload-settings.coredns_tag"],
        when: Occasion::Continuation,
        reason: "it repeats a part of `config`, with the tags of images only when no upgrade is left to set them",
    },
    Varying {
        fields: &["kubeadm-upgrade.ignore_preflight_errors", "write-corefile.corefile", "write-corefile.replaces"],
        when: Occasion::Continuation,
        reason: "it depends on the CoreDNS that runs, which earlier steps install or upgrade",
    },
    Varying {
        fields: &["repair-addon.config", "repair-addon.writes_all"],
        when: Occasion::Continuation,
        reason: "it depends on the version that runs, which earlier steps upgrade",
    },
    Varying {
        fields: &[
            "proxy-settings.config",
            "upgrade-addons.config",
            "upload-settings.config",
            "upload-settings.kubelet",
        ],
        when: Occasion::OtherHost,
        reason: "it has the name and the address of the control plane that runs the step",
    },
    Varying {
        fields: &[
            "*.config",
            "apply-definitions.mark",
            "etcd-identity.names",
            "helm-release.kept_marks",
            "helm-release.mark",
            "load-firewall.rules",
            "open-firewall.rules",
            "replace-endpoint-pod.manifest",
            "replace-endpoint-pod.standby",
            "trust-programs.programs",
            "unit.active",
            "write-block.lines",
            "write-file.content",
        ],
        when: Occasion::Members,
        reason: "provision derives it from the members, which differ in each stage",
    },
];

/// A digest of the action without the fields that may differ on these occasions.
pub(super) fn stable(action: &Description, occasions: &[Occasion]) -> Digest {
    let counts = |varying: &&Varying| varying.when == Occasion::Always || occasions.contains(&varying.when);
    action.digest(|field| VARYING.iter().filter(counts).any(|varying| varying.has(action.kind(), field)))
}
