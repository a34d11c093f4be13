//! The next changes of a rotation.

use std::collections::{BTreeMap, BTreeSet};

use super::ca::ClusterCa;
use super::node_state::NodeState;
use super::phase::RotationPhase;
use crate::core::Digest;
use crate::core::error::{Error, Result};

/// The two CAs of a rotation.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Pair {
    /// The digest of the CA that is replaced.
    pub old: Digest,
    /// The digest of the CA that replaces it.
    pub new: Digest,
}

impl Pair {
    /// The CAs that are trusted after a phase. The CA that signs comes first, because kubeadm reads only the first
    /// certificate.
    #[must_use]
    pub fn bundle(&self, phase: RotationPhase) -> Vec<Digest> {
        match phase {
            RotationPhase::Trust => vec![self.old.clone(), self.new.clone()],
            RotationPhase::Switch => vec![self.new.clone(), self.old.clone()],
            RotationPhase::Drop => vec![self.new.clone()],
        }
    }
}

/// One change of a rotation.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Change {
    /// Store both CAs with their keys on this control plane. The first control plane creates the new CA.
    Stage(String),
    /// Make the changes of the phase on this node, and restart the programs that read the changed files.
    Node(String, RotationPhase),
    /// Make the changes of the phase that belong to the whole cluster, through this control plane.
    Cluster(String, RotationPhase),
    /// Remove the state of the rotation from this node.
    Clean(String),
}

/// The changes that can be made now, in order, to complete the phase `until`. Empty when that phase is complete.
/// `order` has all nodes that use the CA, and `planes` the control planes among them. The changes follow the order of
/// both, so control planes must come first.
///
/// Errors (`Refused`): the nodes are in a state that no interrupted rotation leaves.
pub fn changes(
    cluster_ca: ClusterCa,
    order: &[String],
    planes: &[String],
    seen: &BTreeMap<String, NodeState>,
    until: RotationPhase,
) -> Result<Vec<Change>> {
    let Some((first, of_first)) = planes.first().and_then(|p| Some((p, seen.get(p)?))) else {
        return Err(Error::refused("the cluster has no control plane whose CA can be rotated"));
    };
    let Some(pair) = pair(cluster_ca, planes, seen)? else {
        may_begin(cluster_ca, order, planes, seen)?;
        return Ok(planes.iter().cloned().map(Change::Stage).collect());
    };
    if of_first.cluster == Some(RotationPhase::Drop) {
        // The first control plane records that the rotation is complete, so its state is removed last.
        let begun = |h: &&String| seen.get(*h).is_some_and(|s| s.begun);
        return Ok(order.iter().rev().filter(begun).cloned().map(Change::Clean).collect());
    }
    let bare: Vec<Change> =
        planes.iter().filter(|h| seen.get(*h).is_none_or(|s| s.staged.is_none())).cloned().map(Change::Stage).collect();
    if !bare.is_empty() {
        return Ok(bare);
    }
    for phase in RotationPhase::ALL.into_iter().filter(|p| *p <= until) {
        let behind = |h: &&String| {
            seen.get(*h).is_none_or(|s| match s.reached {
                Some(reached) if reached > phase => false,
                // When the cluster has completed this phase, the node may already have files of the next one, which
                // must not be reverted. But the old CA may have issued a new certificate to its kubelet.
                Some(reached) if reached == phase && of_first.cluster >= Some(phase) => {
                    phase == RotationPhase::Switch && s.leaves.values().any(|l| l.by.as_ref() != Some(&pair.new))
                }
                Some(reached) if reached == phase => !lacks(cluster_ca, s, &pair, phase).is_empty(),
                _ => true,
            })
        };
        let left: Vec<Change> = order.iter().filter(behind).map(|h| Change::Node(h.clone(), phase)).collect();
        if !left.is_empty() {
            return Ok(left);
        }
        if of_first.cluster < Some(phase) {
            return Ok(vec![Change::Cluster(first.clone(), phase)]);
        }
    }
    Ok(Vec::new())
}

/// All changes that complete the phase `until`, in order, if every one succeeds. See [`changes`].
///
/// Errors (`Refused`): the nodes are in a state that no interrupted rotation leaves.
pub fn all_changes(
    cluster_ca: ClusterCa,
    order: &[String],
    planes: &[String],
    seen: &BTreeMap<String, NodeState>,
    until: RotationPhase,
) -> Result<Vec<Change>> {
    let (mut seen, mut all) = (seen.clone(), Vec::new());
    loop {
        let left = changes(cluster_ca, order, planes, &seen, until)?;
        if left.is_empty() {
            return Ok(all);
        }
        if all.ends_with(&left) {
            return Err(Error::failed("internal error: the changes of the rotation do not end"));
        }
        for one in &left {
            succeed(cluster_ca, planes, &mut seen, one)?;
        }
        // Without its state, the rotation looks as if it had not begun.
        let ended = matches!(left.first(), Some(Change::Clean(_)));
        all.extend(left);
        if ended {
            return Ok(all);
        }
    }
}

/// Makes a change in `seen`.
fn succeed(
    cluster_ca: ClusterCa,
    planes: &[String],
    seen: &mut BTreeMap<String, NodeState>,
    one: &Change,
) -> Result<()> {
    let known = pair(cluster_ca, planes, seen)?;
    match one {
        Change::Stage(host) => {
            if let Some(one) = seen.get_mut(host) {
                // The digest of a CA that does not exist yet is not known.
                let new = || (one.bundle.first().cloned().unwrap_or_else(|| Digest::of(b"")), Digest::of(b"new"));
                one.staged = Some(known.map_or_else(new, |pair| (pair.old, pair.new)));
                one.begun = true;
            }
        }
        Change::Node(host, phase) => {
            let (Some(one), Some(pair)) = (seen.get_mut(host), known) else { return Ok(()) };
            one.bundle = pair.bundle(*phase);
            one.trusts.values_mut().for_each(|cas| *cas = pair.bundle(*phase));
            if *phase > RotationPhase::Trust {
                one.leaves.values_mut().for_each(|leaf| leaf.by = Some(pair.new.clone()));
            }
            one.signer = one.signer.take().map(|_| signs_with(*phase).0);
            (one.begun, one.reached) = (true, Some(*phase));
        }
        Change::Cluster(host, phase) => {
            if let Some(one) = seen.get_mut(host) {
                one.cluster = Some(*phase);
            }
        }
        Change::Clean(host) => _ = seen.remove(host),
    }
    Ok(())
}

/// The CAs of the current rotation. `None` when there is none, or when no control plane has both CAs yet.
///
/// Errors (`Refused`): there are two rotations, or a node has the state of a rotation whose CAs do not exist any more.
pub fn pair(cluster_ca: ClusterCa, planes: &[String], seen: &BTreeMap<String, NodeState>) -> Result<Option<Pair>> {
    let staged: BTreeSet<&(Digest, Digest)> = planes.iter().filter_map(|p| seen.get(p)?.staged.as_ref()).collect();
    let mut staged = staged.into_iter();
    match (staged.next(), staged.next()) {
        (Some((old, new)), None) => Ok(Some(Pair { old: old.clone(), new: new.clone() })),
        (Some(_), Some(_)) => Err(Error::refused(format!(
            "the control planes have different CAs in {}: two rotations were started",
            cluster_ca.dir()
        ))
        .hint("if no ca.crt has a second certificate yet, remove this directory on all control planes but one")),
        (None, _) => match seen.iter().find(|(_, s)| s.reached.is_some()) {
            None => Ok(None),
            Some((host, _)) => Err(Error::refused(format!(
                "a rotation was started here, but no control plane has its CAs in {} any more",
                cluster_ca.dir()
            ))
            .on(host)
            .hint("restore this directory of a control plane from a backup")),
        },
    }
}

/// Checks that a rotation may start: one CA signed all certificates, and the control planes have its key.
fn may_begin(
    cluster_ca: ClusterCa,
    order: &[String],
    planes: &[String],
    seen: &BTreeMap<String, NodeState>,
) -> Result<()> {
    let mut wanted: Option<&Digest> = None;
    for host in order {
        let Some(one) = seen.get(host) else {
            return Err(Error::refused("its certificates were not read").on(host));
        };
        let [ca] = one.bundle.as_slice() else {
            return Err(Error::refused(format!(
                "{} contains {} certificates, expected one",
                cluster_ca.cert(),
                one.bundle.len()
            ))
            .on(host)
            .hint(
                "a rotation starts with one trusted CA: remove the others and restart the programs that read the file",
            ));
        };
        if wanted.is_some_and(|w| w != ca) {
            return Err(
                Error::refused(format!("its {} differs from that of the other nodes", cluster_ca.cert())).on(host)
            );
        }
        wanted = Some(ca);
        if let Some((path, _)) = one.leaves.iter().find(|(_, l)| l.by.as_ref() != Some(ca)) {
            return Err(Error::refused(format!("{} did not sign the certificate in {path}", cluster_ca.cert()))
                .on(host)
                .hint(
                    "`provision plan` lists such certificates; `provision certs renew` renews those of control planes",
                ));
        }
        if planes.contains(host) && !one.key {
            return Err(Error::refused(format!("{} is not on this control plane", cluster_ca.key()))
                .on(host)
                .hint("provision cannot rotate a CA without its key: rotate it where the key is kept"));
        }
        if let Some(file) =
            one.signer.as_deref().filter(|f| cluster_ca == ClusterCa::Kubernetes && *f != cluster_ca.cert())
        {
            return Err(Error::refused(format!(
                "the controller manager signs with {file}, not with {}",
                cluster_ca.cert()
            ))
            .on(host)
            .hint("remove cluster-signing-cert-file from controller_manager.extra_args first"));
        }
    }
    Ok(())
}

/// The files and restarts that a node still lacks for a phase, as text for people.
#[must_use]
pub fn lacks(cluster_ca: ClusterCa, seen: &NodeState, pair: &Pair, phase: RotationPhase) -> Vec<String> {
    let wanted = pair.bundle(phase);
    let mut all = Vec::new();
    if seen.bundle != wanted {
        all.push(cluster_ca.cert().to_owned());
    }
    let other = |(path, cas): (&String, &Vec<Digest>)| (*cas != wanted).then(|| path.clone());
    all.extend(seen.trusts.iter().filter_map(other));
    if phase > RotationPhase::Trust {
        all.extend(seen.leaves.iter().filter(|(_, l)| l.by.as_ref() != Some(&pair.new)).map(|(path, _)| path.clone()));
    }
    if cluster_ca == ClusterCa::Kubernetes && seen.signer.as_ref().is_some_and(|s| *s != signs_with(phase).0) {
        all.push("the signing CA of the controller manager".into());
    }
    if seen.reached < Some(phase) {
        all.push("a restart of the programs that read these files".into());
    }
    all
}

/// The certificate and the key with which the controller manager signs after a phase. It does not accept a file with
/// two certificates. Each phase uses other files, so that the certificate and its key always change together.
#[must_use]
pub(crate) fn signs_with(phase: RotationPhase) -> (String, String) {
    let cluster_ca = ClusterCa::Kubernetes;
    let beside = |name: &str| (format!("{}/{name}.crt", cluster_ca.dir()), format!("{}/{name}.key", cluster_ca.dir()));
    match phase {
        RotationPhase::Trust => beside("old"),
        RotationPhase::Switch => beside("new"),
        RotationPhase::Drop => (cluster_ca.cert().to_owned(), cluster_ca.key().to_owned()),
    }
}
