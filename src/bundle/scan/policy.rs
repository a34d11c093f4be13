//! Compares the report of a bundle with `[trust.scan]`. Pure.

use chrono::NaiveDate;
use serde::Serialize;

use super::report::{Finding, Report, scanned};
use crate::bundle::store::manifest::BundleManifest;
use crate::inventory::{ScanPolicy, ScanWaiver};

/// The result of [`assess`], as lines for people.
#[derive(Debug, Default, PartialEq, Eq, Serialize)]
pub struct Assessment {
    /// Why the bundle is refused. It passes when there are none.
    pub problems: Vec<String>,
    /// The findings that would refuse it without their waivers.
    pub waived: Vec<String>,
}

/// A waiver counts up to its last day. An artifact that the report does not have with its digest is a problem.
#[must_use]
pub fn assess(report: &Report, manifest: &BundleManifest, policy: &ScanPolicy, today: NaiveDate) -> Assessment {
    let mut all = Assessment::default();
    let age = (today - report.database.built.date_naive()).num_days();
    if let Some(most) = policy.max_database_age_days.filter(|most| age > i64::from(*most)) {
        all.problems.push(format!("the database of the scan is {age} days old, and max_database_age_days is {most}"));
    }
    let today = today.to_string();
    for artifact in scanned(manifest) {
        let shown = format!("{} for {}", artifact.name, artifact.arch_name());
        let Some(target) = report.targets.iter().find(|target| target.digest == artifact.digest) else {
            all.problems.push(format!("{shown}: the report does not cover it"));
            continue;
        };
        let counts = |finding: &&Finding| {
            let is_severe = finding.severity.unwrap_or(policy.unrated) >= policy.refuse;
            is_severe && !(policy.only_fixed && finding.fixed_in.is_empty())
        };
        for finding in target.findings.iter().filter(counts) {
            let waivers = policy.waivers.iter().filter(|waiver| covers(waiver, &artifact.name, finding));
            match waivers.max_by_key(|waiver| &waiver.until) {
                Some(ScanWaiver { reason, owner, until, .. }) if *until >= today => {
                    all.waived.push(format!("{shown}: {finding}: {reason} ({owner}, until {until})"));
                }
                Some(ScanWaiver { owner, until, .. }) => {
                    all.problems.push(format!("{shown}: {finding}; the waiver of {owner} expired on {until}"));
                }
                None => all.problems.push(format!("{shown}: {finding}")),
            }
        }
    }
    all
}

fn covers(waiver: &ScanWaiver, artifact: &str, finding: &Finding) -> bool {
    // An advisory of several vulnerabilities is not waived by one of them.
    let alias = finding.related.first().filter(|_| finding.related.len() == 1);
    let is_named = |name: &String| {
        // A colon before a slash is that of a port.
        artifact
            .strip_prefix(name)
            .is_some_and(|rest| rest.is_empty() || rest.starts_with([':', '@']) && !rest.contains('/'))
    };
    alias.into_iter().chain([&finding.id]).any(|id| id.eq_ignore_ascii_case(&waiver.id))
        && waiver.artifact.as_ref().is_none_or(is_named)
}

#[cfg(test)]
#[expect(clippy::unwrap_used, reason = "a test")]
mod tests {
    use super::super::report::{Database, Target};
    use super::*;
    use crate::bundle::{ArtifactKind, sample};
    use crate::core::Digest;
    use crate::inventory::VulnerabilitySeverity as Severity;

    /// The problems on 2031-05-10 of a bundle whose image `r.example:5000/app:1` has this finding.
    fn problems(policy: &str, severity: Option<Severity>, related: &[&str]) -> Vec<String> {
        let mut manifest = sample::manifest();
        manifest.artifacts.retain(|artifact| artifact.kind == ArtifactKind::Image);
        manifest.artifacts.truncate(1);
        let image = &mut manifest.artifacts[0];
        image.name = "r.example:5000/app:1".into();
        let (package, version, related) = ("p".into(), "1".into(), related.iter().map(|&id| id.into()).collect());
        let findings = vec![Finding { id: "GHSA-1".into(), related, severity, package, version, fixed_in: Vec::new() }];
        let targets =
            vec![Target { name: String::new(), arch: None, digest: image.digest.clone(), packages: 1, findings }];
        let database = Database { digest: Digest::of(b""), built: "2031-05-01T23:00:00Z".parse().unwrap() };
        let report = Report { scan_format: 1, scanner: String::new(), database, targets };
        assess(&report, &manifest, &toml::from_str(policy).unwrap(), "2031-05-10".parse().unwrap()).problems
    }

    #[test]
    fn severity_fix_and_age_decide_at_their_limits() {
        for (policy, severity, refused) in [
            ("refuse = 'high'", Some(Severity::Medium), 0),
            ("refuse = 'high'", Some(Severity::High), 1),
            ("refuse = 'high'\nonly_fixed = true", Some(Severity::Critical), 0),
            ("refuse = 'high'", None, 1),
            ("refuse = 'critical'", None, 0),
            ("refuse = 'high'\nunrated = 'low'", None, 0),
            ("refuse = 'high'\nmax_database_age_days = 9", Some(Severity::Low), 0),
            ("refuse = 'high'\nmax_database_age_days = 8", Some(Severity::Low), 1),
        ] {
            assert_eq!(problems(policy, severity, &[]).len(), refused, "{policy} {severity:?}");
        }
    }

    #[test]
    fn waiver_covers_its_id_and_artifact_until_its_last_day() {
        for (id, artifact, until, related, refused) in [
            ("ghsa-1", "r.example:5000/app", "2031-05-10", &[][..], 0),
            ("GHSA-1", "r.example:5000/app:1", "2031-05-10", &[], 0),
            ("GHSA-1", "r.example:5000/app", "2031-05-09", &[], 1),
            ("GHSA-1", "r.example:5000/ap", "2031-05-10", &[], 1),
            ("GHSA-1", "r.example", "2031-05-10", &[], 1),
            ("CVE-1", "r.example:5000/app", "2031-05-10", &["CVE-1"], 0),
            ("CVE-1", "r.example:5000/app", "2031-05-10", &["CVE-1", "CVE-2"], 1),
        ] {
            let waiver = format!("id = '{id}', artifact = '{artifact}', until = '{until}', reason = 'r', owner = 'o'");
            let found = problems(&format!("refuse = 'low'\nwaivers = [{{ {waiver} }}]"), Some(Severity::Low), related);
            assert_eq!(found.len(), refused, "{waiver} {related:?}");
        }
    }
}
