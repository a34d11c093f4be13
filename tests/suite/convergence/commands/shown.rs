//! Approvers read every command, every changed argument and everything that is deleted, also without `-v`.

use provision::core::Digest;
use provision::ops::SavedPlan;
use provision::plan::{html, render};

use super::Case;
use crate::support::operator::Operator;
use crate::support::world::{INVENTORY, read};

/// The short text, the whole text and the page of the plan.
async fn shown(case: &Case) -> [String; 3] {
    case.save().await;
    let plan = SavedPlan::read(&case.file()).unwrap().plan;
    let page = html(&plan, &Digest::of(b""), &[]).unwrap();
    [render(&plan, false), render(&plan, true), page]
}

fn assert_has(all: &[String], parts: &[&str]) {
    for (text, part) in all.iter().flat_map(|text| parts.iter().map(move |part| (text, part))) {
        assert!(text.contains(part), "{part}: {text}");
    }
}

#[tokio::test(start_paused = true)]
async fn plan_shows_the_commands_of_files_and_gates_and_the_file_of_each_pool() {
    let mut case = Case::new("site").await;
    let all = shown(&case).await;
    assert_has(&all, &["run: find /srv/db -mtime +30 -delete", "gates[0].command: test -e /run/open"]);
    assert_has(&all[1..], &["nothing to do in pool a", "rm -rf /srv/cache"]);
    assert_eq!(all[0].matches("write /etc/cron.d/cleanup").count(), 2, "{}", all[0]);
    assert!(all.iter().all(|text| !text.contains("planted-secret")));

    case.carry_out(&Operator::default()).await.unwrap();
    case.inv.files.clear();
    assert_has(&shown(&case).await, &["the host then runs the command: find /srv/db -mtime +30 -delete"]);
}

#[tokio::test(start_paused = true)]
async fn plan_shows_each_changed_argument_and_masks_a_secret_one() {
    let mut case = Case::new("settings").await;
    let arguments = [("anonymous-auth", "true"), ("oidc-client-secret", "planted-secret")];
    case.inv.apiserver.extra_args.extend(arguments.map(|(name, value)| (name.into(), value.into())));
    let all = shown(&case).await;
    let lines = [
        "+extraArgs.kube-apiserver.anonymous-auth: true",
        "+extraArgs.kube-apiserver.oidc-client-secret: (masked)",
        "-extraArgs.kube-apiserver.v: 2",
        "+extraArgs.kube-apiserver.v: 3",
        "+args.max-open-files: 2000000",
        "-config.maxPods: 90",
        "+mode: ipvs",
    ];
    assert_has(&all, &lines);
    assert!(all.iter().all(|text| !text.contains("planted-secret")));
}

#[tokio::test(start_paused = true)]
async fn plan_of_a_reset_shows_what_it_deletes() {
    let mut case = Case::new("reset").await;
    case.inv.platform = read(&format!("{INVENTORY}[platform]\ncni = \"cilium\"\n")).platform;
    assert_has(&shown(&case).await, &["leftovers.links: cilium", "/var/lib/containerd", "kubelet.service"]);
}

/// The numbered lines of the summary.
fn disrupted(text: &str) -> Vec<&str> {
    let lines = text.lines().skip_while(|line| !line.starts_with("Disrupted")).skip(1);
    lines.map_while(|line| line.strip_prefix("  ")?.split_once(". ")).map(|(_, sentence)| sentence).collect()
}

#[tokio::test(start_paused = true)]
async fn summary_says_that_kubernetes_is_removed_only_from_the_hosts_that_leave() {
    for (name, hosts) in [("removal", "cp1"), ("removal of two", "cp2, w1, one at a time"), ("replacement", "cp1")] {
        let [text, ..] = shown(&Case::new(name).await).await;
        let mut leaving = disrupted(&text);
        leaving.retain(|sentence| sentence.starts_with("leave: "));
        assert_eq!(leaving, [format!("leave: {hosts}: REMOVES Kubernetes and its data from the host")], "{name}");
    }
}

#[tokio::test(start_paused = true)]
async fn replacement_shows_the_join_first_unless_the_old_node_is_dead() {
    for (name, joins_first) in [("replacement", true), ("replacement of a dead node", false)] {
        let all = shown(&Case::new(name).await).await;
        for (join, leave) in [("join-control-plane: cp4", "leave: cp1"), ("run kubeadm join", "remove cp1 from etcd")] {
            for text in &all {
                assert_eq!(text.find(join).unwrap() < text.find(leave).unwrap(), joins_first, "{name}: {text}");
            }
        }
    }
}

#[tokio::test(start_paused = true)]
async fn upgrade_names_second_turns_and_no_host_in_a_line_that_several_share() {
    let [text, ..] = shown(&Case::new("upgrade").await).await;
    assert!(!text.contains("cp1 must be Ready"), "{text}");
    assert_has(&[text], &["of cp3: ", "of cp3 again: ", "wait until HOST is Ready\n      HOST must be Ready\n"]);
}
