//! Which members of etcd are left, whether they may be replaced, and which of them has the newest data.

use crate::cluster::kubeadm::MemberState;
use crate::cluster::state::control_plane::vitals::{Vitals, Voters};
use crate::cluster::state::etcd::space::member_hosts;
use crate::cluster::state::etcd::survivor::Survivor;
use crate::core::error::{Error, Result};
use crate::core::node_paths::BACKUP_DIR;
use crate::host::{Answer, Probe};
use crate::inventory::Node;
use crate::ops::Site;

/// A control plane or a host of etcd that answers.
pub(in crate::ops::etcd) struct Remaining {
    pub(in crate::ops::etcd) node: Node,
    /// Whether the inventory has a member of etcd on it. Any other etcd is not that of the cluster.
    is_member: bool,
    vitals: Vitals,
    pub(in crate::ops::etcd) data: Survivor,
    /// The names of the files in its directory of scheduled backups.
    pub(super) backups: Vec<String>,
}

impl Remaining {
    pub(super) fn has_database(&self) -> bool {
        self.is_member && self.data.has_data
    }
}

/// All of them, in the order of the inventory.
pub(in crate::ops::etcd) struct Survivors(pub(in crate::ops::etcd) Vec<Remaining>);

impl Survivors {
    /// Errors: a host does not report what it has. It may have the newest data, or a quorum.
    pub(in crate::ops::etcd) async fn probe(site: &Site<'_>) -> Result<Self> {
        let members = member_hosts(site.inv);
        let read = async |node: Node| {
            let probes = [Vitals::probe(), Survivor::probe(), Probe::Dir(BACKUP_DIR.into())];
            let mut answers = site.hosts[&node.name].probe(&probes).await?.into_iter();
            let failed = |error| {
                Error::failed("failed to read the state of etcd; nothing was changed").on(&node.name).source(error)
            };
            let vitals = Vitals::read(&answers.next().unwrap_or(Answer::Absent)).map_err(failed)?;
            let data = Survivor::read(&answers.next().unwrap_or(Answer::Absent)).map_err(failed)?;
            let backups = if let Some(Answer::Dir(names)) = answers.next() { names } else { Vec::new() };
            let is_member = members.iter().any(|member| member.name == node.name);
            Ok(Remaining { is_member, node, vitals, data, backups })
        };

        let answers = |node: &Node| !site.inv.may_skip(&node.name) && site.hosts.contains_key(&node.name);
        futures::future::try_join_all(site.inv.machines().into_iter().filter(answers).map(read)).await.map(Self)
    }

    /// The members that have data.
    pub(super) fn with_data(&self) -> impl DoubleEndedIterator<Item = &Remaining> {
        self.0.iter().filter(|host| host.has_database() && !host.data.is_empty())
    }

    /// The member with the highest revision, and of equal ones the first.
    ///
    /// Errors (`Refused`): no member has data, or the revisions cannot be compared.
    pub(in crate::ops::etcd) fn newest(&self) -> Result<&Remaining> {
        let unread = self.with_data().find(|host| host.data.revision.is_none());
        if let Some(host) = unread.filter(|_| self.with_data().count() > 1) {
            return Err(Error::refused(
                "failed to read the revision of its etcd, which may be the newest; nothing was changed",
            )
            .on(&host.node.name)
            .hint("stop etcd on the host and run this command again, or choose a member with --from NAME"));
        }

        self.with_data().rev().max_by_key(|host| host.data.revision).ok_or_else(|| {
            Error::refused("no member of etcd that answers has data; nothing was changed")
                .hint("restore a backup with `provision etcd restore`")
        })
    }

    /// `source` has the list of members that counts, and `gone` are the members that the operator has confirmed as lost.
    ///
    /// Errors (`Refused`): etcd has a quorum or could have one, so two clusters would accept writes afterwards.
    pub(super) fn refuse_quorum(&self, site: &Site<'_>, source: &Remaining, gone: &[String]) -> Result<()> {
        let is_led = |host: &&Remaining| {
            host.vitals.api == Some(true) || host.is_member && host.vitals.member == MemberState::Led
        };
        if let Some(name) = self.0.iter().find(is_led).map(|host| &host.node.name).or(site.facts.api_host.as_ref()) {
            return Err(has_quorum(name));
        }

        let listed: Voters = member_hosts(site.inv).into_iter().map(|node| (node.address, node.name)).collect();
        // The list of a member that stopped long ago may be as wrong as the inventory.
        self.refuse_majority(&source.data.voters, &listed, gone)?;
        if source.vitals.voters.is_empty() { self.refuse_majority(&listed, &listed, gone) } else { Ok(()) }
    }

    /// Errors (`Refused`): one of these members has a leader.
    pub(super) fn refuse_leader_of(&self, members: &[Node]) -> Result<()> {
        let is_led = |host: &&Remaining| {
            host.vitals.member == MemberState::Led && members.iter().any(|member| member.name == host.node.name)
        };
        self.0.iter().find(is_led).map_or(Ok(()), |host| {
            let hint = "the lost members have returned: run `provision reset --host NAME` for each control plane that the \
                        recovery has cleared";
            Err(has_quorum(&host.node.name).hint(hint))
        })
    }

    /// Errors (`Refused`): most of these voters run, or do not answer. `listed` has their names in the inventory.
    fn refuse_majority(&self, voters: &Voters, listed: &Voters, gone: &[String]) -> Result<()> {
        let (mut running, mut absent) = (Vec::new(), Vec::new());
        for (address, own_name) in voters {
            let name = listed.get(address).unwrap_or(own_name);
            match self.0.iter().find(|host| host.node.address == *address) {
                Some(host) if host.vitals.member != MemberState::Stopped => running.push(name.as_str()),
                None if !gone.contains(name) && !gone.contains(own_name) => absent.push(name.as_str()),
                _ => {}
            }
        }

        let total = voters.len();
        if absent.len() * 2 > total {
            let all: Vec<&str> = gone.iter().map(String::as_str).chain(absent.iter().copied()).collect();
            let message = format!("{} of {total} members of etcd do not answer ({})", absent.len(), absent.join(", "));
            return Err(Error::refused(format!(
                "{message}, and could have a quorum among themselves; nothing was changed"
            ))
            .hint(format!("make sure that they are off and stay off, then pass --gone {}", all.join(","))));
        }
        if running.len() * 2 > total {
            let message = format!("etcd runs on {}, which are a majority and may elect a leader", running.join(", "));
            return Err(Error::refused(format!("{message}; nothing was changed"))
                .hint("check the network between them at TCP port 2380; stop etcd where it must not run any more"));
        }
        Ok(())
    }
}

fn has_quorum(name: &str) -> Error {
    Error::refused(format!("etcd has a quorum, which serves {name}; nothing was changed"))
        .hint("remove each lost control plane with `provision node remove NAME`; `provision apply` joins the others")
}
