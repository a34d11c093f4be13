//! Types and functions that every other module may use. They import nothing above themselves.

pub mod blob;
pub mod digest;
pub mod drift;
pub mod error;
pub mod escape;
pub mod event;
pub mod hash;
pub mod image;
pub mod kubernetes;
pub mod limits;
pub mod metrics;
pub mod nearest;
pub mod node_paths;
mod page;
pub mod pem;
mod phase;
mod private;
pub mod ranges;
pub mod refusal;
pub mod reported;
pub mod secret;
pub mod state;
pub mod text;
pub mod version;

pub use blob::{Blob, Piece, Stamp};
pub use digest::Digest;
pub use drift::{Drift, DriftKind};
pub use event::{Approval, Event, NullSink, Outcome, Sink, StepNote};
pub use hash::{hash_blob, hash_file};
pub use node_paths::{CLAIM_FILE, JOINED_FILE};
pub use page::page;
pub use phase::{Limit, PHASES, PhaseId, PhaseSpec, Scope, Turns, spec};
pub(crate) use private::write_private;
pub use refusal::Refusal;
pub(crate) use reported::reported;
pub use state::{STATE_VARIABLE, new_operation_id, state_dir};
