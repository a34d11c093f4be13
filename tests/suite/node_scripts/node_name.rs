//! The unit of a kubelet overrides the host name only when it differs from the name of the node.

use std::process::Command;

use provision::cluster::state::network::before_kubelet;

use crate::quoting::readers::unit_commands;

/// The environment file that the drop-in of the node `w.1` writes on a host with this name.
fn written_on(host: &str) -> Option<String> {
    let dir = tempfile::tempdir().unwrap();
    let unit = before_kubelet("w.1", false).unwrap().replace("/run/provision-kubelet", dir.path().to_str().unwrap());
    assert_eq!(unit.matches("--hostname-override").count(), 1, "{unit}");

    let command = unit_commands(&unit, "ExecStartPre").pop().unwrap();
    let script = format!("uname() {{ echo {host}; }}; {}", command[2]);
    let status = Command::new("sh").args(["-c", &script]).env("KUBELET_CONFIG_ARGS", "--config=/a").status().unwrap();
    assert!(status.success(), "{script}");

    let file = unit.lines().find_map(|line| line.strip_prefix("EnvironmentFile=-")).unwrap();
    std::fs::read_to_string(file).ok()
}

#[test]
fn host_with_the_name_of_its_node_gets_no_override() {
    // The kubelet converts the host name to lower case.
    for host in ["w.1", "W.1"] {
        assert_eq!(written_on(host), None, "{host}");
    }
}

#[test]
fn host_with_another_name_gets_an_override() {
    for host in ["renamed", "w.1.example.internal", "w-1", ""] {
        assert_eq!(written_on(host).unwrap(), "KUBELET_CONFIG_ARGS=--config=/a --hostname-override=w.1\n", "{host}");
    }
}
