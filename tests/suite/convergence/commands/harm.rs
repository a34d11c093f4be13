//! What serves in a cluster, as the machines in memory have it and not as provision reads it.

use std::collections::BTreeSet;

use provision::core::node_paths::NETWORK_CONF;
use provision::fake::{FakeCluster, Machine};

fn has_etcd_data(machine: &Machine) -> bool {
    machine.has("/var/lib/etcd/member") || machine.has("/var/lib/provision-etcd/member")
}

/// A sentence for each node, vote, route and backend that works.
pub fn serving(fake: &FakeCluster) -> BTreeSet<String> {
    let world = fake.world();
    let mut all: BTreeSet<String> = world.cluster_up().then(|| "the API answers".into()).into_iter().collect();
    all.extend(world.etcd.keys().filter(|name| world.etcd_up(name)).map(|name| format!("{name} votes")));

    let ready: Vec<&String> = world.nodes.keys().filter(|name| world.ready(name)).collect();
    for name in &ready {
        all.insert(format!("{name} is Ready"));
        for path in [NETWORK_CONF, "/etc/provision/haproxy.cfg"] {
            let text = world.machines[*name].text(path);
            let reached = ready.iter().filter(|other| text.contains(&world.machines[**other].address));
            all.extend(reached.map(|other| format!("{path} of {name} has {other}")));
        }
    }
    all
}

/// The members that a serving etcd counts although their data is gone.
pub fn wiped_voters(fake: &FakeCluster) -> BTreeSet<String> {
    let world = fake.world();
    let wiped = world.etcd.keys().filter(|name| world.quorum() && !has_etcd_data(&world.machines[*name]));
    wiped.map(|name| format!("etcd counts {name}, which is wiped")).collect()
}
