//! Objects of the API are read with the types of `cluster::api`.

use std::path::Path;

/// The files that still format objects with kubectl, and how often. The numbers may only fall.
const ALLOWED: &[(&str, usize)] = &[
    ("action/addons/objects.sh", 1),
    ("action/addons/release.sh", 1),
    ("action/checks/check.sh", 6),
    ("action/encryption/execute/resources.sh", 1),
    ("action/execute/why_job.sh", 2),
    ("action/network/test_pod_network.sh", 2),
    ("action/network/test_policies.sh", 1),
    ("action/restore/cluster_info.sh", 1),
    ("action/rotation/execute/publish.sh", 3),
    ("action/settings/kubelet_up.sh", 1),
    ("action/token_key/replace_tokens.sh", 1),
    ("cluster/adoption/cluster.sh", 2),
    ("cluster/state/addons/checked.sh", 1),
    ("cluster/state/addons/daemon_pods.sh", 3),
    ("cluster/state/addons/kubeadm_addons.sh", 1),
    ("cluster/state/addons/manifest.sh", 1),
    ("cluster/state/addons/manifest_objects.sh", 2),
    ("cluster/state/addons/workloads.sh", 2),
    ("cluster/state/certificates/serving.sh", 1),
    ("cluster/state/control_plane/kubeadm_status.sh", 1),
    ("cluster/state/settings/audit.sh", 1),
    ("cluster/state/settings/cluster_settings.sh", 1),
    ("cluster/state/upgrade.sh", 1),
    ("ops/access.rs", 1),
    ("ops/support/sources.rs", 2),
];

#[test]
fn no_further_code_formats_objects_with_kubectl() {
    let (root, mut files) = (Path::new(env!("CARGO_MANIFEST_DIR")).join("src"), Vec::new());
    super::sources(&root, &mut files);
    super::of_kind(&root, "sh", &mut files);

    let mut uses = Vec::new();
    for path in &files {
        let text = std::fs::read_to_string(path).unwrap();
        let count: usize =
            ["jsonpath", "go-template", "custom-columns"].iter().map(|word| text.matches(word).count()).sum();
        uses.extend((count > 0).then(|| (path.strip_prefix(&root).unwrap().to_str().unwrap(), count)));
    }
    uses.sort_unstable();
    assert_eq!(uses, ALLOWED);
}
