//! Parses the text of a configuration into items.

use std::fmt;
use std::rc::Rc;

/// The maximum depth of `Include`, as in OpenSSH.
const MAX_DEPTH: usize = 16;

/// A configuration, with the included files in the places of their `Include`.
#[derive(Debug, Clone, PartialEq, Default)]
pub struct Config {
    pub(super) items: Vec<Item>,
    /// Lines that ssh itself refuses.
    pub broken: Vec<(Place, String)>,
}

#[derive(Debug, Clone, PartialEq)]
pub(super) enum Item {
    /// A `Host` or `Match` line.
    Host(Vec<String>),
    Match(Place, Vec<String>),
    /// A setting: its keyword in lower case, its words, and the line without the keyword.
    Set {
        place: Place,
        key: String,
        words: Vec<String>,
        rest: String,
    },
    /// The items of the files that an `Include` names, one list for each file.
    Include(Vec<Vec<Item>>),
}

/// Parses the `text` of `file`. `include` returns the names and texts of the files that a word of `Include` matches.
#[must_use]
pub fn parse(file: &str, text: &str, include: &dyn Fn(&str) -> Vec<(String, String)>) -> Config {
    let mut config = Config::default();
    config.items = items(&Rc::from(file), text, include, 0, &mut config.broken);
    config
}

fn items(
    file: &Rc<str>,
    text: &str,
    include: &dyn Fn(&str) -> Vec<(String, String)>,
    depth: usize,
    broken: &mut Vec<(Place, String)>,
) -> Vec<Item> {
    let mut all = Vec::new();
    for (number, line) in text.lines().enumerate() {
        let place = Place { file: Rc::clone(file), line: number + 1 };
        let line = line.trim_matches(|c: char| c.is_ascii_whitespace() || c == '\u{c}');
        if line.is_empty() || line.starts_with('#') {
            continue;
        }
        let (key, rest) = keyword(line);
        let Some(words) = words(rest) else {
            broken.push((place, "a quote is not closed".into()));
            continue;
        };
        match key.as_str() {
            "host" => all.push(Item::Host(words)),
            "match" => all.push(Item::Match(place, words)),
            "include" if depth >= MAX_DEPTH => broken.push((place, "files include each other too deeply".into())),
            "include" => {
                let files = words.iter().flat_map(|word| include(word));
                let read = |(name, text): (String, String)| items(&Rc::from(name), &text, include, depth + 1, broken);
                all.push(Item::Include(files.map(read).collect()));
            }
            _ => all.push(Item::Set { place, key, words, rest: rest.to_owned() }),
        }
    }
    all
}

/// Splits a line into the keyword, in lower case, and its arguments. White space and at most one `=` separate them.
fn keyword(line: &str) -> (String, &str) {
    let end = line.find(|c: char| c.is_ascii_whitespace() || c == '=').unwrap_or(line.len());
    let (key, rest) = line.split_at(end);
    let rest = rest.trim_start();
    let rest = rest.strip_prefix('=').unwrap_or(rest).trim_start();
    (key.trim_matches('"').to_ascii_lowercase(), rest)
}

/// Splits a line into words like `argv_split` of OpenSSH. It handles single and double quotes, and a backslash before a
/// quote, a backslash or a blank. A word that begins with `#` starts a comment. `None` when a quote is not closed.
fn words(text: &str) -> Option<Vec<String>> {
    let mut all = Vec::new();
    let mut chars = text.chars().peekable();
    loop {
        while chars.next_if(char::is_ascii_whitespace).is_some() {}
        match chars.peek() {
            None | Some('#') => return Some(all),
            Some(_) => {}
        }
        let (mut word, mut quote) = (String::new(), None);
        while let Some(c) = chars.next() {
            match (c, quote) {
                ('\\', _) => match chars.peek().copied() {
                    Some(next) if matches!(next, '"' | '\'' | '\\') || (quote.is_none() && next == ' ') => {
                        word.push(next);
                        chars.next();
                    }
                    _ => word.push('\\'),
                },
                (c, Some(open)) if c == open => quote = None,
                ('"' | '\'', None) => quote = Some(c),
                (' ' | '\t', None) => break,
                (c, _) => word.push(c),
            }
        }
        if quote.is_some() {
            return None;
        }
        all.push(word);
    }
}

/// A line of a configuration file.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub struct Place {
    pub(super) file: Rc<str>,
    pub(super) line: usize,
}

impl fmt::Display for Place {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}:{}", self.file, self.line)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn ssh_config_lines_are_split_like_openssh() {
        for (line, key, expected) in [
            ("HostName w1", "hostname", vec!["w1"]),
            ("hostname=w1", "hostname", vec!["w1"]),
            ("HostName = \"a b\" # note", "hostname", vec!["a b"]),
            ("Host a  'b c'\td\\ e", "host", vec!["a", "b c", "d e"]),
            ("IdentityFile ~/a#b", "identityfile", vec!["~/a#b"]),
            ("User \"x\\\"y\"", "user", vec!["x\"y"]),
        ] {
            let (found, rest) = keyword(line);
            assert_eq!((found.as_str(), words(rest)), (key, Some(expected.into_iter().map(str::to_owned).collect())));
        }
        assert_eq!(words("\"a"), None);
        let config = parse("f", "Include \"x\n", &|_| Vec::new());
        assert_eq!(config.broken.len(), 1);
        // A file that includes itself does not cause endless recursion.
        let config = parse("f", "Include f\n", &|_| vec![("f".into(), "Include f\n".into())]);
        assert!(config.broken.iter().any(|(_, why)| why.contains("too deeply")), "{:?}", config.broken);
    }
}
