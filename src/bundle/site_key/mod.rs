//! Keys that stay in an HSM or in a service of the site. A command of the site signs with them.

mod command;
mod public;

pub(super) use command::sign_by_command;
pub use public::import_key;
