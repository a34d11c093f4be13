//! The operations of `provision certs`.

mod csr;
mod install;
mod renew;
mod rotate_ca;
mod rotate_key;

pub use csr::{Csr, Requested};
pub use install::Install;
pub use renew::Renew;
pub use rotate_ca::RotateCa;
pub use rotate_key::RotateKey;
