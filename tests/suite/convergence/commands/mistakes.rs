//! Every command with every ordinary mistake in its inventory is refused before any change, or harms nothing that serves.

use provision::core::node_paths::{KUBELET_CLIENT, KUBELET_CONF};
use provision::fake::FakeCluster;
use provision::inventory::{Inventory, Role};

use super::Case;
use super::harm::{serving, wiped_voters};
use super::list::all_cases;
use crate::convergence::rotation::leaf;
use crate::support::operator::{Command, Operator};
use crate::support::running_cluster::give_another_ca;
use crate::support::world::{self, bundle, copy, snapshot};

#[derive(Debug, Clone, Copy)]
enum Mistake {
    SwappedAddresses(&'static str, &'static str),
    SwappedNames(&'static str, &'static str),
    Missing(&'static str),
    Renamed(&'static str),
    OtherRole(&'static str, Role),
    /// The address is that of a node of another cluster with the same name.
    OtherCluster(&'static str),
    Version(&'static str),
    WithoutTable(&'static str),
}

const MISTAKES: [Mistake; 23] = [
    Mistake::SwappedAddresses("cp1", "cp2"),
    Mistake::SwappedAddresses("cp2", "cp3"),
    Mistake::SwappedAddresses("w1", "w2"),
    Mistake::SwappedAddresses("cp3", "w1"),
    Mistake::SwappedAddresses("e2", "e3"),
    Mistake::SwappedNames("cp3", "w1"),
    Mistake::Missing("w2"),
    Mistake::Missing("cp2"),
    Mistake::Missing("e2"),
    Mistake::Renamed("w2"),
    Mistake::Renamed("cp2"),
    Mistake::OtherRole("cp3", Role::Worker),
    Mistake::OtherRole("w1", Role::ControlPlane),
    Mistake::OtherCluster("cp1"),
    Mistake::OtherCluster("cp3"),
    Mistake::OtherCluster("w1"),
    Mistake::Version("1.34.0"),
    Mistake::Version("1.38.0"),
    Mistake::WithoutTable("etcd"),
    Mistake::WithoutTable("cni"),
    Mistake::WithoutTable("network"),
    Mistake::WithoutTable("adopt"),
    Mistake::WithoutTable("apiserver"),
];

/// The name of the machine of the other cluster.
const STRANGER: &str = "staging";

impl Mistake {
    /// The wrong inventory. `None` when the case has nothing to get wrong in this way.
    fn made_in(self, right: &Inventory, fake: &FakeCluster) -> Option<Inventory> {
        let place = |name: &str| right.hosts.iter().position(|host| host.name == name);
        let mut inv = right.clone();
        match self {
            Self::SwappedAddresses(one, other) => {
                inv.hosts[place(one)?].address = right.hosts[place(other)?].address;
                inv.hosts[place(other)?].address = right.hosts[place(one)?].address;
            }
            Self::SwappedNames(one, other) => {
                inv.hosts[place(one)?].name = other.into();
                inv.hosts[place(other)?].name = one.into();
            }
            Self::Missing(name) => {
                inv.hosts.remove(place(name)?);
                inv.etcd.hosts.retain(|member| member != name);
            }
            Self::Renamed(name) => {
                inv.hosts[place(name)?].name = "renamed".into();
                inv.etcd
                    .hosts
                    .iter_mut()
                    .filter(|member| *member == name)
                    .for_each(|member| *member = "renamed".into());
            }
            Self::OtherRole(name, role) => inv.hosts[place(name)?].role = role,
            Self::OtherCluster(name) => {
                let mut stranger = fake.world().machines.get(name).filter(|machine| machine.has(KUBELET_CONF))?.clone();
                stranger.address = "192.168.10.77".into();
                inv.hosts[place(name)?].address = stranger.address.parse().unwrap();
                fake.world().machines.insert(STRANGER.into(), stranger);
                give_another_ca(fake, &[STRANGER]);
            }
            Self::Version(version) => inv.cluster.version = version.into(),
            Self::WithoutTable("etcd") if inv.hosts.iter().any(|host| host.role == Role::Etcd) => return None,
            Self::WithoutTable("etcd") => inv.etcd = Default::default(),
            Self::WithoutTable("cni") => inv.cni = world::inventory().cni,
            Self::WithoutTable("network") => inv.network = Default::default(),
            Self::WithoutTable("adopt") => inv.adopt.clear(),
            Self::WithoutTable(_) => inv.apiserver = Default::default(),
        }
        (inv.digest().unwrap() != right.digest().unwrap()).then_some(inv)
    }

    /// The command with the bundle of the wrong inventory.
    fn command(self, right: &Command, inv: &Inventory) -> Command {
        let mut command = right.clone();
        if let (
            Self::Version(_),
            Command::Apply(parts)
            | Command::Leave(.., parts)
            | Command::Restore(.., parts)
            | Command::Recover(_, parts),
        ) = (self, &mut command)
        {
            *parts = bundle(inv);
        }
        command
    }
}

/// Gives each kubelet the certificate with its name, which the kubeadm in memory omits.
fn name_kubelets(fake: &FakeCluster) {
    for (name, machine) in &mut fake.world().machines {
        if machine.has(KUBELET_CONF) && !machine.has(KUBELET_CLIENT) {
            machine.write(KUBELET_CLIENT, leaf(&format!("system:node:{name}"), "system:nodes").as_bytes(), 0o600, 1);
        }
    }
}

/// The paths of the files on the machine of the other cluster, with their digests.
fn files_of_stranger(fake: &FakeCluster) -> Vec<String> {
    let world = fake.world();
    let files = world.machines.get(STRANGER).into_iter().flat_map(|machine| &machine.files);
    files.filter(|(path, _)| path.starts_with("/etc/")).map(|(path, file)| format!("{path} {}", file.digest)).collect()
}

async fn walk(name: &str) -> Vec<String> {
    let case = Case::new(name).await;
    name_kubelets(&case.fake);
    let intended = copy(&case.fake);
    case.run_on(&Operator::default(), &intended, &case.inv, &case.command)
        .await
        .unwrap_or_else(|error| panic!("{name}: {}", error.report()));
    case.fake.world().may_go.clone_from(&intended.world().may_go);
    let stays = &serving(&case.fake) & &serving(&intended);

    let mut problems = Vec::new();
    for mistake in MISTAKES {
        let fake = copy(&case.fake);
        let Some(inv) = mistake.made_in(&case.inv, &fake) else { continue };
        let (before, stranger) = (snapshot(&fake), files_of_stranger(&fake));
        let result = case.run_on(&Operator::default(), &fake, &inv, &mistake.command(&case.command, &inv)).await;

        let report = result.as_ref().err().map(|error| error.report()).unwrap_or_default();
        if result.is_err() && !report.contains("internal error") && snapshot(&fake) == before {
            continue;
        }

        let mut harm: Vec<String> =
            (&stays - &serving(&fake)).iter().map(|what| format!("no longer: {what}")).collect();
        harm.extend(wiped_voters(&fake));
        harm.extend(fake.world().violations.iter().take(1).cloned());
        harm.extend((files_of_stranger(&fake) != stranger).then(|| "the other cluster was changed".into()));
        harm.extend(report.contains("internal error").then(|| "an internal error".into()));
        problems.extend(harm.first().map(|first| format!("{name}, {mistake:?}: {first} {report:.160}")));
    }
    problems
}

/// Two tests share the cases, so that two processors can.
async fn walk_half(first: usize) {
    let mut problems = Vec::new();
    // These two have no cluster yet, so the inventory contradicts nothing.
    for name in all_cases().filter(|name| !["installation", "csr"].contains(name)).skip(first).step_by(2) {
        problems.extend(walk(name).await);
    }
    assert!(problems.is_empty(), "{} mistakes do harm:\n{}", problems.len(), problems.join("\n"));
}

#[tokio::test(start_paused = true)]
async fn wrong_inventory_harms_nothing_in_the_even_cases() {
    walk_half(0).await;
}

#[tokio::test(start_paused = true)]
async fn wrong_inventory_harms_nothing_in_the_odd_cases() {
    walk_half(1).await;
}
