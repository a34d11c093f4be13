//! Replaces a key that all API servers have.

mod checks;
pub(super) mod command;
pub(in crate::ops) mod encryption;
mod token_key;
