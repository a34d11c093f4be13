//! The limits of everything that provision reads, and the readers that enforce them.

mod nesting;
mod read;
mod sum;
mod table;
pub mod yaml;
mod yaml_tokens;

pub use nesting::{check_json, check_toml};
pub use read::{read, read_from, read_json};
pub use sum::Sum;
pub use table::*;
