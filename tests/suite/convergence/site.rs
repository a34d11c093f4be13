//! Findings about the site refuse new hosts, and never a running cluster.

use provision::bundle::ArtifactKind;
use provision::core::node_paths::TRUST_FILE;
use provision::fake::FakeCluster;
use provision::plan::reset_plan;

use crate::support::world::{apply_once, bundle, connect, execute, fresh, inventory, plan_ids, undisturbed};

fn set(fake: &FakeCluster, hosts: &[&str], lines: &str) {
    for host in hosts {
        fake.world().machines.get_mut(*host).unwrap().site = format!("{lines}\n");
    }
}

#[tokio::test(start_paused = true)]
async fn findings_about_the_site_refuse_new_hosts_and_not_members() {
    let inv = inventory();
    let bundle = bundle(&inv);
    let (new, running) = (fresh(&inv, &bundle), undisturbed(&inv, &bundle).await);
    for (lines, check) in [
        ("macs=02:00:00:00:00:01", "mac"),
        ("machine_id=cloned", "machine-id"),
        ("memory_mib=100", "memory"),
        ("missing_commands=gzip", "commands"),
        ("site.address=10.244.9.1/24 eth1", "network"),
        ("site.place=/opt/cni/bin\t1 9000 rw,noexec /opt", "noexec"),
        ("site.place=/opt/cni/bin\t1 9000 ro /opt", "disk"),
        ("site.place=/var/lib/containerd\t1 200 rw /var/lib/containerd", "disk"),
        ("site.fapolicyd=rpmdb", "fapolicyd"),
        ("site.cni=/etc/cni/net.d/10-calico.conflist", "network"),
        ("site.place=/var/lib/kubelet\t1 9000 rw /var\nsite.size=/var/lib/kubelet\t100000", "disk"),
    ] {
        for fake in [&new, &running] {
            set(fake, &["w1", "w2"], lines);
        }
        let refused = plan_ids(&new, &inv, &bundle).await.unwrap_err().report();
        assert!(refused.contains(&format!("w2: {check}: ")), "{refused}");
        assert_eq!(plan_ids(&running, &inv, &bundle).await.unwrap(), [""; 0], "{lines}");
    }
}

#[tokio::test(start_paused = true)]
async fn each_file_system_must_hold_what_the_bundle_writes_to_it() {
    let inv = inventory();
    let mut bundle = bundle(&inv);
    for artifact in &mut bundle.artifacts {
        if artifact.kind == ArtifactKind::Image && artifact.name.contains("kube-proxy") {
            artifact.blobs[1].size = 2000 << 20;
        }
    }
    let fake = fresh(&inv, &bundle);
    // The store needs the layer once, and containerd three times.
    for (store, containerd, refusal) in [
        ("1 2100", "2 6100", ""),
        ("1 1900", "2 6100", "1900 MiB free on /a, 2001 MiB required for /var/lib/provision with this bundle"),
        ("1 2100", "2 5900", "5900 MiB free on /b, 6001 MiB required for /var/lib/containerd with this bundle"),
        ("1 7000", "1 7000", "8002 MiB required for /var/lib/containerd, /var/lib/provision with this bundle"),
    ] {
        let lines =
            format!("site.place=/var/lib/provision\t{store} rw /a\nsite.place=/var/lib/containerd\t{containerd} rw /b");
        set(&fake, &["w1"], &format!("disk_free_mib=1\n{lines}"));
        let said = plan_ids(&fake, &inv, &bundle).await.err().map(|e| e.report()).unwrap_or_default();
        assert!(said.contains(refusal) && said.is_empty() == refusal.is_empty(), "{said}");
    }
}

#[tokio::test(start_paused = true)]
async fn fapolicyd_trusts_the_programs_before_they_run_and_until_the_reset() {
    let inv = inventory();
    let bundle = bundle(&inv);
    let fake = fresh(&inv, &bundle);
    set(&fake, &["w1"], "site.fapolicyd=rpmdb, file");
    let ids = plan_ids(&fake, &inv, &bundle).await.unwrap();
    let at = |id: &str| ids.iter().position(|other| other == id).unwrap();
    assert!(at("runtime/w1/fapolicyd") < at("runtime/w1/runc") && !ids.contains(&"runtime/w2/fapolicyd".into()));
    apply_once(&fake, &inv, &bundle).await.unwrap();
    assert_eq!(plan_ids(&fake, &inv, &bundle).await.unwrap(), [""; 0]);

    fake.world().machines.get_mut("w1").unwrap().write(TRUST_FILE, b"# emptied\n", 0o644, 1);
    assert_eq!(plan_ids(&fake, &inv, &bundle).await.unwrap()[0], "runtime/w1/fapolicyd");
    apply_once(&fake, &inv, &bundle).await.unwrap();
    execute(&inv, connect(&fake, &inv).await.unwrap(), reset_plan(&inv, &["w1".into()], None).steps).await.unwrap();
    assert!(!fake.world().machines["w1"].has(TRUST_FILE));
}
