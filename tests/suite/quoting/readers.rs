//! Small parsers for formats that no crate here reads. They follow the manuals, not the code under test.

use std::collections::BTreeSet;

use serde::Serialize;
use serde_json::Value;

/// The paths of all keys and list items of a document, with the type of each value.
pub fn shape(document: &impl Serialize) -> BTreeSet<String> {
    fn walk(path: &str, value: &Value, all: &mut BTreeSet<String>) {
        let kind = match value {
            Value::Object(map) => {
                map.iter().for_each(|(key, value)| walk(&format!("{path}/{key}"), value, all));
                "map"
            }
            Value::Array(items) => {
                items.iter().enumerate().for_each(|(n, value)| walk(&format!("{path}/{n}"), value, all));
                "list"
            }
            Value::String(_) => "string",
            _ => "other",
        };
        all.insert(format!("{path} {kind}"));
    }
    let mut all = BTreeSet::new();
    walk("", &serde_json::to_value(document).unwrap(), &mut all);
    all
}

/// The logical lines of a unit: a backslash at the end of a line continues it (systemd.syntax(7)).
fn unit_lines(text: &str) -> Vec<String> {
    let mut all = Vec::new();
    let mut open = String::new();
    // systemd ends a line only at `\n`, and treats `\r` as white space.
    for line in text.split('\n') {
        if let Some(start) = line.strip_suffix('\\') {
            open.push_str(start);
            open.push(' ');
            continue;
        }
        open.push_str(line);
        let whole = std::mem::take(&mut open);
        if !whole.trim().is_empty() && !whole.trim_start().starts_with(['#', ';']) {
            all.push(whole);
        }
    }
    all
}

/// The sections and keys of a unit, in their order.
pub fn unit_keys(text: &str) -> Vec<String> {
    unit_lines(text).iter().map(|l| l.split('=').next().unwrap_or_default().trim().to_owned()).collect()
}

/// The command lines of this key, as words: quotes, C escapes, specifiers and variables resolved (systemd.service(5)).
pub fn unit_commands(text: &str, key: &str) -> Vec<Vec<String>> {
    let lines = unit_lines(text);
    let values = lines.iter().filter_map(|l| l.strip_prefix(key)?.strip_prefix('='));
    values.map(unit_words).collect()
}

fn unit_words(line: &str) -> Vec<String> {
    let (mut all, mut word, mut quote) = (Vec::new(), None::<Vec<u8>>, None);
    let mut bytes = line.bytes();
    while let Some(b) = bytes.next() {
        match (quote, b) {
            (None, b' ' | b'\t' | b'\n' | b'\r') => all.extend(word.take()),
            (None, b'"' | b'\'') => {
                quote = Some(b);
                word.get_or_insert_default();
            }
            (Some(open), b) if open == b => quote = None,
            (_, b'\\') => {
                let out = word.get_or_insert_default();
                match bytes.next().unwrap() {
                    b'n' => out.push(b'\n'),
                    b't' => out.push(b'\t'),
                    b'x' => {
                        let digits = [bytes.next().unwrap(), bytes.next().unwrap()];
                        out.push(u8::from_str_radix(std::str::from_utf8(&digits).unwrap(), 16).unwrap());
                    }
                    c @ (b'\\' | b'"' | b'\'') => out.push(c),
                    c => panic!("systemd has no escape \\{} in {line}", char::from(c)),
                }
            }
            // A specifier or a variable that is not doubled would be replaced.
            (_, b'%' | b'$') => {
                assert_eq!(bytes.next(), Some(b), "a lone {} in {line}", char::from(b));
                word.get_or_insert_default().push(b);
            }
            (_, b) => word.get_or_insert_default().push(b),
        }
    }
    assert_eq!(quote, None, "an open quote in {line}");
    all.extend(word);
    all.into_iter().map(|w| String::from_utf8(w).unwrap()).collect()
}

/// The variables of an environment file (systemd.exec(5), `EnvironmentFile=`).
pub fn environment(text: &str) -> Vec<(String, String)> {
    let mut all = Vec::new();
    let mut chars = text.chars().peekable();
    while chars.peek().is_some() {
        if chars.next_if(|c| matches!(c, '#' | ';')).is_some() {
            chars.by_ref().find(|c| *c == '\n');
            continue;
        }
        let name: String = std::iter::from_fn(|| chars.next_if(|c| !matches!(c, '=' | '\n'))).collect();
        if chars.next() != Some('=') {
            assert!(name.trim().is_empty(), "a line without a variable: {name}");
            continue;
        }
        let (mut value, mut quoted) = (String::new(), false);
        while let Some(c) = chars.next() {
            match c {
                '\n' if !quoted => break,
                '"' => quoted = !quoted,
                '\'' if !quoted => panic!("single quotes in {text}"),
                '\\' => match chars.next() {
                    Some(c @ ('"' | '\\' | '$' | '`')) => value.push(c),
                    other => panic!("versions of systemd differ in \\{other:?}"),
                },
                c => value.push(c),
            }
        }
        all.push((name, value));
    }
    all
}

/// The words of each line of haproxy's configuration (its manual, 2.2).
pub fn haproxy_words(text: &str) -> Vec<Vec<String>> {
    text.split('\n').map(words_of_haproxy).filter(|words| !words.is_empty()).collect()
}

fn words_of_haproxy(line: &str) -> Vec<String> {
    let (mut all, mut word) = (Vec::new(), None::<Vec<u8>>);
    let mut bytes = line.bytes();
    while let Some(b) = bytes.next() {
        match b {
            b'#' => break,
            b' ' | b'\t' => all.extend(word.take()),
            b'\'' => {
                let out = word.get_or_insert_default();
                out.extend(bytes.by_ref().take_while(|b| *b != b'\''));
            }
            b'"' | b'\r' => panic!("weak quotes or a carriage return in {line}"),
            b'\\' => {
                assert_eq!(bytes.next(), Some(b'x'), "{line}");
                let digits = [bytes.next().unwrap(), bytes.next().unwrap()];
                let byte = u8::from_str_radix(std::str::from_utf8(&digits).unwrap(), 16).unwrap();
                word.get_or_insert_default().push(byte);
            }
            b => word.get_or_insert_default().push(b),
        }
    }
    all.extend(word);
    all.into_iter().map(|w| String::from_utf8(w).unwrap()).collect()
}
