//! The user at a terminal, or the program that runs provision.

use std::io::{BufRead as _, IsTerminal as _, Write as _};
use std::path::Path;
use std::sync::Arc;

use secrecy::SecretString;

use super::args::Global;
use crate::core::Sink;
use crate::core::error::{Context as _, Error, Result};
use crate::engine::Cancel;
use crate::inventory::Inventory;
use crate::ops::{Console, Env};
use crate::plan::{Plan, render};
use crate::report::streams::{Stream, print_verbatim};
use crate::report::{Detail, Format, reporter};

/// The environment variable with the password of the operator's key.
const PASSWORD: &str = "PROVISION_OPERATOR_PASSWORD";

/// The standard streams of this process.
pub(in crate::cli) struct Terminal {
    pub global: Global,
    /// Whether a plan is printed before it is executed.
    pub shows_plans: bool,
}

impl Terminal {
    pub(in crate::cli) fn env(self, inv: &Inventory) -> Env {
        let concurrency = self.global.hosts_at_once(inv);
        let Global { known_hosts, operator_key, without_approval, skip_unreachable, .. } = self.global.clone();
        let replace_signers = self.global.replace_signers.clone();
        let mut env = Env::over_ssh(known_hosts, Arc::new(self), concurrency);
        env.replace_signers = replace_signers;
        (env.operator_key, env.without_approval) = (operator_key, without_approval);
        env.skip_unreachable = skip_unreachable;
        env
    }
}

impl Global {
    /// The environment of an operation with these settings.
    pub(in crate::cli) fn env(&self, inv: &Inventory) -> Env {
        Terminal { global: self.clone(), shows_plans: true }.env(inv)
    }
}

/// The progress report.
pub(in crate::cli) fn sink(global: &Global) -> Arc<dyn Sink> {
    let detail = match (global.verbose, global.by_phase) {
        (true, _) => Detail::Steps,
        (false, true) => Detail::Phases,
        (false, false) => Detail::Changes,
    };
    reporter(global.format, detail, std::io::stderr().is_terminal())
}

/// Prints a question, and returns the next line of standard input.
pub(in crate::cli) fn ask(question: &str) -> Result<String> {
    print_verbatim(Stream::Error, question);
    let _ = std::io::stderr().flush();
    let mut line = String::new();
    std::io::stdin().lock().read_line(&mut line).context(|| "failed to read the answer".into())?;
    Ok(line.trim().to_owned())
}

impl Console for Terminal {
    fn message(&self, line: &str) {
        eprintln!("{line}");
    }

    /// Programs and logs get the same lines however long a command takes.
    fn waits_for(&self, what: &str) {
        if std::io::stderr().is_terminal() && !self.global.by_phase {
            eprintln!("waiting for {what}");
        }
    }

    fn plan(&self, plan: &Plan, is_result: bool) -> Result<()> {
        match self.global.format {
            Format::Json if is_result => {
                println!("{}", serde_json::to_string_pretty(plan).context(|| "failed to write the plan".into())?);
            }
            _ if !self.shows_plans => {}
            Format::Json if self.is_terminal() && std::io::stderr().is_terminal() => {
                print_verbatim(Stream::Error, &render(plan, self.global.verbose))
            }
            Format::Json => eprint!("{}", render(plan, self.global.verbose)),
            Format::Text => print!("{}", render(plan, self.global.verbose)),
        }
        Ok(())
    }

    fn progress(&self) -> Arc<dyn Sink> {
        sink(&self.global)
    }

    fn is_terminal(&self) -> bool {
        std::io::stdin().is_terminal()
    }

    fn answer(&self, question: &str) -> Result<String> {
        ask(question)
    }

    fn password(&self, key: &Path) -> Result<SecretString> {
        let prompt = |_| rpassword::prompt_password(format!("Password of {}: ", key.display()));
        std::env::var(PASSWORD).or_else(prompt).map(SecretString::from).map_err(|e| {
            Error::failed(format!("failed to read the password of {}", key.display()))
                .source(e)
                .hint(format!("set the environment variable {PASSWORD}"))
        })
    }

    fn stops(&self, cancel: &Cancel) -> Result<()> {
        cancel.on_signals()
    }
}
