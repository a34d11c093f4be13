//! The API's endpoint: the real haproxy, and the virtual address that keepalived holds in front of it.

use super::harness::{Ends, Lab, stderr, stdout, wait_for};

/// The nodes that have this address.
pub fn holders(lab: &Lab, address: &str) -> Vec<String> {
    let held = format!("ip -o address | grep -F ' {address}/'");
    lab.nodes().into_iter().filter(|node| lab.exec(node, &held).0).collect()
}

/// haproxy stops on the control plane that has the virtual address. A worker then reaches the API at the same address
/// through another control plane.
pub fn virtual_address_moves(lab: &Lab) {
    println!("-- virtual address");
    let inventory: toml::Table = std::fs::read_to_string(lab.inventory()).unwrap().parse().unwrap();
    let address = inventory["endpoint"]["host"].as_str().unwrap();
    let ready = format!(
        "k=/etc/kubernetes/kubelet.conf; grep -qF 'https://{address}:' $k && \
         kubectl --kubeconfig $k --request-timeout=2s get --raw /readyz"
    );
    let before = holders(lab, address);
    let [holder] = before.as_slice() else { panic!("{address} is on {before:?}") };
    lab.must("w1", &ready);
    let begun = std::time::Instant::now();
    lab.must(holder, "mv /etc/kubernetes/manifests/haproxy.yaml /etc/kubernetes/");
    wait_for("the API through another control plane", 30, || {
        let now = holders(lab, address);
        let moved = matches!(now.as_slice(), [other] if other != holder);
        let (answered, text) = lab.exec("w1", &ready);
        if moved && answered { Ok(()) } else { Err(format!("{address} is on {now:?}: {text}")) }
    });
    println!("   away from {holder} after {:.0} s", begun.elapsed().as_secs_f64());
}

/// haproxy closes a connection without a TLS handshake after 10 s. The API server would close it only after 32 s.
pub fn silent_client_is_disconnected(lab: &Lab) {
    println!("-- a silent client of haproxy");
    lab.must("w1", "timeout 28 bash -c 'exec 3<>/dev/tcp/127.0.0.1/8443 || exit 1; cat <&3; [ $SECONDS -ge 9 ]'");
}

/// The cluster is installed behind a haproxy on this machine's address in the lab's network.
pub fn external_load_balancer(lab: &Lab) {
    let host = format!("{}.1", lab.address("cp1").rsplit_once('.').unwrap().0);
    let servers = ["cp1", "cp2", "cp3"].map(|name| {
        format!("  server {name} {}:6443 check check-ssl verify none inter 1s fall 2 rise 1\n", lab.address(name))
    });
    let config = format!(
        "defaults\n  mode tcp\n  timeout connect 2s\n  timeout client 1h\n  timeout server 1h\n  option redispatch 1\n\
         listen api\n  bind {host}:7443\n  option httpchk GET /readyz\n  default-server on-marked-down shutdown-sessions\n{}",
        servers.concat()
    );
    std::fs::write(lab.file("haproxy.cfg"), config).unwrap();
    let haproxy =
        std::process::Command::new("haproxy").args(["-db", "-n", "1000", "-f", &lab.file("haproxy.cfg")]).spawn();
    let _haproxy = Ends(haproxy.unwrap());
    lab.edited("inventory.toml", |text| {
        let mut all: toml::Table = text.parse().unwrap();
        all["endpoint"] =
            format!("mode = \"external\"\nhost = \"{host}\"\nport = 7443").parse::<toml::Table>().unwrap().into();
        all.to_string()
    });
    lab.applied();
    lab.settled();
    lab.must(
        "w1",
        &format!(
            "test ! -e /etc/kubernetes/manifests/haproxy.yaml && grep -F {host}:7443 /etc/kubernetes/kubelet.conf"
        ),
    );
    lab.power_off("cp1");
    lab.until(
        "w1",
        "the API",
        60,
        "kubectl --kubeconfig /etc/kubernetes/kubelet.conf --request-timeout=3s get node w1",
    );
    lab.power_on("cp1");
    wait_for("a plan without changes", 240, || {
        let out = lab.provision(&["plan", "--detailed-exitcode", "-i", &lab.inventory(), "-b", &lab.bundle()]);
        if out.status.success() { Ok(()) } else { Err(stdout(&out) + &stderr(&out)) }
    });
}
