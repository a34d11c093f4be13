//! The encryption of objects in etcd by the API servers, and the replacement of its key in a running cluster.

mod changes;
mod config;
mod mark;
mod readers;
mod state;

pub use changes::{Change, KeyState, Keys, Record, changes};
pub use config::{Encrypted, EncryptionConfig};
pub use mark::Mark;
pub use readers::{Lost, Reader, Readers, reading_only};
pub use state::{Configs, HostAnswers, classify, encryption_probes, host_answers, with_host_path};
