//! The lease of a host: only the operation that holds it may change the host. Each operation has a higher token than
//! the one before, and the host refuses changes with another token. So an operation that was suspended cannot
//! change anything after another one has started.

use super::node_scripts::Script;
use super::{Command, ExitState, Output};
use crate::core::error::{Error, Result};
use crate::core::escape::shell_line;
use crate::core::node_paths::{CLAIM_FILE, LEASE_DIR};

/// The exit status of a change that the host refused.
const LOST: u32 = 97;
const LOST_TEXT: &str = "provision: another operation has the lease of this host";
/// The maximum length of a description, in characters.
const MAX_DESCRIPTION: usize = 1000;

/// The right to change a host.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Fence {
    /// The directory of the lease on the host.
    pub dir: String,
    /// The token of the operation.
    pub token: u64,
}

impl Fence {
    /// The right of the operation with this token.
    #[must_use]
    pub fn new(token: u64) -> Self {
        Self { dir: LEASE_DIR.into(), token }
    }

    /// Returns a command line that runs `line` only while the lease has this token.
    ///
    /// The command holds a shared lock as long as it runs. Another operator receives the lease only when no command
    /// holds it any more.
    pub(super) fn guard(&self, line: &str) -> String {
        // Processes that the command leaves behind must not inherit the lock.
        let script = format!(
            "exec 9>>\"$1/busy\" && flock -s 9 || exit 1; read -r n <\"$1/lease\"; \
             if [ \"$n\" = \"$2\" ]; then shift 2; (exec \"$@\" 9>&-); exit; fi; echo '{LOST_TEXT}' >&2; exit {LOST}"
        );
        let words = ["sh", "-c", &script, "sh", &self.dir, &self.token.to_string()];
        format!("{} {line}", shell_line(&words))
    }

    /// Returns `output`, unless the host refused the change.
    pub(super) fn check(host: &str, output: Output) -> Result<Output> {
        if output.exit == ExitState::Code(LOST) && String::from_utf8_lossy(&output.stderr).contains(LOST_TEXT) {
            return Err(Self::lost(host));
        }
        Ok(output)
    }

    pub(crate) fn lost(host: &str) -> Error {
        Error::refused("another operation took over the lock of the cluster, so this one may not change the host")
            .on(host)
            .hint("`provision lock show` names the other operation; run this command again when it has ended")
    }
}

/// What to do with the lease of a host.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum LeaseRequest<'a> {
    /// Take the lease with this token, or with a higher one if the host knows it already.
    Take {
        /// Whether another operation may hold the lease, because the control planes have given it to this one.
        follows: bool,
        token: u64,
        id: &'a str,
        /// The ids of operations that this one may continue, separated by spaces.
        earlier: &'a str,
        seconds: u64,
        description: &'a str,
    },
    /// Extend the lease.
    Renew { token: u64, seconds: u64 },
    /// End the lease. The host keeps `journals`, the ids of journals of the operation, each with its last hash.
    Release { token: u64, journals: &'a str },
    /// End the lease of any operation.
    Break,
    /// Read the lease.
    Show,
}

impl LeaseRequest<'_> {
    /// The command for a host whose lease is in `dir`. It prints a [`LeaseReply`].
    #[must_use]
    pub fn command(self, dir: &str) -> Command {
        let text = |number: u64| number.to_string();
        let none = String::new;
        let [action, token, id, earlier, seconds, description] = match self {
            Self::Take { follows, token, id, earlier, seconds, description } => {
                let action = if follows { "follow" } else { "take" };
                [action.into(), text(token), id.into(), earlier.into(), text(seconds), description.into()]
            }
            Self::Renew { token, seconds } => ["renew".into(), text(token), none(), none(), text(seconds), none()],
            Self::Release { token, journals } => {
                ["release".into(), text(token), none(), none(), text(0), journals.into()]
            }
            Self::Break => ["break".into(), text(0), none(), none(), text(0), none()],
            Self::Show => ["show".into(), text(0), none(), none(), text(0), none()],
        };
        let arguments = [dir, CLAIM_FILE, &action, &token, &id, &earlier, &seconds, &description];
        Command::script(Script::Lease, &arguments)
    }
}

/// The state of a lease.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum LeaseState {
    /// The request was granted.
    Granted,
    /// Another operation holds the lease.
    Held,
    /// The lease has expired, but a command of its operation still runs on the host.
    Busy,
    /// Another operation has taken the lease since.
    Lost,
    /// No operation holds the lease.
    Free,
}

/// The reply of a host to a [`LeaseRequest`].
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct LeaseReply {
    pub state: LeaseState,
    /// The token of the lease.
    pub token: u64,
    /// Seconds until the lease expires.
    pub left_s: u64,
    /// The description of the operation that holds it or held it last. It comes from the host.
    pub description: String,
}

impl LeaseReply {
    /// Reads the reply in the output of [`LeaseRequest::command`].
    pub fn read(host: &str, command: &Command, output: Output) -> Result<Self> {
        // The error shows the reason and not the script.
        let shown = Command::new(["lease"]).timeout(command.timeout);
        let output = output.check(host, &shown, "use the lease of the host")?;
        let text = String::from_utf8_lossy(&output.stdout);
        let mut words = text.lines().next().unwrap_or_default().splitn(4, ' ');
        let mut next = || words.next().unwrap_or_default();
        let state = match next() {
            "granted" => LeaseState::Granted,
            "held" => LeaseState::Held,
            "busy" => LeaseState::Busy,
            "lost" => LeaseState::Lost,
            "free" => LeaseState::Free,
            _ => return Err(Error::failed("the host sent no valid reply about its lease").on(host)),
        };
        let (Ok(token), Ok(left_s)) = (next().parse(), next().parse()) else {
            return Err(Error::failed("the host sent no valid numbers about its lease").on(host));
        };
        Ok(Self { state, token, left_s, description: next().chars().take(MAX_DESCRIPTION).collect() })
    }
}

#[cfg(test)]
#[path = "lease_tests.rs"]
mod tests;
