//! The only way to the output of a query. A script that failed has no output, and a missing field has no value.

use std::collections::BTreeMap;
use std::str::FromStr;

use super::probe::Answer;
use crate::core::error::{Error, FailedCommand, Result};

/// The exit status of GNU's `timeout`, and that of BusyBox.
const TIMED_OUT: [u32; 2] = [124, 143];

impl Answer {
    /// The answer of a script that succeeded.
    pub fn printed(stdout: impl Into<String>) -> Self {
        Self::Shell { code: 0, stdout: stdout.into(), stderr: String::new() }
    }

    /// The answer of a script that failed.
    pub fn exited(code: u32, stderr: impl Into<String>) -> Self {
        Self::Shell { code, stdout: String::new(), stderr: stderr.into() }
    }

    /// The answer of a script that was ended at its time limit, after it had printed this.
    #[must_use]
    pub fn timed_out(stdout: String) -> Self {
        Self::Shell { code: TIMED_OUT[0], stdout, stderr: String::new() }
    }

    /// The standard output of the script.
    ///
    /// Errors: the script failed or timed out. What it printed until then is incomplete.
    pub fn output(&self) -> Result<&str> {
        let Self::Shell { code, stdout, stderr } = self else { return Err(Error::failed("the host gave no answer")) };
        if *code == 0 {
            return Ok(stdout);
        }
        let ended = if TIMED_OUT.contains(code) { FailedCommand::TIMED_OUT.into() } else { format!("exit {code}") };
        Err(Error::failed("the probe failed").command(FailedCommand::new("read-only probe", ended, stderr)))
    }

    /// The `key=value` lines of [`output`](Self::output).
    pub fn fields(&self) -> Result<Fields<'_>> {
        Ok(Fields(self.output()?.lines().filter_map(|line| line.split_once('=')).collect()))
    }

    /// Whether the script ended with this exit status.
    #[must_use]
    pub fn exited_with(&self, status: u32) -> bool {
        matches!(self, Self::Shell { code, .. } if *code == status)
    }

    /// Standard output and standard error, also of a script that failed. For messages: they prove nothing.
    #[must_use]
    pub fn transcript(&self) -> (&str, &str) {
        if let Self::Shell { stdout, stderr, .. } = self { (stdout, stderr) } else { ("", "") }
    }
}

/// The `key=value` lines of a script that succeeded. Errors name the key and never the value, which a node chooses.
pub struct Fields<'a>(BTreeMap<&'a str, &'a str>);

impl<'a> Fields<'a> {
    /// A field that the script always prints. It may be empty.
    pub fn text(&self, key: &str) -> Result<&'a str> {
        self.0.get(key).map(|value| value.trim()).ok_or_else(|| Error::failed(format!("the answer lacks `{key}`")))
    }

    /// A field that the script always prints, as a number or another type.
    pub fn parsed<T: FromStr>(&self, key: &str) -> Result<T> {
        self.text(key)?.parse().map_err(|_| invalid(key))
    }

    /// A field that the script always prints, as `yes` or `no`.
    pub fn flag(&self, key: &str) -> Result<bool> {
        match self.text(key)? {
            "yes" => Ok(true),
            "no" => Ok(false),
            _ => Err(invalid(key)),
        }
    }

    /// A field that the script always prints, as a list with commas.
    pub fn list(&self, key: &str) -> Result<Vec<String>> {
        Ok(self.text(key)?.split(',').map(str::trim).filter(|word| !word.is_empty()).map(str::to_owned).collect())
    }

    /// A field that the script prints only in some states of the host. `None` also when it is empty.
    #[must_use]
    pub fn optional(&self, key: &str) -> Option<String> {
        self.0.get(key).map(|value| value.trim().to_owned()).filter(|value| !value.is_empty())
    }

    /// Whether the script printed `key=value`, which it does only in one state of the host.
    #[must_use]
    pub fn has(&self, key: &str, value: &str) -> bool {
        self.0.get(key) == Some(&value)
    }

    /// The fields whose keys begin with `prefix`, without it.
    #[must_use]
    pub fn prefixed(&self, prefix: &str) -> BTreeMap<String, String> {
        self.0.iter().filter_map(|(k, v)| Some((k.strip_prefix(prefix)?.to_owned(), (*v).to_owned()))).collect()
    }
}

fn invalid(key: &str) -> Error {
    Error::failed(format!("the answer has an invalid `{key}`"))
}
