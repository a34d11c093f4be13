//! Saved plans and their approvals: signatures of minisign next to the file of the plan.

use std::path::{Path, PathBuf};

use chrono::{DateTime, TimeDelta, Utc};
use serde_json::Value;

use crate::bundle::{Policy, SignatureStatus, SigningKey, check_signatures, valid_signers};
use crate::core::error::{Context as _, Error, Result};
use crate::core::{Digest, limits, write_private};
use crate::inventory::Trust;
use crate::plan::{PLAN_FORMAT, Plan};

const SUFFIX: &str = ".minisig";
/// The maximum number of signatures of a plan.
const MAX_FILES: usize = 100;

/// How long a plan without the end of a window is valid, unless it records the state of its hosts.
const VALID: TimeDelta = TimeDelta::days(7);
/// How long after its first window a change may continue, unless the plan has a date for that.
const CONTINUES: TimeDelta = TimeDelta::days(30);

/// Writes a plan for its approvers, and returns it as it is in the file.
pub(in crate::ops) fn save(mut plan: Plan, path: &Path, now: DateTime<Utc>) -> Result<Plan> {
    plan.subject.iter_mut().for_each(|subject| subject.saved = Some(now));

    let change = plan.change.get_or_insert_default();
    let begin = change.not_before.unwrap_or(now);
    if plan.inputs.hosts.is_empty() && change.last_start().is_none() {
        change.not_after = Some(change.valid_until.into_iter().fold(begin + VALID, DateTime::min));
    }
    change.valid_until.get_or_insert(change.not_after.max(change.window_end).unwrap_or(begin) + CONTINUES);

    let text = serde_json::to_string_pretty(&plan).context(|| "failed to write the plan".into())?;
    // The plan shows weak points of the cluster, so only the owner may read it.
    write_private(path, (text + "\n").as_bytes())?;
    Ok(plan)
}

/// A plan in a file.
#[derive(Debug)]
pub struct SavedPlan {
    /// The plan.
    pub plan: Plan,
    /// The digest of the file.
    pub digest: Digest,
    pub(super) path: PathBuf,
    bytes: Vec<u8>,
}

/// The approvals that a plan has, and those that it needs.
#[derive(Debug, serde::Serialize)]
pub struct Tally {
    pub required: usize,
    pub approved_by: Vec<String>,
    /// The approvers who have not signed it.
    pub others: Vec<String>,
}

impl Tally {
    #[must_use]
    pub fn is_enough(&self) -> bool {
        self.approved_by.len() >= self.required
    }
}

impl std::fmt::Display for Tally {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        let (count, required) = (self.approved_by.len(), self.required);
        match required {
            0 => write!(f, "the inventory requires no approval"),
            _ if self.is_enough() => write!(f, "{count} of {required} approvals"),
            _ => write!(f, "{count} of {required} approvals; not approved by {}", self.others.join(", ")),
        }
    }
}

/// The part of a saved plan that all formats have.
#[derive(serde::Deserialize)]
struct Header {
    format_version: u32,
}

/// In format 1, a join has `sponsors` in place of `join_hosts`.
fn of_format_1(mut plan: Value) -> serde_json::Result<Plan> {
    let steps = plan.get_mut("steps").and_then(Value::as_array_mut).into_iter().flatten();
    for action in steps.filter_map(|step| step.get_mut("action")?.as_object_mut()) {
        if let Some(hosts) = action.remove("sponsors") {
            action.insert("join_hosts".into(), hosts);
        }
    }
    serde_json::from_value(plan)
}

impl SavedPlan {
    /// Reads a saved plan of any released format.
    ///
    /// Errors (`Invalid`): the file cannot be read, is not a plan, or has an unknown format.
    pub fn read(path: &Path) -> Result<Self> {
        let bytes = limits::read_json(path, limits::PLAN)
            .map_err(|e| Error::invalid(format!("failed to read the plan {}", path.display())).source(e))?;
        let malformed = |e| Error::invalid(format!("failed to parse the plan {}", path.display())).source(e);
        // The steps of another format may not parse, so the version is read first.
        let Header { format_version } = serde_json::from_slice(&bytes).map_err(malformed)?;
        let plan = match format_version {
            PLAN_FORMAT => serde_json::from_slice(&bytes),
            1 => serde_json::from_slice(&bytes).and_then(of_format_1),
            _ => {
                return Err(Error::invalid(format!("the plan {} has format {format_version}", path.display()))
                    .hint("use the newer provision that saved it, or create it again: `provision plan --out FILE`"));
            }
        };
        Ok(Self { plan: plan.map_err(malformed)?, digest: Digest::of(&bytes), path: path.to_owned(), bytes })
    }

    /// The plan with the fields of its file, which in format 1 are not those of [`Plan`].
    pub fn as_saved(&self) -> Result<Value> {
        serde_json::from_slice(&self.bytes).context(|| format!("failed to parse the plan {}", self.path.display()))
    }

    /// Signs the plan. Returns the path of the signature.
    pub fn approve(&self, key: &SigningKey) -> Result<PathBuf> {
        let id = key.public().id();
        let comment = format!("approval of a provision plan {}", self.digest);
        let signature = key.sign_reader(self.bytes.as_slice(), &comment, &format!("approval by key {id}"))?;
        let path = self.path.with_file_name(format!("{}.{id}{SUFFIX}", self.name()));
        write_private(&path, &signature)?;
        Ok(path)
    }

    /// A line for each signature next to the plan. Without `trust`, no signature can be checked.
    pub fn approvals(&self, trust: Option<&Trust>, now: DateTime<Utc>) -> Result<Vec<String>> {
        let policy = policy(trust.unwrap_or(&Trust::default()))?;
        let seen = check_signatures(&self.bytes, &self.signatures()?, &policy, now.date_naive());
        let line = |s: &crate::bundle::CheckedSignature| {
            let key = s.key_id.as_deref().unwrap_or("?");
            match (&s.status, &s.signer) {
                (SignatureStatus::Valid { .. }, Some(name)) => format!("approved by {name} ({key})"),
                (SignatureStatus::UnknownKey, _) if trust.is_none() => {
                    format!("signature of key {key}: not checked; -i INVENTORY names the approvers")
                }
                (SignatureStatus::UnknownKey, _) => format!("signed by key {key}, which is not that of an approver"),
                (SignatureStatus::Expired { until }, _) => format!("{}: expired on {until}", s.file),
                _ => format!("{}: not a valid signature of this plan", s.file),
            }
        };
        Ok(seen.iter().map(line).collect())
    }

    /// The names of the approvers of `trust` who signed the plan.
    pub(super) fn approvers(&self, trust: &Trust, now: DateTime<Utc>) -> Result<Vec<String>> {
        let policy = policy(trust)?;
        let seen = check_signatures(&self.bytes, &self.signatures()?, &policy, now.date_naive());
        Ok(valid_signers(&seen))
    }

    /// Counts the approvals that `trust` accepts.
    pub fn tally(&self, trust: &Trust, now: DateTime<Utc>) -> Result<Tally> {
        let approved_by = self.approvers(trust, now)?;
        let others =
            trust.approvers.iter().map(|a| a.name.clone()).filter(|name| !approved_by.contains(name)).collect();
        Ok(Tally { required: usize::try_from(trust.approvals).unwrap_or(usize::MAX), approved_by, others })
    }

    fn name(&self) -> String {
        self.path.file_name().unwrap_or_default().to_string_lossy().into_owned()
    }

    /// The names and contents of the signature files next to the plan.
    fn signatures(&self) -> Result<Vec<(String, Vec<u8>)>> {
        let dir = self.path.parent().filter(|p| !p.as_os_str().is_empty()).unwrap_or(Path::new("."));
        let reading = || format!("failed to read the approvals of {}", self.path.display());
        let prefix = format!("{}.", self.name());
        let mut all = Vec::new();
        for file in std::fs::read_dir(dir).context(reading)? {
            let name = file.context(reading)?.file_name().to_string_lossy().into_owned();
            if !name.starts_with(&prefix) || !name.ends_with(SUFFIX) {
                continue;
            }
            if all.len() == MAX_FILES {
                return Err(Error::invalid(format!("{} has more than {MAX_FILES} signatures", self.path.display())));
            }
            let bytes = limits::read(dir.join(&name), limits::SIGNATURE).context(reading)?;
            all.push((name, bytes));
        }
        all.sort();
        Ok(all)
    }
}

fn policy(trust: &Trust) -> Result<Policy> {
    let key = |a: &crate::inventory::Signer| a.key.parse().map(|key| (a.name.clone(), key));
    let approvers = trust.approvers.iter().map(key).collect::<Result<Vec<_>>>()?;
    Ok(Policy::new(approvers, usize::try_from(trust.approvals).unwrap_or(usize::MAX), false))
}

#[cfg(test)]
#[expect(clippy::unwrap_used, reason = "a test")]
mod tests {
    use super::*;
    use crate::inventory::Signer;
    use crate::plan::Change;

    fn approver(dir: &Path, name: &str) -> (SigningKey, Signer) {
        let key = SigningKey::of_machine(&dir.join(format!("{name}.key"))).unwrap();
        let signer = Signer { name: name.into(), key: key.public().to_string() };
        (key, signer)
    }

    fn save(path: &Path, change: Option<Change>) -> SavedPlan {
        let plan = Plan { change, ..Plan::of("prod", Vec::new()) };
        std::fs::write(path, serde_json::to_vec_pretty(&plan).unwrap()).unwrap();
        SavedPlan::read(path).unwrap()
    }

    #[test]
    fn plan_of_another_format_is_refused_with_a_hint_although_its_steps_do_not_parse() {
        let file = tempfile::NamedTempFile::new().unwrap();
        std::fs::write(&file, r#"{"format_version": 3, "steps": [{"action": "unknown"}]}"#).unwrap();
        let report = SavedPlan::read(file.path()).err().unwrap().report();
        assert!(report.contains("has format 3") && report.contains("plan --out"), "{report}");
    }

    #[test]
    fn plan_needs_signatures_of_different_approvers_for_its_exact_content() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("plan.json");
        let saved = save(&path, Some(Change { ticket: Some("CHG-7".into()), ..Change::default() }));
        let ((ann, ann_key), (ben, ben_key)) = (approver(dir.path(), "ann"), approver(dir.path(), "ben"));
        let (eve, _) = approver(dir.path(), "eve");
        // The same key under two names is one approver.
        let again = Signer { name: "ann's other name".into(), key: ann_key.key.clone() };
        let trust = Trust { approvals: 2, approvers: vec![ann_key, again, ben_key], ..Trust::default() };
        let now = Utc::now();
        let approvers = || SavedPlan::read(&path).unwrap().approvers(&trust, now).unwrap();
        assert_eq!(approvers(), [""; 0]);
        saved.approve(&ann).unwrap();
        saved.approve(&ann).unwrap();
        saved.approve(&eve).unwrap();
        assert_eq!(approvers(), ["ann"]);
        saved.approve(&ben).unwrap();
        assert_eq!(approvers(), ["ann", "ben"]);
        let lines = saved.approvals(Some(&trust), now).unwrap().join("\n");
        assert!(lines.contains("approved by ann (") && lines.contains("not that of an approver"), "{lines}");
        let lines = saved.approvals(None, now).unwrap();
        assert!(lines.len() == 3 && lines.iter().all(|line| line.contains("not checked; -i")), "{lines:?}");
        // The change of one byte ends both approvals.
        let text = std::fs::read_to_string(&path).unwrap();
        std::fs::write(&path, text.replace("CHG-7", "CHG-8")).unwrap();
        assert_eq!(approvers(), [""; 0]);
    }
}
