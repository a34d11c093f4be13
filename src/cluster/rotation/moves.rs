//! The next changes of a rotation.

use std::collections::{BTreeMap, BTreeSet};

use super::family::Family;
use super::phase::Phase;
use super::seen::Seen;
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
    pub fn bundle(&self, phase: Phase) -> Vec<Digest> {
        match phase {
            Phase::Trust => vec![self.old.clone(), self.new.clone()],
            Phase::Switch => vec![self.new.clone(), self.old.clone()],
            Phase::Drop => vec![self.new.clone()],
        }
    }
}

/// One change of a rotation.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Move {
    /// Store both CAs with their keys on this control plane. The first control plane creates the new CA.
    Stage(String),
    /// Make the changes of the phase on this node, and restart the programs that read the changed files.
    Node(String, Phase),
    /// Make the changes of the phase that belong to the whole cluster, through this control plane.
    Cluster(String, Phase),
    /// Remove the state of the rotation from this node.
    Clean(String),
}

/// The changes that can be made now, in order, to complete the phase `until`. Empty when that phase is complete.
/// `order` has all nodes that use the CA, and `planes` the control planes among them. The changes follow the order of
/// both, so control planes must come first.
///
/// Errors (`Refused`): the nodes are in a state that no interrupted rotation leaves.
pub fn moves(
    family: Family,
    order: &[String],
    planes: &[String],
    seen: &BTreeMap<String, Seen>,
    until: Phase,
) -> Result<Vec<Move>> {
    let Some((first, of_first)) = planes.first().and_then(|p| Some((p, seen.get(p)?))) else {
        return Err(Error::refused("the cluster has no control plane whose CA can be rotated"));
    };
    let Some(pair) = pair(family, planes, seen)? else {
        may_begin(family, order, planes, seen)?;
        return Ok(planes.iter().cloned().map(Move::Stage).collect());
    };
    if of_first.cluster == Some(Phase::Drop) {
        // The first control plane records that the rotation is complete, so its state is removed last.
        let begun = |h: &&String| seen.get(*h).is_some_and(|s| s.begun);
        return Ok(order.iter().rev().filter(begun).cloned().map(Move::Clean).collect());
    }
    let bare: Vec<Move> =
        planes.iter().filter(|h| seen.get(*h).is_none_or(|s| s.staged.is_none())).cloned().map(Move::Stage).collect();
    if !bare.is_empty() {
        return Ok(bare);
    }
    for phase in Phase::ALL.into_iter().filter(|p| *p <= until) {
        let behind = |h: &&String| {
            seen.get(*h).is_none_or(|s| match s.reached {
                Some(reached) if reached > phase => false,
                // When the cluster has completed this phase, the node may already have files of the next one, which
                // must not be reverted. But the old CA may have issued a new certificate to its kubelet.
                Some(reached) if reached == phase && of_first.cluster >= Some(phase) => {
                    phase == Phase::Switch && s.leaves.values().any(|l| l.by.as_ref() != Some(&pair.new))
                }
                Some(reached) if reached == phase => !lacks(family, s, &pair, phase).is_empty(),
                _ => true,
            })
        };
        let left: Vec<Move> = order.iter().filter(behind).map(|h| Move::Node(h.clone(), phase)).collect();
        if !left.is_empty() {
            return Ok(left);
        }
        if of_first.cluster < Some(phase) {
            return Ok(vec![Move::Cluster(first.clone(), phase)]);
        }
    }
    Ok(Vec::new())
}

/// All changes that complete the phase `until`, in order, if every one succeeds. See [`moves`].
///
/// Errors (`Refused`): the nodes are in a state that no interrupted rotation leaves.
pub fn all_moves(
    family: Family,
    order: &[String],
    planes: &[String],
    seen: &BTreeMap<String, Seen>,
    until: Phase,
) -> Result<Vec<Move>> {
    let (mut seen, mut all) = (seen.clone(), Vec::new());
    loop {
        let left = moves(family, order, planes, &seen, until)?;
        if left.is_empty() {
            return Ok(all);
        }
        if all.ends_with(&left) {
            return Err(Error::failed("internal error: the changes of the rotation do not end"));
        }
        for one in &left {
            succeed(family, planes, &mut seen, one)?;
        }
        // Without its state, the rotation looks as if it had not begun.
        let ended = matches!(left.first(), Some(Move::Clean(_)));
        all.extend(left);
        if ended {
            return Ok(all);
        }
    }
}

/// Makes a change in `seen`.
fn succeed(family: Family, planes: &[String], seen: &mut BTreeMap<String, Seen>, one: &Move) -> Result<()> {
    let known = pair(family, planes, seen)?;
    match one {
        Move::Stage(host) => {
            if let Some(one) = seen.get_mut(host) {
                // The digest of a CA that does not exist yet is not known.
                let new = || (one.bundle.first().cloned().unwrap_or_else(|| Digest::of(b"")), Digest::of(b"new"));
                one.staged = Some(known.map_or_else(new, |pair| (pair.old, pair.new)));
                one.begun = true;
            }
        }
        Move::Node(host, phase) => {
            let (Some(one), Some(pair)) = (seen.get_mut(host), known) else { return Ok(()) };
            one.bundle = pair.bundle(*phase);
            one.trusts.values_mut().for_each(|cas| *cas = pair.bundle(*phase));
            if *phase > Phase::Trust {
                one.leaves.values_mut().for_each(|leaf| leaf.by = Some(pair.new.clone()));
            }
            one.signer = one.signer.take().map(|_| signs_with(*phase).0);
            (one.begun, one.reached) = (true, Some(*phase));
        }
        Move::Cluster(host, phase) => {
            if let Some(one) = seen.get_mut(host) {
                one.cluster = Some(*phase);
            }
        }
        Move::Clean(host) => _ = seen.remove(host),
    }
    Ok(())
}

/// The CAs of the current rotation. `None` when there is none, or when no control plane has both CAs yet.
///
/// Errors (`Refused`): there are two rotations, or a node has the state of a rotation whose CAs do not exist any more.
pub fn pair(family: Family, planes: &[String], seen: &BTreeMap<String, Seen>) -> Result<Option<Pair>> {
    let staged: BTreeSet<&(Digest, Digest)> = planes.iter().filter_map(|p| seen.get(p)?.staged.as_ref()).collect();
    let mut staged = staged.into_iter();
    match (staged.next(), staged.next()) {
        (Some((old, new)), None) => Ok(Some(Pair { old: old.clone(), new: new.clone() })),
        (Some(_), Some(_)) => Err(Error::refused(format!(
            "the control planes have different CAs in {}: two rotations were started",
            family.dir()
        ))
        .hint("if no ca.crt has a second certificate yet, remove this directory on all control planes but one")),
        (None, _) => match seen.iter().find(|(_, s)| s.reached.is_some()) {
            None => Ok(None),
            Some((host, _)) => Err(Error::refused(format!(
                "a rotation was started here, but no control plane has its CAs in {} any more",
                family.dir()
            ))
            .on(host)
            .hint("restore this directory of a control plane from a backup")),
        },
    }
}

/// Checks that a rotation may start: one CA signed all certificates, and the control planes have its key.
fn may_begin(family: Family, order: &[String], planes: &[String], seen: &BTreeMap<String, Seen>) -> Result<()> {
    let mut wanted: Option<&Digest> = None;
    for host in order {
        let Some(one) = seen.get(host) else {
            return Err(Error::refused("its certificates were not read").on(host));
        };
        let [ca] = one.bundle.as_slice() else {
            return Err(Error::refused(format!(
                "{} contains {} certificates, expected one",
                family.cert(),
                one.bundle.len()
            ))
            .on(host)
            .hint(
                "a rotation starts with one trusted CA: remove the others and restart the programs that read the file",
            ));
        };
        if wanted.is_some_and(|w| w != ca) {
            return Err(Error::refused(format!("its {} differs from that of the other nodes", family.cert())).on(host));
        }
        wanted = Some(ca);
        if let Some((path, _)) = one.leaves.iter().find(|(_, l)| l.by.as_ref() != Some(ca)) {
            return Err(Error::refused(format!("{} did not sign the certificate in {path}", family.cert()))
                .on(host)
                .hint(
                    "`provision plan` lists such certificates; `provision certs renew` renews those of control planes",
                ));
        }
        if planes.contains(host) && !one.key {
            return Err(Error::refused(format!("{} is not on this control plane", family.key()))
                .on(host)
                .hint("provision cannot rotate a CA without its key: rotate it where the key is kept"));
        }
        if let Some(file) = one.signer.as_deref().filter(|f| family == Family::Kubernetes && *f != family.cert()) {
            return Err(Error::refused(format!(
                "the controller manager signs with {file}, not with {}",
                family.cert()
            ))
            .on(host)
            .hint("remove cluster-signing-cert-file from controller_manager.extra_args first"));
        }
    }
    Ok(())
}

/// The files and restarts that a node still lacks for a phase, as text for people.
#[must_use]
pub fn lacks(family: Family, seen: &Seen, pair: &Pair, phase: Phase) -> Vec<String> {
    let wanted = pair.bundle(phase);
    let mut all = Vec::new();
    if seen.bundle != wanted {
        all.push(family.cert().to_owned());
    }
    let other = |(path, cas): (&String, &Vec<Digest>)| (*cas != wanted).then(|| path.clone());
    all.extend(seen.trusts.iter().filter_map(other));
    if phase > Phase::Trust {
        all.extend(seen.leaves.iter().filter(|(_, l)| l.by.as_ref() != Some(&pair.new)).map(|(path, _)| path.clone()));
    }
    if family == Family::Kubernetes && seen.signer.as_ref().is_some_and(|s| *s != signs_with(phase).0) {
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
pub(crate) fn signs_with(phase: Phase) -> (String, String) {
    let family = Family::Kubernetes;
    let beside = |name: &str| (format!("{}/{name}.crt", family.dir()), format!("{}/{name}.key", family.dir()));
    match phase {
        Phase::Trust => beside("old"),
        Phase::Switch => beside("new"),
        Phase::Drop => (family.cert().to_owned(), family.key().to_owned()),
    }
}
