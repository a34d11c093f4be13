use super::*;

fn of(said: &str) -> Refusal {
    Refusal::of(&ExitState::Code(1), said)
}

#[test]
fn refusal_reason_is_parsed_only_from_messages_of_sudo() {
    let asked = format!(
        "{PROMPT}Sorry, try again.\n{PROMPT}\nsudo: no password was provided\nsudo: 1 incorrect password attempt\n"
    );
    for (said, expected) in [
        (asked.as_str(), Refusal::Password),
        ("sudo: 3 incorrect password attempts", Refusal::Password),
        (
            "sudo: unable to resolve host w2: Name or service not known\nsudo: a password is required\n",
            Refusal::Password,
        ),
        ("sudo: a terminal is required to read the password; either use the -S option", Refusal::Password),
        ("sudo: no tty present and no askpass program specified", Refusal::Password),
        ("sudo: sorry, you must have a tty to run sudo", Refusal::NoTerminal),
        ("admin is not in the sudoers file.", Refusal::NotAllowed),
        ("admin is not in the sudoers file.  This incident will be reported.", Refusal::NotAllowed),
        ("admin is not allowed to run sudo on w2.  This incident will be reported.", Refusal::NotAllowed),
        ("Sorry, user admin is not allowed to execute '/usr/bin/env sh' as root on w2.", Refusal::NotAllowed),
        ("Sorry, user admin may not run sudo on w2.", Refusal::NotAllowed),
        ("env: 'sudo': No such file or directory", Refusal::NoSudo),
        ("env: can't execute 'sudo': No such file or directory", Refusal::NoSudo),
        ("sudo-rs: interactive authentication is required", Refusal::Password),
        ("sudo: maximum 3 incorrect authentication attempts", Refusal::Password),
        ("sudo-rs: I'm sorry admin. I'm afraid I can't do that", Refusal::NotAllowed),
        ("sudo: Sorry, user admin may not run sudo on w2.", Refusal::NotAllowed),
        // Only lines in sudo's own format count.
        ("Error from server: system:node is not allowed to list pods", Refusal::Other),
        ("the pod is not allowed to run sudo on w2", Refusal::Other),
        ("x: sudo: a password is required", Refusal::Other),
        ("sudo: many incorrect password attempts", Refusal::Other),
        ("sudo: error in /etc/sudo.conf, line 0 while loading plugin", Refusal::Other),
        ("This account is currently not available.", Refusal::Other),
        ("", Refusal::Other),
    ] {
        assert_eq!(of(said), expected, "{said}");
    }
    assert_eq!(Refusal::of(&ExitState::Code(127), "zsh:1: command not found: sudo"), Refusal::NoSudo);
}

#[test]
fn sudo_error_about_a_missing_terminal_names_the_requiretty_setting() {
    let error = Root::Passwordless.refusal(
        "w1",
        "admin",
        &ExitState::Code(1),
        "sudo: sorry, you must have a tty to run sudo\n",
    );
    assert!(
        error.report().contains("w1: ") && error.report().contains("`Defaults:admin !requiretty`"),
        "{}",
        error.report()
    );
}

#[test]
fn command_arguments_are_preserved_with_and_without_sudo() -> Result<()> {
    for root in [Root::Login, Root::Passwordless] {
        let wrapped = root.wrap("w1", "A=1", "printf '%s|' 'a b' '$x' \"it's\"", true)?;
        // Remove sudo from the line, because the machine of this test may not have it.
        let line = wrapped.line.replace("sudo -n -- ", "");
        let out = std::process::Command::new("sh").args(["-c", &line]).output();
        let out = out.map_err(|e| Error::failed("sh").source(e))?;
        assert_eq!(out.stdout, b"provision: stdout starts\na b|$x|it's|provision: stdout ends\n");
        assert!(wrapped.password.is_empty());
    }
    Ok(())
}

#[test]
fn expired_password_is_named_although_sudo_also_asks_for_a_password() {
    let said =
        "sudo: Account or password is expired, reset your password and try again\nsudo: a password is required\n";
    let error = Root::Passwordless.refusal("w1", "admin", &ExitState::Code(1), said);

    assert_eq!(error.to_string(), "w1: the password of admin has expired");
    assert!(error.hints().concat().contains("`passwd admin`"), "{}", error.report());
}
