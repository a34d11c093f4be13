//! The report as assessment results of OSCAL 1.1.2, for tools of governance, risk and compliance.

use serde_json::{Value, json};

use super::report::{Finding, Report, Status};
use crate::core::Digest;

/// An id that depends only on `text`, in the form of a UUID of version 5.
fn uuid(text: &str) -> String {
    let digest = Digest::of(text.as_bytes());
    let hex = digest.hex();
    format!("{}-{}-5{}-a{}-{}", &hex[..8], &hex[8..12], &hex[13..16], &hex[17..20], &hex[20..32])
}

/// The id of an item as a token of OSCAL, which starts with a letter. The numbers of the STIG do.
fn target(id: &str) -> String {
    if id.starts_with(char::is_alphabetic) { id.to_owned() } else { format!("cis-{id}") }
}

/// Returns the document. `at` is the time of the audit, RFC 3339.
#[must_use]
pub fn oscal(report: &Report, at: &str) -> Value {
    let id = |what: &str| uuid(&format!("{}\0{at}\0{what}", report.cluster));
    let evaluated = || report.findings.iter().filter(|f| !matches!(f.status, Status::Manual | Status::NotApplicable));
    let observations: Vec<Value> = evaluated()
        .map(|f| {
            let seen: Vec<Value> =
                f.evidence.iter().map(|e| json!({ "description": format!("{}: {}", e.host, e.found) })).collect();
            json!({
                "uuid": id(&format!("observation {}", f.id)), "title": f.title,
                "description": format!("{} {}", report.benchmark, f.id),
                "methods": ["EXAMINE"], "collected": at, "relevant-evidence": seen,
            })
        })
        .collect();
    let finding = |f: &Finding| {
        let state = if f.status == Status::Passed { "satisfied" } else { "not-satisfied" };
        let mut status = json!({ "state": state });
        if let Some(reason) = &f.reason {
            status["remarks"] = json!(reason);
        }
        json!({
            "uuid": id(&format!("finding {}", f.id)), "title": f.title, "description": f.remedy,
            "target": { "type": "objective-id", "target-id": target(&f.id), "status": status },
            "related-observations": [{ "observation-uuid": id(&format!("observation {}", f.id)) }],
        })
    };
    json!({ "assessment-results": {
        "uuid": id("results"),
        "metadata": {
            "title": format!("{} of cluster {}", report.benchmark, report.cluster),
            "last-modified": at, "version": env!("CARGO_PKG_VERSION"), "oscal-version": "1.1.2",
        },
        "import-ap": { "href": "#", "remarks": "provision audit reads every item of its list" },
        "results": [{
            "uuid": id("result"), "title": report.benchmark,
            "description": format!("Kubernetes {}: {}", report.kubernetes, report.words()),
            "start": at, "end": at,
            "reviewed-controls": { "control-selections": [{ "include-all": {} }] },
            "observations": observations,
            "findings": evaluated().map(finding).collect::<Vec<_>>(),
        }],
    }})
}
