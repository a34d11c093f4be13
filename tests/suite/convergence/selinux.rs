//! The mode of SELinux is set before programs are installed, and never raised on a running node.

use provision::fake::FakeCluster;
use provision::inventory::Inventory;

use crate::support::world::{INVENTORY, apply_once, bundle, fresh, inventory, plan_ids, read};

fn with_mode(mode: &str) -> Inventory {
    read(&format!("{INVENTORY}[security.selinux]\nmode = \"{mode}\"\n"))
}

fn modes(fake: &FakeCluster) -> Vec<String> {
    let mut all: Vec<String> = fake.world().machines.values().filter_map(|m| m.selinux.clone()).collect();
    all.dedup();
    all
}

#[tokio::test(start_paused = true)]
async fn selinux_is_set_on_new_hosts_and_only_lowered_on_running_nodes() {
    let (enforcing, permissive) = (with_mode("enforcing"), with_mode("permissive"));
    let bundle = bundle(&enforcing);
    let fake = fresh(&enforcing, &bundle);
    let refused = plan_ids(&fake, &enforcing, &bundle).await.unwrap_err().report();
    assert!(refused.contains("SELinux is disabled"), "{refused}");

    fake.world().machines.values_mut().for_each(|m| m.selinux = Some("permissive".into()));
    let ids = plan_ids(&fake, &enforcing, &bundle).await.unwrap();
    let at = |id: &str| ids.iter().position(|other| other == id).unwrap();
    assert!(at("prepare/cp1/selinux") < at("runtime/cp1/containerd"));
    for (inv, mode) in [(&enforcing, "enforcing"), (&permissive, "permissive")] {
        apply_once(&fake, inv, &bundle).await.unwrap();
        assert_eq!(modes(&fake), [mode]);
        assert_eq!(plan_ids(&fake, inv, &bundle).await.unwrap(), Vec::<String>::new());
    }
    let refused = plan_ids(&fake, &enforcing, &bundle).await.unwrap_err().report();
    assert!(refused.contains("permissive on a running node"), "{refused}");

    // Without the table, the mode is that of the site again.
    assert!(plan_ids(&fake, &inventory(), &bundle).await.unwrap().contains(&"prepare/cp1/selinux".to_owned()));
    apply_once(&fake, &inventory(), &bundle).await.unwrap();
    assert_eq!(plan_ids(&fake, &inventory(), &bundle).await.unwrap(), Vec::<String>::new());
}
