//! How long a host takes to answer.

use std::time::Duration;

use tokio::time::Instant;

/// Returns the answer to a request, and the time that it took.
pub async fn timed<T>(request: impl Future<Output = T>) -> (T, Duration) {
    let begun = Instant::now();
    (request.await, begun.elapsed())
}
