//! Splits a line into words like Python's `shlex`, which Ansible uses for the lines of hosts and the options of ssh.

/// The words before the first `#` outside of quotes. `None` when a quote is not closed.
pub(super) fn words(line: &str) -> Option<Vec<String>> {
    let mut words = Vec::new();
    let mut word: Option<String> = None;
    let mut quote = None;

    let mut characters = line.chars().peekable();
    while let Some(character) = characters.next() {
        match (quote, character) {
            (None, '#') => break,
            (None, blank) if blank.is_ascii_whitespace() => words.extend(word.take()),
            (None, '"' | '\'') => {
                quote = Some(character);
                word.get_or_insert_default();
            }
            (None, '\\') => word.get_or_insert_default().push(characters.next()?),
            (Some('"'), '\\') => {
                let escaped = characters.next_if(|next| matches!(next, '"' | '\\'));
                word.get_or_insert_default().push(escaped.unwrap_or('\\'));
            }
            (Some(open), close) if open == close => quote = None,
            (_, other) => word.get_or_insert_default().push(other),
        }
    }

    words.extend(word);
    quote.is_none().then_some(words)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn quotes_backslashes_and_comments_are_read_like_shlex() {
        let split = words(r#"a 'b \c' "d\"\e" f\ g '' h#i j"#).unwrap_or_default();

        assert_eq!(split, ["a", r"b \c", r#"d"\e"#, "f g", "", "h"]);
        assert_eq!(words("a 'b"), None);
    }
}
