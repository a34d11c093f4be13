//! The interface between the engine and the code that changes hosts.

use async_trait::async_trait;

use crate::core::error::{Error, Result};
use crate::core::event::StepNote;
use crate::plan::Step;

/// Probes and changes hosts, one step at a time.
#[async_trait]
pub trait Runner: Send + Sync {
    /// Whether the host already has the state that the step creates. This never changes the host.
    async fn satisfied(&self, step: &Step) -> Result<bool>;

    /// Applies the change of the step once. An action that changes nothing (a wait, a test)
    /// returns when its condition holds.
    ///
    /// After an error of kind `Unreachable` it is unknown whether the change took effect.
    async fn apply(&self, step: &Step, notes: &(dyn Fn(StepNote) + Send + Sync)) -> Result<()>;

    /// Applies the changes of steps that write files to one host, in their order.
    ///
    /// Errors: as [`Self::apply`], with the number of steps that are known to be applied.
    async fn apply_together(&self, steps: &[&Step]) -> Result<(), (usize, Error)> {
        for (done, step) in steps.iter().enumerate() {
            self.apply(step, &|_| {}).await.map_err(|error| (done, error))?;
        }
        Ok(())
    }
}
