//! The rotation of the key that signs the tokens of service accounts: its state on the control planes, and the next
//! changes. Pure.
//!
//! All API servers first accept tokens of both keys, then the new key signs, then the tokens in use are replaced, and then
//! no API server accepts the old key any more. The control planes record their own progress.

use std::collections::BTreeMap;

use super::rotation::RotationPhase;
use super::state::files::file::text;
use crate::core::error::{Error, Result};
use crate::core::node_paths::{TOKEN_KEY_ROTATION, TOKEN_PUBLIC_KEYS};
use crate::host::{Answer, Probe};

/// The old public key.
pub const OLD_PUBLIC: &str = "old.pub";
/// The new private key.
pub const NEW_PRIVATE: &str = "new.key";
/// The new public key. It is written last, so the files of an interrupted run do not count.
pub const NEW_PUBLIC: &str = "new.pub";
/// The last phase that the control plane has completed.
pub const REACHED: &str = "reached";
/// Exists on the first control plane when the tokens were replaced.
pub const REPLACED: &str = "replaced";

/// The path of a file of the rotation.
#[must_use]
pub fn path(name: &str) -> String {
    format!("{TOKEN_KEY_ROTATION}/{name}")
}

/// The public keys of a rotation, in PEM.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct PublicKeys {
    /// The key that is replaced.
    pub old: String,
    /// The key that replaces it.
    pub new: String,
}

impl PublicKeys {
    /// The keys whose tokens an API server accepts after a phase.
    #[must_use]
    pub fn accepted(&self, phase: RotationPhase) -> String {
        match phase {
            RotationPhase::Trust | RotationPhase::Switch => format!("{}\n{}", self.old.trim_end(), self.new),
            RotationPhase::Drop => self.new.clone(),
        }
    }
}

/// The state of the rotation on one control plane. It has no private key.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct TokenKeyState {
    /// The directory of the rotation exists.
    pub begun: bool,
    /// The public keys that its API server reads at its next start, in PEM.
    pub accepted: String,
    /// The keys of the rotation, if the control plane has all their files.
    pub stored: Option<PublicKeys>,
    /// The last phase that it has completed, including the restarts.
    pub reached: Option<RotationPhase>,
    /// When it completed that phase, in seconds since the epoch.
    pub reached_s: u64,
    /// The tokens of the old key were replaced.
    pub replaced: bool,
}

impl TokenKeyState {
    /// The probes, in the order in which [`read`](Self::read) reads their answers.
    #[must_use]
    pub fn probes() -> Vec<Probe> {
        let mut all = vec![Probe::Dir(TOKEN_KEY_ROTATION.into()), Probe::Content(TOKEN_PUBLIC_KEYS.into())];
        all.extend([OLD_PUBLIC, NEW_PUBLIC, REACHED, REPLACED].map(|name| Probe::Content(path(name))));
        all
    }

    /// Reads the answers to [`probes`](Self::probes).
    #[must_use]
    pub fn read(answers: &[Answer]) -> Self {
        let [dir, accepted, old, new, reached, replaced] = answers else { return Self::default() };
        let stored = text(old).zip(text(new)).map(|(old, new)| PublicKeys { old, new });
        Self {
            begun: *dir != Answer::Absent,
            accepted: text(accepted).unwrap_or_default(),
            // Without the keys, the marks are the rest of an interrupted removal.
            reached: text(reached).as_deref().and_then(RotationPhase::read).filter(|_| stored.is_some()),
            reached_s: if let Answer::File(file) = reached { file.mtime_us / 1_000_000 } else { 0 },
            replaced: stored.is_some() && text(replaced).is_some(),
            stored,
        }
    }
}

/// One change of a rotation.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Change {
    /// Store the keys on this control plane. The first one creates the new key.
    Store(String),
    /// Write the keys of the phase on this control plane, and restart the programs that read them.
    Use(String, RotationPhase),
    /// Replace the tokens of the old key, through this control plane.
    Replace(String),
    /// Remove the state of the rotation from this control plane.
    Remove(String),
}

/// All changes that complete the phase `until`, in order. `planes` are the control planes.
///
/// Errors (`Refused`): the control planes are in a state that no interrupted rotation leaves.
pub fn changes(planes: &[String], seen: &BTreeMap<String, TokenKeyState>, until: RotationPhase) -> Result<Vec<Change>> {
    let unknown = TokenKeyState::default();
    let state = |host: &String| seen.get(host).unwrap_or(&unknown);
    let Some(first) = planes.first() else { return Err(Error::refused("the cluster has no control plane")) };
    let mut stored = planes.iter().filter_map(|host| Some((host, state(host).stored.as_ref()?)));
    let keys = stored.next();
    if let Some((one, keys)) = keys
        && let Some((other, _)) = stored.find(|(_, others)| *others != keys)
    {
        return Err(Error::refused(format!("{one} and {other} have different new keys: two rotations were started"))
            .hint(format!("remove {TOKEN_KEY_ROTATION} where {TOKEN_PUBLIC_KEYS} does not have that key yet")));
    }
    // The state of the first control plane is removed last. So when it has completed the rotation, a control plane
    // without state has completed it too.
    let has_ended = |host: &String| {
        let has_new_key = keys.is_some_and(|(_, keys)| keys.new == state(host).accepted);
        state(first).reached == Some(RotationPhase::Drop) && state(host).stored.is_none() && has_new_key
    };
    let left: Vec<&String> = planes.iter().filter(|host| !has_ended(host)).collect();
    let old = keys.map_or(&state(first).accepted, |(_, keys)| &keys.old);
    let mut all = Vec::new();
    for host in left.iter().filter(|host| state(host).stored.is_none()) {
        may_begin(host, &state(host).accepted, old)?;
        all.push(Change::Store((*host).clone()));
    }
    for phase in RotationPhase::ALL.into_iter().filter(|phase| *phase <= until) {
        if phase == RotationPhase::Drop && !state(first).replaced {
            all.push(Change::Replace(first.clone()));
        }
        let behind = left.iter().filter(|host| state(host).reached < Some(phase));
        all.extend(behind.map(|host| Change::Use((*host).clone(), phase)));
    }
    if until == RotationPhase::Drop {
        let has_state = planes.iter().rev().filter(|host| !has_ended(host) || state(host).begun);
        all.extend(has_state.cloned().map(Change::Remove));
    }
    Ok(all)
}

/// Checks that a control plane accepts only the key `old`.
fn may_begin(host: &str, accepted: &str, old: &str) -> Result<()> {
    let why = match accepted.matches("-----BEGIN ").count() {
        1 if accepted == old => return Ok(()),
        1 => format!("its {TOKEN_PUBLIC_KEYS} differs from that of the other control planes"),
        count => format!("{TOKEN_PUBLIC_KEYS} contains {count} keys, expected one"),
    };
    Err(Error::refused(why + "; nothing was changed")
        .on(host)
        .hint("a rotation starts with one key: copy sa.key and sa.pub from the control plane whose tokens are in use"))
}
