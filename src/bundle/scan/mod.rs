//! Scans a bundle for known vulnerabilities with grype, stores the report in it, and compares a report with `[trust.scan]`.

mod attach;
mod grype;
mod policy;
mod report;
mod run;

pub use attach::attach;
pub use policy::{Assessment, assess};
pub use report::{Report, is_of_scan};
pub use run::{Scanned, Scanning, scan};
