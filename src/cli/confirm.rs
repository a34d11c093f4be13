//! Confirmations before a command changes anything.

use std::io::{BufRead as _, IsTerminal as _, Write as _};

use crate::core::error::{Context as _, Error, Result};

/// What happens between a plan and its execution.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Consent {
    /// The command ends: the user wants to see the plan only.
    DryRun,
    /// The user confirms the plan.
    Confirmation,
    /// The plan is executed.
    Given,
}

impl Consent {
    /// The choice of the arguments `--dry-run` and `--yes`.
    pub(super) fn new(dry_run: bool, yes: bool) -> Self {
        match (dry_run, yes) {
            (true, _) => Self::DryRun,
            (_, true) => Self::Given,
            _ => Self::Confirmation,
        }
    }
}

/// Checks that [`yes`] can ask, before the hosts are contacted for a plan.
///
/// Errors (`Refused`): stdin is not a terminal.
pub(super) fn possible(command: &str, before: &str) -> Result<()> {
    if std::io::stdin().is_terminal() {
        return Ok(());
    }
    Err(Error::refused(format!("{command} needs a confirmation before it {before}, and has no terminal"))
        .hint("read the steps with --dry-run, then run the command again with --yes"))
}

/// Requests a `yes` at the terminal. `command`, `before` and `first` are for the error without a terminal: the command
/// that needs the confirmation, what it would do next, and what to read instead.
///
/// Errors (`Refused`): another answer, or stdin is not a terminal.
pub(super) fn yes(command: &str, before: &str, first: &str, question: &str) -> Result<()> {
    if !std::io::stdin().is_terminal() {
        return Err(Error::refused(format!("{command} needs a confirmation before it {before}, and has no terminal"))
            .hint(format!("read {first}, then run the command again with --yes")));
    }
    if answer(&format!("{question} Type yes: "))? == "yes" {
        Ok(())
    } else {
        Err(Error::refused("not confirmed; nothing was changed"))
    }
}

/// Prints `warning` and requires that the user types `expected`. `given` is the value of `--confirm` and replaces the
/// prompt.
///
/// Errors (`Refused`): the text differs, or there is neither a terminal nor a given text.
pub(super) fn typed(expected: &str, given: Option<&str>, warning: &str) -> Result<()> {
    let typed = match given {
        Some(text) => text.to_owned(),
        None if std::io::stdin().is_terminal() => answer(&format!("{warning}\nType `{expected}` to continue: "))?,
        None => String::new(),
    };
    if typed == expected {
        return Ok(());
    }
    Err(Error::refused("not confirmed; nothing was changed")
        .hint(format!("type `{expected}` at the prompt, or pass --confirm {expected}")))
}

fn answer(question: &str) -> Result<String> {
    eprint!("{question}");
    let _ = std::io::stderr().flush();
    let mut line = String::new();
    std::io::stdin().lock().read_line(&mut line).context(|| "failed to read the answer".into())?;
    Ok(line.trim().to_owned())
}
