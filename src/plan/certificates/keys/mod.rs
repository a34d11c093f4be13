//! The steps that replace a key that all API servers have. Pure.

pub(in crate::plan) mod encryption;
pub(in crate::plan) mod token_key;
