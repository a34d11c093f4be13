//! The scripts that find, back up, spare and restore a container runtime that provision did not install.

use provision::host::{Query, Script};

use super::scratch_host::{on_scratch_host, text};

fn found(prepare: &str) -> String {
    let said = on_scratch_host(&[("FIND", Query::Runtimes.text())], &format!("{prepare}\nrun \"$FIND\""));
    said.strip_suffix("end\n").unwrap().trim().replace("runtime.", "")
}

#[test]
#[ignore = "needs root or packages: tests/run --cluster"]
fn runtimes_are_found_when_they_run_start_at_boot_or_have_data() {
    let claim = "write /etc/provision/cluster";
    let database = "write /var/lib/containerd/io.containerd.metadata.v1.bolt/meta.db; write /usr/bin/containerd";
    for (prepare, wanted) in [
        ("mkdir -p /var/lib/containerd/lost+found /var/lib/docker", ""),
        ("systemctl start docker", "Docker=it runs"),
        ("systemctl enable crio", "CRI-O=it starts at boot"),
        ("write /var/lib/rancher/rke2/agent", "RKE2=it has data in /var/lib/rancher/rke2"),
        ("systemctl start k3s-agent", "k3s=it runs"),
        (r#"write /opt/d/a; write /etc/docker/daemon.json '{"data-root": "/opt/d"}'"#, "Docker=it has data in /opt/d"),
        ("write /opt/c/a; write /etc/containerd/config.toml \"root = '/opt/c'\"", "containerd=it has data in /opt/c"),
        (database, "containerd=it has data in /var/lib/containerd"),
        (&format!("{claim}; sleep 0.1; {database}; systemctl start containerd"), ""),
        (&format!("{database}; sleep 0.1; {claim}"), "containerd=it was there before provision"),
    ] {
        assert_eq!(found(prepare), wanted, "{prepare}");
    }
}

#[test]
#[ignore = "needs root or packages: tests/run --cluster"]
fn uninstall_spares_the_containers_of_another_runtime_and_its_files_are_restored() {
    let [save, uninstall, restore] = [Script::SaveRuntime, Script::Uninstall, Script::RestoreRuntime].map(text);
    let said = on_scratch_host(
        &[("SAVE", &save), ("UNINSTALL", &uninstall), ("RESTORE", &restore), ("FIND", Query::Runtimes.text())],
        r#"files='/etc/containerd/config.toml /usr/local/bin/ctr /usr/local/bin/containerd'
        write /etc/containerd/config.toml theirs; ln -s k3s /usr/local/bin/ctr; systemctl start containerd
        mkdir -p /run/containerd/task && mount -t tmpfs none /run/containerd/task && write /run/containerd/task/f mounted
        cp /bin/sleep /opt/containerd-shim; /opt/containerd-shim 60 & shim=$!
        ip link add veth0a type veth peer name veth0b
        run "$SAVE" $files
        write /etc/provision/cluster; rm -f $files /run/units/is-active/*
        for f in $files; do write $f ours; done
        run "$SAVE" $files; run "$FIND"
        run "$UNINSTALL" files="$files" dirs=/etc/provision; run "$RESTORE" $files
        cat /etc/containerd/config.toml /run/containerd/task/f /proc/$shim/comm; readlink /usr/local/bin/ctr
        ip link show veth0a >/dev/null; grep -q '^State:.S' /proc/$shim/status; test ! -e /usr/local/bin/containerd
        run "$FIND""#,
    );
    assert_eq!(
        said,
        "runtime.containerd=it was there before provision\nsaved\nend\n\
         theirs\nmounted\ncontainerd-shim\nk3s\nruntime.containerd=it runs\nend\n"
    );
}
