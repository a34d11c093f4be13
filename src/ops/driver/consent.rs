//! The confirmation of a plan by the user.

use super::env::Console;
use crate::core::error::{Error, Result};

/// How the user confirms a command.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Consent {
    /// The name to type, or to pass with `--confirm`. `None` for a plain yes.
    pub name: Option<String>,
    /// What the command does after a plain yes, like "restarts control planes".
    pub before: &'static str,
    /// Whether every plan of the command needs it, so that a run without a terminal ends before a host is contacted.
    pub always: bool,
}

/// The confirmation on the command line.
#[derive(Debug, Clone, Default)]
pub struct Given {
    /// `--yes`
    pub yes: bool,
    /// The value of `--confirm`.
    pub name: Option<String>,
}

impl Consent {
    pub(in crate::ops) fn yes(before: &'static str) -> Self {
        Self { name: None, before, always: false }
    }

    pub(in crate::ops) fn typed(name: impl Into<String>) -> Self {
        Self { name: Some(name.into()), before: "", always: false }
    }

    /// Gets the confirmation. With `question` as `None`, only checks that it can be given.
    ///
    /// Errors (`Refused`): another answer, or there is neither a terminal nor an option that replaces it.
    pub(in crate::ops) fn get(
        &self,
        command: &str,
        given: &Given,
        console: &dyn Console,
        question: Option<&str>,
    ) -> Result<()> {
        let answer = match (&self.name, &given.name, question) {
            (None, ..) if given.yes => return Ok(()),
            (Some(_), Some(name), _) => name.clone(),
            (None, ..) if !console.is_terminal() => {
                let before = self.before;
                return Err(Error::refused(format!(
                    "{command} needs a confirmation before it {before}, and has no terminal"
                ))
                .hint("read the steps with --dry-run, then run the command again with --yes"));
            }
            _ if !console.is_terminal() => String::new(),
            (.., None) => return Ok(()),
            (None, _, Some(question)) => console.answer(&format!("\n{question} Type yes: "))?,
            (Some(name), _, Some(question)) => console.answer(&format!("\n{question}\nType `{name}` to continue: "))?,
        };
        let refused = Error::refused("not confirmed; nothing was changed");
        match &self.name {
            name if answer == name.as_deref().unwrap_or("yes") => Ok(()),
            Some(name) => Err(refused.hint(format!("type `{name}` at the prompt, or pass --confirm {name}"))),
            None => Err(refused),
        }
    }
}
