//! The command line: the arguments in [`args`], and one file for each command.

/// Like `println!` of the standard library, but escapes control characters, because the text may come from nodes and
/// registries.
macro_rules! println {
    ($($text:tt)*) => { $crate::cli::print::print(false, format_args!("{}\n", format_args!($($text)*))) };
}
/// As [`println`], without a line feed.
macro_rules! print {
    ($($text:tt)*) => { $crate::cli::print::print(false, format_args!($($text)*)) };
}
/// As [`println`], on standard error.
macro_rules! eprintln {
    ($($text:tt)*) => { $crate::cli::print::print(true, format_args!("{}\n", format_args!($($text)*))) };
}
/// As [`print`], on standard error.
macro_rules! eprint {
    ($($text:tt)*) => { $crate::cli::print::print(true, format_args!($($text)*)) };
}

mod apply;
pub mod args;
pub mod args_access;
pub mod args_catalog;
pub mod args_chart;
mod args_common;
pub mod args_etcd;
pub mod args_lab;
pub mod args_node;
pub mod args_plan;
pub mod args_registry;
mod audit;
mod bundle;
mod bundle_delta;
mod bundle_diff;
mod bundle_inspect;
mod bundle_lock;
mod bundle_pack;
mod bundle_push;
mod bundle_sign;
mod bundle_trust;
mod bundle_verify;
mod catalog;
mod certs;
mod certs_csr;
mod certs_install;
mod certs_keys;
mod certs_renew;
mod certs_rotate;
mod certs_rotate_keys;
mod chart;
mod confirm;
mod etcd_backup;
mod etcd_drill;
mod etcd_restore;
mod etcd_signers;
mod etcd_snapshot;
mod help;
mod init;
mod journal;
mod kubeconfig;
mod lab;
mod lock;
mod node;
mod node_remove;
mod node_replace;
mod operation;
mod operator;
mod plan;
mod plan_file;
mod plan_saved;
mod preflight;
mod print;
mod progress;
mod reset;
mod run;
mod serve;
mod status;
mod survey;
mod validate;

pub use init::init;
pub use run::run;
pub use validate::validate;
