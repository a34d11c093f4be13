//! The encryption of objects in etcd by the API servers, and the replacement of its key in a running cluster.

mod config;
mod mark;
mod moves;
mod state;

pub use config::{Encrypted, EncryptionConfig, missing_keys, written_key_missing};
pub use mark::Mark;
pub use moves::{Keys, Move, Record, Seen, moves};
pub use state::{Configs, HostAnswers, classify, encryption_probes, host_answers, with_host_path};
