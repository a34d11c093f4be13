//! Cancellation of an operation by Ctrl-C or SIGTERM.

use tokio::signal::unix::{SignalKind, signal};
use tokio_util::sync::CancellationToken;

use crate::core::error::{Context as _, Result};

/// A request to stop an operation. After the first request the running steps and the present turn end, and nothing else
/// starts. The second request ends the running steps at once.
///
/// Clones share their state.
#[derive(Debug, Clone, Default)]
pub struct Cancel {
    stop: CancellationToken,
    halt: CancellationToken,
    now: CancellationToken,
}

impl Cancel {
    /// Creates a value without a request.
    #[must_use]
    pub fn new() -> Self {
        Self::default()
    }

    /// Requests a stop, as one Ctrl-C does.
    pub fn request(&self) {
        if self.stop.is_cancelled() {
            self.halt.cancel();
            self.now.cancel();
        }
        self.stop.cancel();
    }

    /// Requests a stop after which no step starts, not even in the present turn.
    pub fn halt(&self) {
        self.halt.cancel();
        self.stop.cancel();
    }

    /// The requests that concern the steps of a turn, which continue after the first Ctrl-C.
    pub(super) fn within_turn(&self) -> Self {
        Self { stop: self.halt.clone(), ..self.clone() }
    }

    /// What is cancelled with the first request.
    pub(super) fn token(&self) -> CancellationToken {
        self.stop.clone()
    }

    /// Whether a stop was requested.
    #[must_use]
    pub fn is_requested(&self) -> bool {
        self.stop.is_cancelled()
    }

    /// Waits until a stop is requested.
    pub async fn requested(&self) {
        self.stop.cancelled().await;
    }

    /// Waits until a stop is requested for the second time.
    pub async fn at_once(&self) {
        self.now.cancelled().await;
    }

    /// Requests a stop each time this process receives SIGINT or SIGTERM.
    pub fn on_signals(&self) -> Result<()> {
        let attempted = || "failed to listen for signals".to_owned();
        let mut interrupt = signal(SignalKind::interrupt()).context(attempted)?;
        let mut terminate = signal(SignalKind::terminate()).context(attempted)?;
        let cancel = self.clone();
        tokio::spawn(async move {
            loop {
                tokio::select! {
                    _ = interrupt.recv() => cancel.request(),
                    _ = terminate.recv() => cancel.request(),
                }
            }
        });
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn second_cancel_request_stops_immediately() {
        let cancel = Cancel::new();
        let clone = cancel.clone();
        assert!(!cancel.is_requested());
        clone.request();
        cancel.requested().await;
        assert!(!cancel.now.is_cancelled());
        clone.request();
        cancel.at_once().await;
    }
}
