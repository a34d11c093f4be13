//! Escapes text, with one function for each target into which text is written. The target reads exactly the same text,
//! and nothing else. Pure.
//!
//! A word that needs no escape is returned unchanged, so that files on nodes do not change. A character that a target
//! cannot represent (NUL in all of them, control characters in an environment file) is replaced by U+FFFD, or refused
//! where the function returns a `Result`. The validation of the inventory refuses such characters earlier.

mod comment;
mod config;
mod quoted;
mod shell;
mod systemd;
mod visible;

pub use comment::{comment, is_hidden};
pub use config::{haproxy_word, plain_line, plain_word};
pub use quoted::{prometheus_label, toml_string, yaml_quoted, yaml_scalar};
pub(crate) use shell::shell_line;
pub use shell::{shell_path, shell_quote};
pub use systemd::{environment_line, environment_word, environment_words, unit_setting, unit_shell_word, unit_word};
pub(crate) use systemd::{environment_quoted, environment_value};
pub(crate) use visible::visible;

/// Replaces a character that the target cannot represent.
const LOST: char = '\u{fffd}';
