//! A kubelet keeps its name, and gets a lost certificate back.

use provision::cluster::facts::gather_certificates;
use provision::core::node_paths::{BEFORE_KUBELET, KUBELET_CLIENT, KUBELET_CONF};

use crate::support::world::{apply_once, assert_sound, bundle, connect, inventory, plan_ids, undisturbed};

#[tokio::test(start_paused = true)]
async fn kubelet_of_a_release_gets_its_name_without_a_drain_or_a_restart() {
    let (inv, parts) = (inventory(), bundle(&inventory()));
    let fake = undisturbed(&inv, &parts).await;
    fake.world().machines.get_mut("w1").unwrap().write(BEFORE_KUBELET, b"[Service]\n", 0o644, 1);
    let started = fake.world().machines["w1"].units["kubelet.service"].started;
    fake.world().log.clear();

    apply_once(&fake, &inv, &parts).await.unwrap();
    assert_eq!(plan_ids(&fake, &inv, &parts).await.unwrap(), [""; 0]);
    let world = fake.world();
    assert!(world.machines["w1"].text(BEFORE_KUBELET).contains("--hostname-override=w1"));
    assert_eq!(world.machines["w1"].units["kubelet.service"].started, started);
    assert!(!world.log.iter().any(|line| line.contains("drain")), "{:?}", world.log);
}

#[tokio::test(start_paused = true)]
async fn lost_certificate_of_a_kubelet_is_reported_and_replaced() {
    let (inv, parts) = (inventory(), bundle(&inventory()));
    let fake = undisturbed(&inv, &parts).await;
    for name in ["cp1", "w1"] {
        let kubeconfig = format!("    client-certificate: {KUBELET_CLIENT}\n");
        fake.world().machines.get_mut(name).unwrap().write(KUBELET_CONF, kubeconfig.as_bytes(), 0o600, 1);
    }

    let checked = gather_certificates(&inv, &connect(&fake, &inv).await.unwrap(), 5).await;
    assert!(
        checked["w1"].as_ref().is_err_and(|error| error.report().contains("provision apply")) && checked["w2"].is_ok()
    );

    apply_once(&fake, &inv, &parts).await.unwrap_or_else(|error| panic!("{}", error.report()));
    assert_sound(&fake, "repair");
    let world = fake.world();
    assert!(world.tokens.is_empty() && ["cp1", "w1"].iter().all(|name| world.machines[*name].has(KUBELET_CLIENT)));
}
