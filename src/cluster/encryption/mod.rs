//! The encryption of objects in etcd by the API servers, and the replacement of its key in a running cluster.

mod changes;
mod config;
mod mark;
mod state;

pub use changes::{Change, KeyState, Keys, Record, changes};
pub use config::{Encrypted, EncryptionConfig, missing_keys, written_key_missing};
pub use mark::Mark;
pub use state::{Configs, HostAnswers, classify, encryption_probes, host_answers, with_host_path};
