//! Hosts whose names have a domain.

use provision::inventory::Inventory;
use provision::plan::without;

use crate::support::operator::leave;
use crate::support::world::{INVENTORY, apply_once, assert_sound, bundle, need, plan_ids, read};
use provision::fake::FakeCluster;

const SPARE: &str =
    "[[hosts]]\nname = \"cp4.dc-1.example.internal\"\nrole = \"control-plane\"\naddress = \"192.168.10.14\"\n";

fn inventory(spare: bool) -> Inventory {
    let text = ["cp1", "cp2", "cp3", "w1", "w2"].iter().fold(INVENTORY.to_owned(), |text, name| {
        text.replace(&format!("\"{name}\""), &format!("\"{name}.dc-1.example.internal\""))
    });
    read(&if spare { text + SPARE } else { text })
}

#[tokio::test(start_paused = true)]
async fn hosts_with_domain_names_can_join_be_removed_and_be_replaced() {
    let inv = inventory(false);
    let bundle = bundle(&inv);
    let fake = FakeCluster::new(&inventory(true).nodes(), &inv.cluster.version);
    need(&fake, &inv, &bundle);
    fake.world().control_planes = 3;
    apply_once(&fake, &inv, &bundle).await.unwrap_or_else(|e| panic!("{}", e.report()));
    assert_sound(&fake, "names with a domain");
    assert_eq!(plan_ids(&fake, &inv, &bundle).await.unwrap(), Vec::<String>::new());
    assert!(fake.world().nodes.contains_key("w2.dc-1.example.internal"));

    let gone = |name: &str| vec![format!("{name}.dc-1.example.internal")];
    let names = gone("w2");
    leave(&fake, &inv, &bundle, &[&names[0]], None).await.unwrap();
    assert!(!fake.world().nodes.contains_key(&names[0]));
    let rest = without(&inv, &names).unwrap();
    assert_eq!(plan_ids(&fake, &rest, &bundle).await.unwrap(), Vec::<String>::new());

    let mut both = inventory(true);
    both.hosts.retain(|h| h.name != names[0]);
    let names = gone("cp1");
    fake.world().needed_images.remove(&names[0]);
    let joins = Some("cp4.dc-1.example.internal");
    leave(&fake, &both, &bundle, &[&names[0]], joins).await.unwrap();
    let world = fake.world();
    let members: Vec<&str> = world.etcd.keys().map(String::as_str).collect();
    assert!(members.contains(&"cp4.dc-1.example.internal") && !members.contains(&names[0].as_str()), "{members:?}");
}
