//! SSH connections with russh. No other module uses russh.

mod account;
mod algorithms;
mod auth;
mod certificate;
mod connect;
mod deadline;
mod exec;
mod key_file;
mod known_hosts;
mod limit;
mod link;
mod login;
mod login_password;
mod password;
mod proxy;
mod session;
mod shell;
mod sudo;
mod transient;
mod trust;
mod upload;

pub use connect::unknown_keys::UnknownKey;
pub use connect::{SshConnector, SshOptions};
pub use session::SshHost;
