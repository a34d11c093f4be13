//! What is unfinished or unknown, and the addons.

use super::*;
use crate::cluster::state::addons::kubeadm_addons::KubeadmAddon;

/// The answer of a cluster whose kube-proxy and CoreDNS work.
pub(super) fn working_addons() -> Answer {
    let line = |addon: KubeadmAddon| {
        addon.objects().into_iter().map(move |o| format!("{}|{}|2|2|{}\n", o.kind, o.name, addon.name()))
    };
    let addons =
        KubeadmAddon::ALL.into_iter().flat_map(line).collect::<String>() + "ConfigMap|kubeadm-config|||\nend\n";
    shell(addons)
}

#[test]
fn unfinished_rotation_or_restore_is_the_second_line() {
    let with = |host: &str, change: fn(&mut NodeState)| {
        let mut cluster = healthy(inventory(&SMALL));
        cluster.facts.hosts.get_mut(host).into_iter().for_each(|host| change(&mut host.state));
        let seen = status(&cluster);
        (seen.health(), text(&seen, false).lines().nth(1).unwrap_or_default().to_owned())
    };
    let (health, line) = with("cp2", |state| state.rotation = Some("kubernetes".into()));
    assert!(health == Health::Attention && line.ends_with("run `provision certs rotate-ca --ca kubernetes`"), "{line}");
    let (health, line) = with("cp3", |state| state.restoring = true);
    assert!(health == Health::Bad && line.starts_with("UNFINISHED  a restore of etcd"), "{line}");
    assert!(!with("cp1", |state| state.rotation = Some("x; reboot".into())).1.contains("reboot"));
    assert_eq!(with("web1", |state| state.restoring = true).0, Health::Healthy);
}

#[test]
fn estate_does_not_take_backups_that_no_host_reports_for_no_schedule() {
    let mut cluster = healthy(inventory(&SMALL));
    assert!(estate(&[status(&cluster)]).contains("no schedule"));
    cluster.inv.backup.schedule = Some("daily".into());
    let table = estate(&[status(&cluster)]);
    assert!(table.contains(" unknown ") && !table.contains("no schedule"), "{table}");
}

#[test]
fn host_without_kubernetes_is_bare_only_in_json() {
    let mut cluster = healthy(inventory(&SMALL));
    cluster.facts.hosts.values_mut().for_each(|host| host.state = NodeState::default());
    let seen = status(&cluster);
    let screen = text(&seen, true);
    assert!(seen.hosts.iter().any(|host| host.state == "bare"), "{screen}");
    assert!(
        screen.contains("no Kubernetes") && !screen.contains("bare") && !page(&cluster).contains("bare"),
        "{screen}"
    );
}

#[test]
fn empty_hosts_that_answered_are_not_said_to_give_no_answer() {
    let mut cluster = healthy(inventory(&SMALL));
    cluster.facts = Facts::without_api(std::mem::take(&mut cluster.facts.hosts));
    cluster.facts.hosts.values_mut().for_each(|host| host.state = NodeState::default());

    let screen = text(&status(&cluster), true);
    assert!(screen.contains("kube-proxy: unknown: no control plane has Kubernetes"), "{screen}");
    assert!(!screen.contains("no answer") && !screen.contains("no control plane answers"), "{screen}");
}
