//! The changes that replace the key in a running cluster.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

use super::mark::Mark;
use crate::core::Digest;
use crate::core::error::{Error, Result};
use crate::core::node_paths::KEY_ROTATION;

/// The keys of an API server, in the order of a rotation. The first key encrypts, and all of them decrypt. Each change
/// ends on all control planes before the next one starts on any, so every API server can read what any other writes.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Keys {
    /// Only the old key.
    Old,
    /// The old key encrypts, and the new one is known.
    OldNew,
    /// The new key encrypts, and the old one is known.
    NewOld,
    /// Only the new key.
    New,
}

impl Keys {
    /// All, in the order of a rotation.
    pub const ALL: [Self; 4] = [Self::Old, Self::OldNew, Self::NewOld, Self::New];

    /// The name in ids of steps and in files on control planes.
    #[must_use]
    pub fn word(self) -> &'static str {
        match self {
            Self::Old => "old",
            Self::OldNew => "old-new",
            Self::NewOld => "new-old",
            Self::New => "new",
        }
    }
}

/// The record of the last settings on a control plane.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub enum Record {
    /// A change of settings has started and not ended.
    #[default]
    Unfinished,
    /// The settings of the inventory, apart from the keys.
    Current,
    /// Other settings than those of the inventory.
    Other,
}

/// The state of the rotation on one control plane.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct KeyState {
    /// The directory of the rotation exists.
    pub begun: bool,
    /// The digests of the configurations of the rotation, if the control plane has all of them.
    pub staged: Option<Vec<Digest>>,
    /// The keys of its API server. `None` when it reads a file that is not part of the rotation.
    pub runs: Option<Keys>,
    /// Its last settings.
    pub record: Record,
    /// What the whole cluster has completed.
    pub cluster: Option<Mark>,
}

/// One change of a rotation.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Change {
    /// Store the configurations of the rotation on this control plane. The first one creates the new key.
    Store(String),
    /// Give the API server of this control plane these keys.
    Use(String, Keys),
    /// Encrypt all objects with the new key, and prove it, through this control plane.
    Encrypt(String),
    /// Write the new configuration to the cluster's own configuration and to the inventory's directory.
    Save(String),
    /// Remove the old key from this control plane.
    Remove(String),
}

/// All changes that start or complete the rotation, in order, if every one succeeds. `planes` are the control planes.
///
/// Errors (`Refused`): a control plane has other settings or another key than the inventory or this rotation.
pub fn changes(planes: &[String], seen: &BTreeMap<String, KeyState>) -> Result<Vec<Change>> {
    let state = |host: &String| seen.get(host).cloned().unwrap_or_default();
    let Some(first) = planes.first() else {
        return Err(Error::refused("the cluster has no control plane"));
    };
    let mark = state(first).cluster;
    if mark == Some(Mark::Saved) {
        return Ok(remove(planes.iter().filter(|host| state(host).begun)));
    }
    let mut staged = planes.iter().filter_map(|host| Some((host, state(host).staged?)));
    if let Some((one, wanted)) = staged.next()
        && let Some((other, _)) = staged.find(|(_, digests)| *digests != wanted)
    {
        return Err(Error::refused(format!("{one} and {other} have different new keys: two rotations were started"))
            .hint(format!("remove {KEY_ROTATION} where the API server does not use that key yet")));
    }
    let begun = planes.iter().any(|host| state(host).staged.is_some());
    planes.iter().try_for_each(|host| known(host, &state(host), begun))?;
    // An API server with the old key in the first place may have written since the last encryption.
    let is_encrypted = mark.is_some() && planes.iter().all(|host| state(host).runs >= Some(Keys::NewOld));
    let mut all: Vec<Change> =
        planes.iter().filter(|host| state(host).staged.is_none()).cloned().map(Change::Store).collect();
    for keys in [Keys::OldNew, Keys::NewOld, Keys::New] {
        if keys == Keys::New && !is_encrypted {
            all.push(Change::Encrypt(first.clone()));
        }
        let behind = |host: &&String| {
            let state = state(host);
            state.runs < Some(keys) || state.runs == Some(keys) && state.record == Record::Unfinished
        };
        all.extend(planes.iter().filter(behind).map(|host| Change::Use(host.clone(), keys)));
    }
    all.push(Change::Save(first.clone()));
    all.extend(remove(planes.iter()));
    Ok(all)
}

/// The first control plane records what the cluster has completed, so its state is removed last.
fn remove<'a>(planes: impl DoubleEndedIterator<Item = &'a String>) -> Vec<Change> {
    planes.rev().cloned().map(Change::Remove).collect()
}

/// Checks that the settings and the keys of a control plane are known.
fn known(host: &str, seen: &KeyState, begun: bool) -> Result<()> {
    const APPLY: &str = "run `provision apply` (`provision plan` shows the difference), then run this command again";
    const RESTORE: &str =
        "restore the previous settings of the control planes in the inventory until the rotation has ended";
    const MANIFEST: &str = "restore the manifest of its API server that provision wrote, then run this command again";
    let refused = |why: &str, hint: &str| Err(Error::refused(why).on(host).hint(hint));
    match (seen.runs, seen.record) {
        (_, Record::Other) => {
            let hint = if begun { RESTORE } else { APPLY };
            refused("the settings of the control plane are not those of the inventory", hint)
        }
        (None, _) if begun => {
            refused("its API server reads an encryption configuration that is not part of this rotation", MANIFEST)
        }
        (None, _) => refused("its API server does not read the encryption configuration of the inventory", APPLY),
        // `apply` completes a change of settings that started before the rotation.
        (_, Record::Unfinished) if !begun => refused("a change of its settings has not ended", APPLY),
        _ => Ok(()),
    }
}

#[cfg(test)]
#[expect(clippy::unwrap_used, reason = "a test")]
mod tests {
    use super::*;

    fn planes() -> Vec<String> {
        ["cp1", "cp2"].map(str::to_owned).to_vec()
    }

    fn key_states(of: [(Option<Keys>, Record, bool); 2]) -> BTreeMap<String, KeyState> {
        let one = |(runs, record, begun): (Option<Keys>, Record, bool)| KeyState {
            begun,
            staged: begun.then(|| vec![Digest::of(b"new")]),
            runs,
            record,
            cluster: None,
        };
        planes().into_iter().zip(of.map(one)).collect()
    }

    #[test]
    fn each_key_rotation_step_ends_on_all_control_planes_before_the_next() {
        use Keys::{New, NewOld, Old, OldNew};
        let (one, two) = ("cp1".to_owned(), "cp2".to_owned());
        let all = changes(&planes(), &key_states([(Some(Old), Record::Current, false); 2])).unwrap();
        let on = |keys: Keys| [Change::Use(one.clone(), keys), Change::Use(two.clone(), keys)];
        let ends = [Change::Save(one.clone()), Change::Remove(two.clone()), Change::Remove(one.clone())];
        let mut wanted = vec![Change::Store(one.clone()), Change::Store(two.clone())];
        wanted.extend(on(OldNew));
        wanted.extend(on(NewOld));
        wanted.push(Change::Encrypt(one.clone()));
        wanted.extend(on(New));
        wanted.extend(ends.clone());
        assert_eq!(all, wanted);
        // A killed run is continued at the control plane whose change had not ended.
        let cut = key_states([(Some(NewOld), Record::Unfinished, true), (Some(OldNew), Record::Current, true)]);
        let all = changes(&planes(), &cut).unwrap();
        assert_eq!(all[..3], [&on(NewOld)[..], &[Change::Encrypt(one.clone())]].concat());
        // Without its record, everything that the old key may have encrypted is encrypted again before it is removed.
        let mut late = key_states([(Some(New), Record::Current, true), (Some(NewOld), Record::Current, true)]);
        assert_eq!(
            changes(&planes(), &late).unwrap()[..2],
            [Change::Encrypt(one.clone()), Change::Use(two.clone(), New)]
        );
        late.get_mut("cp1").unwrap().cluster = Some(Mark::Encrypted);
        assert_eq!(changes(&planes(), &late).unwrap()[0], Change::Use(two, New));
        late.get_mut("cp1").unwrap().cluster = Some(Mark::Saved);
        assert_eq!(changes(&planes(), &late).unwrap(), ends[1..]);
    }

    #[test]
    fn encryption_keys_that_no_interrupted_rotation_explains_are_refused() {
        let old = (Some(Keys::Old), Record::Current, false);
        for (one, why) in [
            ((None, Record::Current, false), "does not read the encryption configuration of the inventory"),
            ((Some(Keys::Old), Record::Other, false), "are not those of the inventory"),
            ((Some(Keys::Old), Record::Unfinished, false), "has not ended"),
            ((None, Record::Current, true), "not part of this rotation"),
        ] {
            let error = changes(&planes(), &key_states([old, one])).unwrap_err().report();
            assert!(error.contains(why) && error.contains("cp2") && error.contains("Hint:"), "{error}");
        }
        let mut two = key_states([(Some(Keys::Old), Record::Current, true); 2]);
        two.get_mut("cp2").unwrap().staged = Some(vec![Digest::of(b"other")]);
        assert!(changes(&planes(), &two).unwrap_err().to_string().contains("two rotations"));
    }
}
