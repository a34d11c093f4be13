//! The part of OpenSSH's client configuration (ssh_config(5)) that decides how a host is reached: HostName, User, Port,
//! IdentityFile, ProxyJump, Include, Host, and Match by all, host, originalhost, user and localuser. This module does
//! not read files itself: the caller provides them.

mod answer;
mod found;
mod pattern;
mod read;
mod text;

pub use answer::{Decided, Found, Query, find};
pub use found::SshFound;
pub use pattern::{glob, matches};
pub(super) use read::read;
pub use read::{Files, NoFiles};
pub use text::{Config, Place, parse};
