//! Finds out whether the members of etcd have a quorum.

use std::collections::BTreeMap;

use crate::action::execute::Context;
use crate::cluster::kubeadm::{MemberState, Quorum, member_state, quorum, voters};
use crate::cluster::state::etcd_quorum_probe;
use crate::core::error::{Error, Result};
use crate::host::Answer;
use crate::inventory::{Inventory, Node};

/// Errors (`Refused`): provision did not build the etcd of the cluster.
pub(super) fn refuse_foreign(inv: &Inventory) -> Result<()> {
    if inv.etcd.is_ours() {
        return Ok(());
    }
    Err(Error::refused("provision did not build the etcd of this cluster; nothing was changed")
        .hint("contact the operator of that etcd"))
}

/// Whether the etcd on these hosts has a quorum.
///
/// Errors: a host does not answer.
pub async fn probe_quorum(ctx: &Context, members: &[Node]) -> Result<Quorum> {
    let asked = members.iter().map(|node| async {
        let (state, voters) = member(&ctx.probe(&node.name, etcd_quorum_probe()).await?);
        Ok::<_, Error>((node.name.clone(), state, voters))
    });
    let found = futures::future::try_join_all(asked).await?;
    // A member that was down may have an old list. With the shortest list a quorum is least
    // likely to be reported as lost.
    let voters = found.iter().filter_map(|(_, _, voters)| *voters).min();
    let states: BTreeMap<String, MemberState> = found.into_iter().map(|(name, state, _)| (name, state)).collect();
    Ok(quorum(&states, voters))
}

/// Whether the member of etcd on this host may be part of a quorum.
///
/// Errors: the host does not answer.
pub(crate) async fn may_vote(ctx: &Context, host: &str) -> Result<bool> {
    Ok(is_possible_voter(&ctx.probe(host, etcd_quorum_probe()).await?))
}

/// Only a member that is known to be stopped cannot be part of a quorum, whatever the number of other voters is.
fn is_possible_voter(answer: &Answer) -> bool {
    member(answer).0 != MemberState::Stopped
}

/// The state of the host's member, and the number of voters in its own list of members.
fn member(answer: &Answer) -> (MemberState, Option<usize>) {
    answer.output().map_or((MemberState::Unknown, None), |said| (member_state(said), voters(said)))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn running_etcd_member_without_a_status_is_a_possible_voter() {
        let said = |text: &str| Answer::Shell { code: 0, stdout: text.into(), stderr: String::new() };
        let three = r#"members=[{"id":1},{"id":2},{"id":3}]"#;
        assert!(is_possible_voter(&said(&format!("running=yes\n{three}\n"))));
        assert!(is_possible_voter(&Answer::Absent), "nothing is known of it");
        assert!(!is_possible_voter(&said("running=no\n")));
    }
}
