//! The stop and the start of a whole cluster.

mod hosts;
mod start;
mod stop;

pub use start::{Start, Started};
pub use stop::Stop;
