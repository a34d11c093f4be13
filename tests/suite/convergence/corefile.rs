//! `[dns]`, and the cluster's DNS on hosts without name servers.

use provision::cluster::state::Resolver;
use provision::core::error::Kind;
use provision::fake::FakeCluster;
use provision::host::{Answer, Query};
use provision::inventory::Inventory;

use crate::support::sweep::{KILLS_AND_CUTS, second_apply_converges};
use crate::support::world::{apply_once, bundle, connect, fresh, inventory, plan, plan_ids, undisturbed};

const OWN_FILE: &str = "/etc/provision/resolv.conf";

fn with_dns(table: &str) -> Inventory {
    let mut inv = inventory();
    inv.dns = toml::from_str(table).unwrap();
    inv
}

/// Replaces /etc/resolv.conf of a host, or removes it.
fn resolv_conf(fake: &FakeCluster, host: &str, text: Option<&str>) {
    let mut world = fake.world();
    let machine = world.machines.get_mut(host).unwrap();
    machine.files.remove("/etc/resolv.conf");
    if let Some(text) = text {
        machine.write("/etc/resolv.conf", text.as_bytes(), 0o644, 1);
    }
}

fn edit(fake: &FakeCluster) -> String {
    let dns = &mut fake.world().dns;
    dns.running += "aws.example:53 {\n    route53 aws.example.:Z1 {\n        aws_access_key AKIA1 hunter2\n    }\n}\n";
    dns.data.insert("Corefile".into(), dns.running.clone());
    dns.running.clone()
}

/// Applies the inventory, checks that nothing is left to do, and returns the Corefile of the pods.
async fn settled(fake: &FakeCluster, inv: &Inventory) -> String {
    apply_once(fake, inv, &bundle(inv)).await.unwrap_or_else(|e| panic!("{}", e.report()));
    assert_eq!(plan_ids(fake, inv, &bundle(inv)).await.unwrap(), Vec::<String>::new());
    assert_eq!(fake.world().ready_dns_pods(), 2);
    fake.world().dns.running.clone()
}

#[tokio::test(start_paused = true)]
async fn coredns_runs_where_some_or_all_hosts_have_no_usable_name_server() {
    let inv = inventory();
    let unusable = [None, Some("# none\n"), Some("nameserver 127.0.0.53\n"), Some("nameserver 10.96.0.10\n")];
    for (last, forward) in
        [("nameserver ::1\n", "127.0.0.1:8053"), ("nameserver ::1\nnameserver 192.0.2.7\n", "192.0.2.7")]
    {
        let fake = fresh(&inv, &bundle(&inv));
        for (host, text) in ["cp1", "cp2", "cp3", "w1"].into_iter().zip(unusable) {
            resolv_conf(&fake, host, text);
        }
        resolv_conf(&fake, "w2", Some(last));
        let corefile = settled(&fake, &inv).await;
        assert!(corefile.contains(&format!("forward . {forward} {{")), "{corefile}");
        for (name, machine) in &fake.world().machines {
            let uses_own = machine.text("/var/lib/kubelet/kubeadm-flags.env").contains(OWN_FILE);
            assert_eq!((uses_own, machine.has(OWN_FILE)), (name == "cp1", name == "cp1"), "{name}");
        }
        let mut without = inv.clone();
        without.skip(&["w2".to_owned()], "maintenance: disk");
        assert_eq!(settled(&fake, &without).await, corefile, "a skipped host changes no upstream");
    }
}

#[tokio::test(start_paused = true)]
async fn running_cluster_without_dns_settings_keeps_its_corefile_unless_the_default_serves_nothing() {
    let inv = inventory();
    let fake = undisturbed(&inv, &bundle(&inv)).await;
    let default = fake.world().dns.running.clone();
    assert!(!default.contains("provision"), "{default}");
    resolv_conf(&fake, "w2", Some(""));
    assert_eq!(settled(&fake, &inv).await, default);
    for host in ["cp1", "cp2", "cp3", "w1"] {
        resolv_conf(&fake, host, Some(""));
    }
    let edited = crate::support::world::copy(&fake);
    edit(&edited);
    // The edited Corefile stays, and the plan shows that no pod of CoreDNS is ready.
    assert_eq!(plan_ids(&edited, &inv, &bundle(&inv)).await.unwrap(), ["verify/cp1/addons"]);
    assert!(settled(&fake, &inv).await.contains("rcode NXDOMAIN"));
}

#[tokio::test(start_paused = true)]
async fn edited_corefile_is_replaced_only_with_overwrite_and_is_kept_and_shown_without_credentials() {
    let inv = with_dns("forwarders = ['192.0.2.1']");
    let fake = undisturbed(&inventory(), &bundle(&inv)).await;
    let edited = edit(&fake);
    let refusal = apply_once(&fake, &inv, &bundle(&inv)).await.unwrap_err();
    assert!(refusal.kind() == Kind::Refused && refusal.report().contains("`overwrite = true`"), "{refusal}");
    assert_eq!(settled(&fake, &inventory()).await, edited);

    let inv = with_dns("forwarders = ['192.0.2.1']\noverwrite = true");
    let steps = plan(&inv, &bundle(&inv), &connect(&fake, &inv).await.unwrap()).await.unwrap();
    let diff = steps[0].diff.clone().unwrap();
    assert!(steps[0].reason.contains("REPLACES an edited Corefile"), "{}", steps[0].reason);
    assert!(diff.contains("-aws.example:53 {") && diff.contains("+    forward . 192.0.2.1 {"), "{diff}");
    assert!(!serde_json::to_string(&steps).unwrap().contains("hunter2"), "{diff}");
    settled(&fake, &inv).await;
    assert!(settled(&fake, &with_dns("forwarders = ['192.0.2.2']")).await.contains("192.0.2.2"));
    assert!(settled(&fake, &inventory()).await.contains("forward . /etc/resolv.conf"));
    assert!(fake.world().dns.data.values().any(|text| *text == edited));
}

#[tokio::test(start_paused = true)]
async fn changed_dns_settings_reach_the_pods_after_a_fault_at_any_call() {
    let inv = with_dns("stub_zones = { 'corp.example' = ['192.0.2.1:5353'] }");
    let fake = undisturbed(&inventory(), &bundle(&inv)).await;
    second_apply_converges(&fake, &inv, &bundle(&inv), &KILLS_AND_CUTS, |fake, what| {
        assert!(fake.world().dns.running.contains("forward . 192.0.2.1:5353"), "{what}");
    })
    .await;
}

#[tokio::test(start_paused = true)]
async fn corefile_with_which_new_pods_exit_is_rolled_back() {
    let inv = with_dns("forwarders = ['192.0.2.1']");
    let fake = undisturbed(&inventory(), &bundle(&inv)).await;
    let before = fake.world().dns.running.clone();
    fake.world().dns.looping = Some("192.0.2.1".into());
    let said = apply_once(&fake, &inv, &bundle(&inv)).await.unwrap_err().report();
    assert!(said.contains("was rolled back") && said.contains("Loop detected"), "{said}");
    assert_eq!(fake.world().dns.data["Corefile"], before);
    fake.world().dns.looping = None;
    assert!(settled(&fake, &inv).await.contains("192.0.2.1"));
}

#[tokio::test(start_paused = true)]
async fn corefile_is_rolled_back_although_the_logs_of_its_pods_never_arrive() {
    let inv = with_dns("forwarders = ['192.0.2.1']");
    let fake = undisturbed(&inventory(), &bundle(&inv)).await;
    let before = fake.world().dns.running.clone();
    fake.world().dns.looping = Some("192.0.2.1".into());
    fake.world().endless = Some(" logs ");

    let said = apply_once(&fake, &inv, &bundle(&inv)).await.unwrap_err().report();

    assert!(said.contains("was rolled back"), "{said}");
    assert_eq!(fake.world().dns.data["Corefile"], before);
}

#[tokio::test(start_paused = true)]
async fn command_that_reaches_its_time_limit_is_reported_with_its_purpose_and_the_limit() {
    let inv = with_dns("forwarders = ['192.0.2.1']");
    let fake = undisturbed(&inventory(), &bundle(&inv)).await;
    fake.world().endless = Some("patch deployment");

    let said = apply_once(&fake, &inv, &bundle(&inv)).await.unwrap_err().report();

    for words in ["failed to restart the pods of CoreDNS", "timed out after 60 s", "check the load of the host"] {
        assert!(said.contains(words), "{said}");
    }
}

#[tokio::test(start_paused = true)]
async fn search_domains_reach_every_kubelet_and_a_later_change_restarts_none() {
    let inv = with_dns("search = ['corp.example']");
    let fake = undisturbed(&inventory(), &bundle(&inv)).await;
    assert!(!settled(&fake, &inv).await.contains("provision"));
    for (name, machine) in &fake.world().machines {
        assert!(machine.text("/var/lib/kubelet/config.yaml").contains(OWN_FILE), "{name}");
        assert!(machine.text(OWN_FILE).contains("nameserver 192.0.2.53\nsearch corp.example\n"), "{name}");
    }
    let ids = plan_ids(&fake, &with_dns("search = []"), &bundle(&inv)).await.unwrap();
    assert!(ids.len() == 5 && ids.iter().all(|id| id.ends_with("/resolv-conf")), "{ids:?}");
    settled(&fake, &inventory()).await;
}

#[test]
fn script_reads_the_named_resolv_conf_and_the_copy_has_only_its_settings() {
    let dir = tempfile::tempdir().unwrap();
    let path = dir.path().join("resolv.conf");
    let read = || {
        let out =
            std::process::Command::new("sh").args(["-c", Query::Resolver.text(), "sh"]).arg(&path).output().unwrap();
        let stdout = String::from_utf8(out.stdout).unwrap();
        Resolver::read(&Answer::Shell { code: u32::from(!out.status.success()), stdout, stderr: String::new() })
            .unwrap()
    };
    std::os::unix::fs::symlink("target", &path).unwrap();
    assert!(!read().exists && read().file.ends_with("/resolv.conf"));
    let text =
        "# nameserver 192.0.2.1\nnameserver\t192.0.2.53 # a\r\nsearch a\nsearch b $(c) ; d\nown=yes\nnameserver ::1";
    std::fs::write(&path, text).unwrap();
    let found = read();
    assert!(found.exists && !found.own, "{found:?}");
    assert!(
        found.text(None).ends_with("pods from it.\nnameserver 192.0.2.53\nnameserver ::1\nsearch b\noptions ndots:1\n")
    );
    assert!(!found.text(Some(&[])).contains("search"));
}

#[tokio::test(start_paused = true)]
async fn upgrade_that_kubeadm_would_fail_or_that_breaks_the_corefile_is_refused_until_it_skips_coredns() {
    let before = inventory();
    let mut next = inventory();
    next.cluster.version = "1.36.3".into();
    for (block, why) in [
        ("route53 a.:Z1", "plugins of the Corefile: route53"),
        ("hosts /etc/coredns/Hosts", "unmount /etc/coredns/Hosts"),
    ] {
        let fake = undisturbed(&before, &bundle(&before)).await;
        let text = format!("{}a:53 {{\n    {block}\n}}\n", fake.world().dns.running);
        fake.world().dns.data.insert("Corefile".into(), text);
        next.kubeadm.skip_phases.clear();
        let error = plan_ids(&fake, &next, &bundle(&next)).await.unwrap_err().report();
        assert!(error.contains(why) && error.contains("add \"addon/coredns\" to kubeadm.skip_phases"), "{error}");
        next.kubeadm.skip_phases.push("addon/coredns".into());
        assert!(
            plan_ids(&fake, &next, &bundle(&next)).await.unwrap().iter().any(|id| id.ends_with("/kubeadm-upgrade"))
        );
    }
}
