//! Converts options of ssh, as in `ansible_ssh_common_args`, to keys of the inventory.

use std::path::Path;

use toml::{Table, Value};

use super::words::words;
use crate::inventory::ssh_config::hop_of;

/// The options of ssh(1) that have a value.
const WITH_VALUE: &str = "BbcDEeFIiJLlmOoPpQRSWw";

#[derive(Default)]
pub(super) struct SshOptions {
    /// `user`, `port`, `key_file`, `jump` and `ssh_config`, as far as the options set them.
    pub(super) settings: Table,
    /// Whether an option is not converted.
    pub(super) is_incomplete: bool,
    /// Whether ssh only forwards the connection to the host (`-W`).
    forwards: bool,
    operands: Vec<String>,
}

impl SshOptions {
    /// `None` when the options are malformed.
    pub(super) fn read(line: &str, working_dir: &Path) -> Option<Self> {
        let mut options = Self::of_words(words(line)?, working_dir)?;
        options.is_incomplete |= options.forwards || !options.operands.is_empty();
        Some(options)
    }

    fn of_words(words: Vec<String>, working_dir: &Path) -> Option<Self> {
        let mut options = Self::default();

        let mut words = words.into_iter();
        while let Some(word) = words.next() {
            let Some(letters) = word.strip_prefix('-') else {
                options.operands.push(word);
                continue;
            };

            let with_value = letters.trim_start_matches(|letter| !WITH_VALUE.contains(letter));
            let flags = letters.strip_suffix(with_value)?;
            options.is_incomplete |= flags.contains(|flag| flag != 'q');

            if let Some((option, attached)) = with_value.split_at_checked(1) {
                let value = if attached.is_empty() { words.next()? } else { attached.to_owned() };
                options.is_incomplete |= options.add(option, &value, working_dir).is_none();
            }
        }
        Some(options)
    }

    /// Adds an option by its letter or by its keyword in lower case. `None` when it is not converted.
    fn add(&mut self, option: &str, value: &str, working_dir: &Path) -> Option<()> {
        let (key, converted) = match option {
            "o" => {
                let (keyword, value) = value.trim().split_once(['=', ' ']).filter(|(keyword, _)| keyword.len() > 1)?;
                return self.add(&keyword.to_lowercase(), value.trim_start_matches(['=', ' ']), working_dir);
            }
            "W" => {
                self.forwards = matches!(value, "%h:%p" | "[%h]:%p");
                return self.forwards.then_some(());
            }
            "l" | "user" => ("user", value.into()),
            "p" | "port" => ("port", i64::from(value.parse::<u16>().ok()?).into()),
            "i" | "identityfile" => ("key_file", path(value, working_dir)),
            "F" if matches!(value, "/dev/null" | "none") => return Some(()),
            "F" => ("ssh_config", path(value, working_dir)),
            "proxyjump" | "proxycommand" if value == "none" => ("jump", Value::Array(Vec::new())),
            "J" | "proxyjump" => ("jump", jumps(value)?),
            "proxycommand" => ("jump", self.jump_of_command(value, working_dir)?.into()),
            _ => return None,
        };

        // ssh uses the first value of a setting.
        (*self.settings.entry(key).or_insert_with(|| converted.clone()) == converted).then_some(())
    }

    /// The jump host of a command like `ssh -W %h:%p me@gateway`.
    fn jump_of_command(&mut self, command: &str, working_dir: &Path) -> Option<Table> {
        let mut words = words(command)?.into_iter();
        words.next().filter(|program| program.rsplit('/').next() == Some("ssh"))?;

        let inner = Self::of_words(words.collect(), working_dir)?;
        let [destination] = inner.operands.as_slice() else { return None };
        if !inner.forwards || inner.settings.contains_key("jump") || inner.settings.contains_key("ssh_config") {
            return None;
        }

        let mut jump = jump(destination)?;
        jump.extend(inner.settings);
        self.is_incomplete |= inner.is_incomplete;
        Some(jump)
    }
}

/// A path as the inventory needs it, whose relative paths start at its own directory.
pub(super) fn path(text: &str, working_dir: &Path) -> Value {
    if text.starts_with('~') { text.into() } else { working_dir.join(text).display().to_string().into() }
}

fn jumps(list: &str) -> Option<Value> {
    if !list.contains(',') {
        return jump(list).map(Value::Table);
    }
    list.split(',').map(jump).collect::<Option<Vec<_>>>().map(Value::from)
}

fn jump(destination: &str) -> Option<Table> {
    // The text after a colon in the user's name may be a password.
    let hop = hop_of(destination).filter(|hop| hop.user.as_ref().is_none_or(|user| !user.contains(':')))?;

    let mut jump = Table::new();
    jump.insert("address".into(), hop.address.into());
    jump.extend(hop.user.map(|user| ("user".to_owned(), user.into())));
    jump.extend(hop.port.map(|port| ("port".to_owned(), i64::from(port).into())));
    Some(jump)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn options_become_keys_or_are_reported_as_incomplete() {
        for (line, keys, is_incomplete) in [
            ("-o ProxyJump=me@gate:2222", "jump = { address = 'gate', user = 'me', port = 2222 }", false),
            ("-J a,b -p2200", "jump = [{ address = 'a' }, { address = 'b' }]\nport = 2200", false),
            (
                "-o ProxyCommand=\"ssh -qW %h:%p -i keys/gate me@gate\"",
                "jump = { address = 'gate', user = 'me', key_file = '/site/keys/gate' }",
                false,
            ),
            ("-F ~/.ssh/site -o 'ProxyJump none'", "ssh_config = '~/.ssh/site'\njump = []", false),
            ("-o StrictHostKeyChecking=no -J gate", "jump = { address = 'gate' }", true),
            ("-o ProxyCommand='sshpass -p s3cret ssh -W %h:%p gate'", "", true),
            ("-J me:s3cret@gate", "", true),
        ] {
            let options = SshOptions::read(line, Path::new("/site")).unwrap_or_default();
            assert_eq!((Some(options.settings), options.is_incomplete), (keys.parse().ok(), is_incomplete), "{line}");
        }
    }
}
