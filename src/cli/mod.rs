//! The command line. Files and folders mirror the commands, and each has arguments, one call and printing.

/// Like `println!` of the standard library, but escapes control characters, because the text may come from nodes and
/// registries.
macro_rules! println {
    ($($text:tt)*) => { $crate::report::streams::print($crate::report::streams::Stream::Output, format_args!("{}\n", format_args!($($text)*))) };
}
/// As [`println`], without a line feed.
macro_rules! print {
    ($($text:tt)*) => { $crate::report::streams::print($crate::report::streams::Stream::Output, format_args!($($text)*)) };
}
/// As [`println`], on standard error.
macro_rules! eprintln {
    ($($text:tt)*) => { $crate::report::streams::print($crate::report::streams::Stream::Error, format_args!("{}\n", format_args!($($text)*))) };
}
/// As [`print`], on standard error.
macro_rules! eprint {
    ($($text:tt)*) => { $crate::report::streams::print($crate::report::streams::Stream::Error, format_args!($($text)*)) };
}

mod adopt;
mod apply;
pub mod args;
mod audit;
mod bundle;
mod catalog;
mod certs;
mod chart;
mod cluster;
mod etcd;
mod examples;
mod help;
mod host_keys;
mod init;
mod inventory;
mod journal;
mod kubeconfig;
mod lab;
mod lock;
mod node;
mod plan;
mod preflight;
mod relay;
mod reset;
mod run;
mod serve;
mod shared;
mod status;
mod support_bundle;
mod usage;
mod validate;
mod verify;

pub use run::main;
pub use validate::validate;
