//! Compares a running cluster with a benchmark: what is read, the judgement, and the reports. Pure.

mod arguments;
mod assess;
mod catalogue;
mod html;
mod junit;
mod oscal;
mod pods;
mod report;
#[cfg(test)]
mod tests;
mod value;

pub use assess::{assess, questions};
pub use catalogue::{Benchmark, Catalogue, Topic, catalogue};
pub use html::html;
pub use junit::junit;
pub use oscal::oscal;
pub use pods::answer_pod_checks;
pub use report::{Counts, Evidence, Finding, Report, Status, text};
