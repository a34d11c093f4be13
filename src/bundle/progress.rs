//! Reports work on a bundle as a step.

use crate::core::error::Result;
use crate::core::{Outcome, Sink};

/// Reports the start and the end of work that belongs to no host to `sink`.
pub(crate) async fn reported<T>(
    sink: &dyn Sink,
    step: &str,
    title: String,
    work: impl Future<Output = Result<(T, Outcome)>>,
) -> Result<T> {
    crate::core::reported(sink, step, "-", title, work).await
}
