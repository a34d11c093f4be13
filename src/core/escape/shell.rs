//! Words of a POSIX shell.

/// Quotes `word` for a POSIX shell, only when it needs it.
#[must_use]
pub fn shell_quote(word: &str) -> String {
    let plain = |c: char| c.is_ascii_alphanumeric() || "-_./:=@%+,".contains(c);
    if !word.is_empty() && word.chars().all(plain) {
        return word.to_owned();
    }
    // An argument of a process cannot contain a NUL, and shells treat a NUL differently.
    format!("'{}'", word.replace('\'', r"'\''").replace('\0', &super::LOST.to_string()))
}

/// A path for a command in a message, which works when it is pasted.
#[must_use]
pub fn shell_path(path: &std::path::Path) -> String {
    shell_quote(&path.to_string_lossy())
}

/// Words as one line for a POSIX shell, each quoted when it needs it.
pub(crate) fn shell_line<W: AsRef<str>>(words: &[W]) -> String {
    words.iter().map(|w| shell_quote(w.as_ref())).collect::<Vec<_>>().join(" ")
}
