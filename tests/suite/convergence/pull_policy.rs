//! The kubelet's policy for pulled images: the default of a new cluster, and no change of a running one.

use provision::cluster::facts::gather;
use provision::core::error::Kind;
use provision::core::node_paths::KUBELET_KEPT;
use provision::fake::FakeCluster;
use provision::inventory::{Inventory, PULL_POLICY, parse};
use provision::plan::pull_policy_findings;

use crate::support::world::{INVENTORY, bundle, connect, plan_ids, read, undisturbed};

const CONFIG: &str = "/var/lib/kubelet/config.yaml";

fn text(version: &str, more: &str) -> String {
    format!("{}{more}\n", INVENTORY.replace("1.36.2", version))
}

fn with_policy(policy: &str) -> String {
    format!("[kubelet.config]\n{PULL_POLICY} = '{policy}'")
}

async fn installed(version: &str, more: &str) -> (FakeCluster, Inventory) {
    let inv = read(&text(version, more));
    (undisturbed(&inv, &bundle(&inv)).await, inv)
}

async fn is_warned(fake: &FakeCluster, inv: &Inventory) -> bool {
    let facts = gather(inv, &connect(fake, inv).await.unwrap(), 5).await.unwrap();
    !pull_policy_findings(inv, &facts).is_empty()
}

#[tokio::test(start_paused = true)]
async fn new_cluster_with_preloaded_images_never_verifies_pulls_unless_the_site_decides() {
    for (version, more, expected) in [
        ("1.36.2", "", Some("NeverVerify")),
        ("1.36.2", with_policy("NeverVerifyPreloadedImages").as_str(), Some("NeverVerifyPreloadedImages")),
        ("1.36.2", "[kubelet.config]\nfeatureGates.KubeletEnsureSecretPulledImages = false", None),
        ("1.34.2", "", None),
    ] {
        let (fake, inv) = installed(version, more).await;
        let config = fake.world().machines["w1"].text(CONFIG);
        let policy = config.lines().find_map(|line| line.strip_prefix(PULL_POLICY)?.strip_prefix(": "));

        assert_eq!(policy, expected, "{version} {more}");
        assert_eq!(plan_ids(&fake, &inv, &bundle(&inv)).await.unwrap(), [""; 0], "{version} {more}");
        assert!(!is_warned(&fake, &inv).await, "{version} {more}");
    }
}

#[tokio::test(start_paused = true)]
async fn cluster_that_was_installed_without_the_policy_is_warned_and_not_restarted() {
    let (fake, inv) = installed("1.36.2", "").await;
    for machine in fake.world().machines.values_mut() {
        for path in [KUBELET_KEPT, CONFIG] {
            let before = machine.text(path);
            let without: String = before.split_inclusive('\n').filter(|line| !line.contains(PULL_POLICY)).collect();
            assert_ne!(without, before);
            machine.write(path, without.as_bytes(), 0o600, 1);
        }
    }

    assert_eq!(plan_ids(&fake, &inv, &bundle(&inv)).await.unwrap(), [""; 0]);
    assert!(is_warned(&fake, &inv).await);

    let decided = read(&text("1.36.2", &with_policy("NeverVerify")));
    let ids = plan_ids(&fake, &decided, &bundle(&decided)).await.unwrap();
    assert!(ids.contains(&"settings-worker/w1/kubelet".into()), "{ids:?}");
}

#[tokio::test(start_paused = true)]
async fn policy_is_refused_while_a_kubelet_is_too_old_for_it() {
    let problems = parse(&text("1.34.2", &with_policy("NeverVerify"))).unwrap_err();
    assert!(
        problems.iter().any(|problem| problem.message.contains("does not start with this setting")),
        "{problems:?}"
    );

    let (fake, _) = installed("1.34.2", "").await;
    let upgrade = read(&text("1.35.1", &with_policy("NeverVerify")));
    let error = plan_ids(&fake, &upgrade, &bundle(&upgrade)).await.unwrap_err();
    assert!(error.kind() == Kind::Refused && error.report().contains("are too old for"), "{}", error.report());
}
