//! The report as one HTML page without external files, for an auditor.

use serde_json::json;

use super::report::{Report, Status};
use crate::core::error::Result;
use crate::core::page;

/// Returns the page. `at` is the time of the audit.
///
/// Errors: none that depend on the report, because the template is a constant.
pub fn html(report: &Report, at: &str) -> Result<String> {
    let findings: Vec<_> = report
        .findings
        .iter()
        .map(|f| {
            let class = match f.status {
                Status::Passed => "healthy",
                Status::Failed => "bad",
                Status::Waived | Status::Explained | Status::Manual => "attention",
                Status::NotApplicable => "dim",
            };
            json!({
                "id": f.id, "title": f.title, "status": f.status.word(), "class": class, "reason": f.reason,
                "evidence": f.evidence, "remedy": f.remedy, "failed": f.status == Status::Failed,
                "topic": report.topics.get(&f.topic).map(|t| t.title.as_str()),
            })
        })
        .collect();
    let context = json!({
        "cluster": report.cluster, "kubernetes": report.kubernetes, "benchmark": report.benchmark, "at": at,
        "words": report.words(), "findings": findings,
        "topics": report.topics.values().collect::<Vec<_>>(), "tool": env!("CARGO_PKG_VERSION"),
    });
    page(include_str!("../../templates/audit.html.tera"), context)
}
