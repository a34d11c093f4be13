//! The part of OpenSSH's client configuration (ssh_config(5)) that decides how a host is reached: HostName, User, Port,
//! IdentityFile, CertificateFile, ProxyJump, ProxyCommand, HostKeyAlias, UserKnownHostsFile, Include, Host, and Match by
//! all, host, originalhost, user and localuser. This module does not read files itself: the caller provides them.

mod additions;
mod answer;
mod pattern;
mod read;
mod text;

pub use additions::SshFound;
pub use answer::{Decided, HostSettings, Query, find};
pub use pattern::{glob, matches, with_tokens};
pub use read::{Files, NoFiles};
pub(super) use read::{hop_of, read};
pub use text::{Config, Place, parse};
