//! A host with Docker is refused unless the inventory accepts it, and a reset keeps what belongs to Docker.

use provision::fake::FakeCluster;
use provision::inventory::Inventory;
use provision::plan::reset_plan;

use crate::support::world::{
    INVENTORY, apply_once, bundle, connect, execute, fresh, inventory, plan_ids, read, undisturbed,
};

const THEIRS: [&str; 3] =
    ["/var/lib/docker/containers/a", "/var/lib/containerd/meta.db", "/etc/containerd/config.toml"];

fn install_docker(fake: &FakeCluster, paths: &[&str]) {
    for path in paths {
        fake.world().machines.get_mut("w1").unwrap().write(path, b"theirs", 0o644, 1);
    }
}

async fn reset(fake: &FakeCluster, inv: &Inventory) {
    execute(inv, connect(fake, inv).await.unwrap(), reset_plan(inv, &["w1".into()], None).steps).await.unwrap();
}

fn theirs(fake: &FakeCluster) -> [bool; 3] {
    THEIRS.map(|path| fake.world().machines["w1"].text(path) == "theirs")
}

#[tokio::test(start_paused = true)]
async fn docker_is_refused_until_the_printed_remedy_accepts_it_and_reset_restores_it() {
    let inv = read(&format!("{INVENTORY}[preflight]\nignore = [\"runtime\"]\n"));
    let bundle = bundle(&inv);
    let fake = fresh(&inv, &bundle);
    install_docker(&fake, &THEIRS);
    let refused = plan_ids(&fake, &inv, &bundle).await.unwrap_err().report();
    assert!(refused.contains("w1: runtime: it has Docker, which provision did not install"), "{refused}");
    reset(&fake, &inv).await;
    assert_eq!(theirs(&fake), [true; 3], "a host that provision never changed");

    let remedy = refused.split("or set ").nth(1).unwrap().split(" in [runtime]").next().unwrap();
    let inv = read(&format!("{INVENTORY}[runtime]\n{remedy}\n"));
    apply_once(&fake, &inv, &bundle).await.unwrap();
    assert_eq!(theirs(&fake), [true, true, false]);
    assert_eq!(plan_ids(&fake, &inv, &bundle).await.unwrap(), [""; 0]);
    reset(&fake, &inv).await;
    assert_eq!(theirs(&fake), [true; 3]);
    assert!(!fake.world().machines["w1"].has("/usr/local/bin/containerd"));
}

#[tokio::test(start_paused = true)]
async fn member_with_docker_is_not_refused_and_keeps_the_data_of_containerd_in_a_reset() {
    let inv = inventory();
    let bundle = bundle(&inv);
    let fake = undisturbed(&inv, &bundle).await;
    install_docker(&fake, &THEIRS[..2]);
    assert_eq!(plan_ids(&fake, &inv, &bundle).await.unwrap(), [""; 0]);
    reset(&fake, &inv).await;
    assert_eq!(theirs(&fake), [true, true, false]);
    assert!(!fake.world().machines["w1"].has("/usr/local/bin/kubelet"));
}
