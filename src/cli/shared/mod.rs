//! What several commands use.

mod args;
mod bundle;
mod console;
mod gitignore;
mod inputs;
mod output;
mod overwrite;
mod trust;

pub(super) use args::{
    BackupArg, ChangeArgs, ConfirmArg, Global, Inputs, InventoryArg, LimitArg, PasswordArg, Window, YesArg, one_line,
};
pub(super) use bundle::{BundleArg, bundle_path, path_in};
pub(super) use console::{Terminal, ask, sink};
pub(super) use gitignore::ignore_secrets;
pub(super) use inputs::{bundle_of, closed, content, load, open_bundle, open_to_publish, reached, refuse_lacking};
pub(super) use output::write_whole;
pub(super) use overwrite::Paths;
pub(super) use trust::{OTHER_INVENTORY, TrustArgs, default_inventory};
