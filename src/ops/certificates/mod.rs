//! The operations of `provision certs`.

pub mod external;
mod health;
pub(super) mod keys;
pub mod renewal;
pub mod rotation;
pub(super) mod serving;

pub use external::csr::{Csr, Requested};
pub use external::install::Install;
pub use keys::command::RotateKey;
pub use renewal::command::Renew;
pub use rotation::command::RotateCa;
