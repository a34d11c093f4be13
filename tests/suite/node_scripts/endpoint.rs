//! The replacement of haproxy's pod, with the real haproxy and a client that connects all the time.

use provision::cluster::state::files::template;
use provision::host::{Command, Script};

use crate::support::world::inventory;

/// Runs shell lines on the node of `endpoint.sh`, and checks that no request failed meanwhile.
fn on_node(lines: &str) {
    let (dir, inv) = (tempfile::tempdir().unwrap(), inventory());
    let mut planes = inv.control_planes();
    planes.truncate(1);
    planes[0].address = "127.0.0.1".parse().unwrap();
    let new = template::haproxy_cfg(&inv, &planes, &inv.workers()[0]).unwrap();
    // Existing clusters have a configuration that waits for every connection.
    let old = new.replace("hard-stop-after", "#").replace("control-planes", "kube-apiserver");
    for (name, config) in [("old", old.as_str()), ("new", &new), ("bad", "nonsense\n")] {
        let at = dir.path().join(name);
        std::fs::create_dir(&at).unwrap();
        std::fs::write(at.join("config"), config).unwrap();
        std::fs::write(at.join("manifest"), template::haproxy_pod(&inv, config, "haproxy").unwrap()).unwrap();
        std::fs::write(at.join("next"), template::haproxy_standby(config, "haproxy").unwrap()).unwrap();
    }
    std::fs::write(dir.path().join("replace"), &Command::script(Script::ReplaceEndpointPod, &[]).argv[2]).unwrap();
    let out = std::process::Command::new("timeout")
        .args(["--signal=KILL", "300", "unshare", "--mount", "--net", "--pid", "--kill-child", "--mount-proc"])
        .args(["bash", "-c", include_str!("endpoint.sh"), "bash", lines])
        .env("PATH", "/usr/sbin:/usr/bin:/sbin:/bin")
        .current_dir(&dir)
        .output()
        .unwrap();
    assert!(out.status.success(), "this test needs root and haproxy: {}", String::from_utf8_lossy(&out.stderr));
    let requests = std::fs::read_to_string(dir.path().join("requests")).unwrap();
    assert!(requests.lines().count() > 5 && requests.lines().all(|line| line == "ok"), "{requests}");
}

#[test]
#[ignore = "needs root or packages: tests/run --cluster"]
fn haproxy_is_replaced_without_a_refused_connection_and_then_stops_within_the_grace_period() {
    on_node(
        "watch; replace new; installed new; grep -x haproxy killed; : >killed
        watch; replace old; installed old; if grep -x haproxy killed; then exit 1; fi",
    );
}

#[test]
#[ignore = "needs root or packages: tests/run --cluster"]
fn configuration_with_which_haproxy_does_not_start_leaves_the_running_one() {
    on_node(
        "if replace bad 3 2>said; then exit 1; fi
        grep 'the running one was not changed' said; installed old
        replace new; installed new",
    );
}

#[test]
#[ignore = "needs root or packages: tests/run --cluster"]
fn connections_in_the_queue_of_a_busy_haproxy_move_to_the_other_one() {
    on_node(
        "touch busy; replace new; installed new
        until [ $(wc -l <queued) = 48 ]; do sleep 0.1; done; grep -x 0 /proc/sys/net/ipv4/tcp_migrate_req",
    );
}

#[test]
#[ignore = "needs root or packages: tests/run --cluster"]
fn interrupted_replacement_is_completed_and_a_stopped_kubelet_is_not_awaited() {
    on_node(
        "cp new/config /etc/provision/haproxy-next.cfg; cp new/next /etc/kubernetes/manifests/haproxy-next.yaml
        replace new; installed new
        touch no-kubelet; kill -STOP $kubelets; replace old 1; installed old",
    );
}

#[test]
#[ignore = "needs root or packages: tests/run --cluster"]
fn balancer_of_the_site_is_restored_when_haproxy_does_not_serve_in_its_place() {
    on_node(
        "m=/etc/kubernetes/manifests; exec 7>>requests; flock 7
        kubelet site 7>&- &
        cp old/config /etc/site.cfg; sed 's#path: /etc/provision/haproxy.cfg#path: /etc/site.cfg#' old/manifest >site.yaml
        rm $m/haproxy.yaml; cp site.yaml $m; while [ -e /proc/$(cat pods/haproxy.pid) ] || ! kubectl; do sleep 0.1; done
        if replace bad 3 $m/site.yaml 2>said; then exit 1; fi
        grep 'site.yaml was restored' said; cmp site.yaml $m/site.yaml; test -e restarted; test ! -e $m/haproxy.yaml
        until kubectl; do sleep 0.1; done
        replace new 60 $m/site.yaml; cmp new/manifest $m/haproxy.yaml; test ! -e $m/site.yaml
        while [ -e /proc/$(cat pods/site.pid) ]; do sleep 0.1; done
        flock -u 7; until [ $(wc -l <requests) -gt 5 ]; do sleep 0.1; done",
    );
}

#[test]
#[ignore = "needs root or packages: tests/run --cluster"]
fn balancer_of_the_site_is_restored_by_the_run_after_a_kill() {
    on_node(
        "m=/etc/kubernetes/manifests; exec 7>>requests; flock 7
        kubelet site 7>&- &
        cp old/config /etc/site.cfg; sed 's#path: /etc/provision/haproxy.cfg#path: /etc/site.cfg#' old/manifest >site.yaml
        rm $m/haproxy.yaml; cp site.yaml $m; while [ -e /proc/$(cat pods/haproxy.pid) ] || ! kubectl; do sleep 0.1; done
        replace bad 60 $m/site.yaml &
        while [ -e $m/site.yaml ]; do sleep 0.1; done; pkill -KILL -f '^sh replace'
        if replace bad 5 2>said; then exit 1; fi
        grep 'site.yaml was restored' said; cmp site.yaml $m/site.yaml; test ! -e $m/haproxy.yaml
        until kubectl; do sleep 0.1; done
        flock -u 7; until [ $(wc -l <requests) -gt 5 ]; do sleep 0.1; done",
    );
}
