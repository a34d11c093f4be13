//! Secrets reach the nodes, but nothing that is printed or stored elsewhere.

use provision::inventory::RegistryMode;
use provision::plan::{Plan, render};

use crate::support::world::{apply_once, bundle, connect, fresh, inventory, plan, plan_ids};

const FILE: &str = "/etc/containerd/certs.d/registry.k8s.io/hosts.toml";

#[tokio::test(start_paused = true)]
async fn registry_login_is_written_to_the_nodes_and_not_shown_in_any_plan() {
    let mut inv = inventory();
    inv.registry.mode = RegistryMode::External;
    inv.registry.urls = vec!["https://harbor.example".into()];
    let login = |header: &str| Some(Ok(header.to_owned().into()));
    inv.registry.login = login("Basic Zmlyc3Q6c2VjcmV0");
    let bundle = bundle(&inv);
    let fake = fresh(&inv, &bundle);
    let shown = |steps: &[provision::plan::Step]| {
        let plan = Plan::of("lab", steps.to_vec());
        format!("{} {plan:?} {}", serde_json::to_string(&plan).unwrap(), render(&plan, true))
    };
    let steps = plan(&inv, &bundle, &connect(&fake, &inv).await.unwrap()).await.unwrap();
    assert!(steps.iter().any(|s| s.id.ends_with("/mirror-registry.k8s.io")));
    assert!(!shown(&steps).contains("Zmlyc3Q6c2VjcmV0"));
    apply_once(&fake, &inv, &bundle).await.unwrap();
    for (name, machine) in &fake.world().machines {
        let file = &machine.files[FILE];
        let text = String::from_utf8_lossy(&file.content).into_owned();
        assert!(file.mode == 0o600 && text.contains("authorization = \"Basic Zmlyc3Q6c2VjcmV0\""), "{name}: {text}");
    }
    assert_eq!(plan_ids(&fake, &inv, &bundle).await.unwrap(), Vec::<String>::new());
    // A saved plan can be read again and is the same.
    let saved = serde_json::to_string(&Plan::of("lab", steps.clone())).unwrap();
    assert_eq!(serde_json::from_str::<Plan>(&saved).unwrap().steps, steps);
    // Another password is a change, and so is no password. The previous one is not shown.
    for (next, header) in [("another", login("Basic c2Vjb25k")), ("none", None)] {
        inv.registry.login = header;
        let steps = plan(&inv, &bundle, &connect(&fake, &inv).await.unwrap()).await.unwrap();
        assert!(steps.iter().any(|s| s.id.ends_with("/mirror-registry.k8s.io")), "{next}");
        let text = shown(&steps);
        assert!(!text.contains("Zmlyc3Q6c2VjcmV0") && !text.contains("c2Vjb25k"), "{next}: {text}");
    }
    // Without the password there is no plan.
    inv.registry.login = Some(Err("the environment variable PW is not set".into()));
    let error = plan(&inv, &bundle, &connect(&fake, &inv).await.unwrap()).await.unwrap_err().report();
    assert!(error.contains("PW is not set"), "{error}");
}

#[tokio::test(start_paused = true)]
async fn plan_masks_a_private_file_that_it_replaces() {
    use crate::support::world;

    let inv = world::inventory();
    let parts = world::bundle(&inv);
    let fake = world::undisturbed(&inv, &parts).await;
    for path in ["/etc/modules-load.d/provision.conf", "/etc/containerd/config.toml", "/etc/provision/haproxy.cfg"] {
        fake.world().machines.get_mut("w1").unwrap().write(path, b"x-tenant = 'planted'\n", 0o640, 1);
    }

    let steps = world::plan(&inv, &parts, &world::connect(&fake, &inv).await.unwrap()).await.unwrap();
    let diffs: String = steps.into_iter().filter_map(|step| step.diff).collect();
    assert!(!diffs.contains("planted") && diffs.matches("(masked)").count() == 3, "{diffs}");
}
