//! The files of a host, and the content that provision writes to them.

pub(crate) mod file;
pub(crate) mod placed;
pub(super) mod render;
pub mod stored;
pub mod template;
pub(super) mod unmanaged;
