//! Recognizes why PAM refuses an account whose key or password is correct. Pure.

use crate::core::error::Error;

/// Why an account cannot be used.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Blocked {
    PasswordExpired,
    AccountExpired,
    Locked,
    /// pam_nologin admits only root.
    LoginsDisabled,
}

/// Messages of Linux-PAM, sshd, sudo and systemd. They are long, because a site's banner may have the same words.
const MESSAGES: [(&str, Blocked); 11] = [
    ("Your account has expired; please contact", Blocked::AccountExpired),
    ("Account expired or PAM config lacks", Blocked::AccountExpired),
    ("WARNING: Your password has expired.", Blocked::PasswordExpired),
    ("You are required to change your password immediately", Blocked::PasswordExpired),
    ("Password change required but no TTY available", Blocked::PasswordExpired),
    ("Account or password is expired, reset your password", Blocked::PasswordExpired),
    ("Password expired, contact your system administrator", Blocked::PasswordExpired),
    ("The account is locked due to", Blocked::Locked),
    ("account validation failure, is your account locked?", Blocked::Locked),
    ("System is booting up.", Blocked::LoginsDisabled),
    ("System is going down.", Blocked::LoginsDisabled),
];

impl Blocked {
    /// The reason in a banner of the SSH server, or in the output of a login or of sudo.
    pub(super) fn of(output: &str) -> Option<Self> {
        MESSAGES.iter().find(|(message, _)| output.contains(message)).map(|(_, blocked)| *blocked)
    }

    /// The same for the prompts that follow a password.
    pub(super) fn of_prompts(prompts: &str) -> Option<Self> {
        let lower = prompts.to_lowercase();
        let asks_for_change = lower.contains("current password") || lower.contains("new password");
        Self::of(prompts).or(asks_for_change.then_some(Self::PasswordExpired))
    }

    pub(super) fn hint(self, user: &str) -> String {
        match self {
            Self::PasswordExpired => format!(
                "change the expired password: log in with `ssh {user}@HOST`, or run `passwd {user}` as root on the host. \
                 It blocks logins with a key too; `chage -M -1 {user}` ends its expiry"
            ),
            Self::AccountExpired => format!("as root on the host, renew the account with `chage -E DATE {user}`"),
            Self::Locked => format!(
                "as root on the host, check the account with `chage -l {user}`, and unlock it with \
                 `faillock --user {user} --reset`"
            ),
            Self::LoginsDisabled => {
                "wait until the host has started, or remove /run/nologin and /etc/nologin as root on the host".into()
            }
        }
    }

    pub(super) fn error(self, node: &str, user: &str) -> Error {
        let message = match self {
            Self::PasswordExpired => format!("the password of {user} has expired"),
            Self::AccountExpired => format!("the account of {user} has expired"),
            Self::Locked => format!("the account of {user} is locked"),
            Self::LoginsDisabled => format!("{user} cannot log in while the host starts or shuts down"),
        };
        Error::failed(message).on(node).hint(self.hint(user))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn refusals_of_pam_are_recognized_and_warnings_are_not() {
        for (output, expected) in [
            (
                "WARNING: Your password has expired.\nPassword change required but no TTY available.\n",
                Some(Blocked::PasswordExpired),
            ),
            ("Your account has expired; please contact your system administrator.\n", Some(Blocked::AccountExpired)),
            ("The account is locked due to 3 failed logins.\n", Some(Blocked::Locked)),
            (
                "System is booting up. Unprivileged users are not permitted to log in yet.",
                Some(Blocked::LoginsDisabled),
            ),
            ("Warning: your password will expire in 3 days.\n", None),
            ("Call the help desk if your password has expired or your account is locked.\n", None),
        ] {
            assert_eq!(Blocked::of(output), expected, "{output}");
        }

        assert_eq!(Blocked::of_prompts("Current password: "), Some(Blocked::PasswordExpired));
        assert_eq!(Blocked::of_prompts("Verification code: "), None);
    }
}
