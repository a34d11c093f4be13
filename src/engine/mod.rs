//! Runs the steps of a plan: order, retries, journal, lease and cancellation.

mod batch;
mod cancel;
mod host_runner;
mod journal;
mod lease;
mod lease_object;
mod pace;
mod retry;
pub mod run;
mod runner;
mod schedule;
mod signed_line;
mod step;
mod tally;

pub use cancel::Cancel;
pub use host_runner::{HostRunner, execute};
pub use journal::{
    Entry, Header, JOURNAL_FORMAT, Journal, Verified, list as list_journals, list_in as list_journals_in,
    newest as newest_journal, verify as verify_journal,
};
pub use lease::{Holder, Lease, ask as ask_lease};
pub use lease_object::LeaseObject;
pub use pace::{Hold, Pace};
pub use retry::{RetryPolicy, with_retries};
pub use run::{Options, run};
pub use runner::Runner;
pub use schedule::{End, Schedule, Skip};
pub use tally::Summary;
