//! Scalars of YAML and strings of TOML.

use std::fmt::Write as _;

/// Words that YAML 1.1 does not read as text. The parsers of Kubernetes read YAML 1.1.
const NOT_TEXT: [&str; 9] = ["y", "n", "yes", "no", "true", "false", "on", "off", "null"];

/// Returns a YAML scalar that is read as this text: without quotes if it cannot be read as anything else, else in
/// double quotes.
#[must_use]
pub fn yaml_scalar(text: &str) -> String {
    let starts = |c: char| c.is_ascii_alphabetic() || c == '/' || (c.is_ascii_digit() && text.contains('/'));
    let plain = text.starts_with(starts)
        && text.chars().all(|c| c.is_ascii_alphanumeric() || "._/:@+-".contains(c))
        && !text.ends_with(':')
        && !NOT_TEXT.contains(&text.to_ascii_lowercase().as_str());
    if plain { text.to_owned() } else { yaml_quoted(text) }
}

/// Returns a YAML scalar in double quotes (<https://yaml.org/spec/1.2.2/#731-double-quoted-style>).
#[must_use]
pub fn yaml_quoted(text: &str) -> String {
    double_quoted(text)
}

/// Returns a basic string of TOML, which may also be used as a key (<https://toml.io/en/v1.0.0#string>).
#[must_use]
pub fn toml_string(text: &str) -> String {
    double_quoted(text)
}

/// Returns the value of a label in Prometheus's text format, without its quotes
/// (<https://prometheus.io/docs/instrumenting/exposition_formats/>).
#[must_use]
pub fn prometheus_label(text: &str) -> String {
    text.replace('\\', "\\\\").replace('"', "\\\"").replace('\n', "\\n")
}

/// Quotes text with the escapes that YAML and TOML have in common.
fn double_quoted(text: &str) -> String {
    let mut out = String::with_capacity(text.len() + 2);
    out.push('"');
    for c in text.chars() {
        match c {
            '"' | '\\' => out.extend(['\\', c]),
            '\n' => out.push_str("\\n"),
            '\t' => out.push_str("\\t"),
            '\r' => out.push_str("\\r"),
            // YAML requires an escape for the last three.
            c if super::is_hidden(c) || matches!(c, '\u{feff}' | '\u{fffe}' | '\u{ffff}') => {
                // Writing to a String does not fail. All of these characters are below U+10000.
                let _ = write!(out, "\\u{:04x}", u32::from(c));
            }
            c => out.push(c),
        }
    }
    out.push('"');
    out
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    #[test]
    fn yaml_scalar_quotes_only_ambiguous_text() {
        for plain in ["docker.io/library/haproxy:2.6", "10.0.0.5:5000/haproxy:3", "/etc/kubernetes/admin.conf", "eth0"]
        {
            assert_eq!(yaml_scalar(plain), plain);
        }
        for not_text in ["", "yes", "No", "~", "1.5", "1e3", "0x1f", "1:20:30", "2001-12-14", "a:", "a: b", "- a", "*a"]
        {
            assert_eq!(yaml_scalar(not_text), format!("\"{not_text}\""));
        }
    }

    proptest! {
        #[test]
        fn yaml_and_toml_parsers_read_quoted_text_unchanged(
            text in "(\\PC|[\\x00-\\x1f\\x7f-\\u{9f}\\u{2028}\\u{202e}\\u{feff}]|[-0-9a-z:/#~ ]){0,12}",
        ) {
            for written in [yaml_scalar(&text), yaml_quoted(&text)] {
                for document in [written.clone(), format!("a: {written}\n"), format!("{{ a: {written}, b: 1 }}\n")] {
                    let read: yaml_serde::Value =
                        yaml_serde::from_str(&document).map_err(|e| TestCaseError::fail(format!("{document}: {e}")))?;
                    let value = read.get("a").unwrap_or(&read);
                    prop_assert_eq!(value.as_str(), Some(text.as_str()), "{}", document);
                }
            }
            let document = format!("{0} = {0}\n", toml_string(&text));
            let read: toml::Table = document.parse().map_err(|e| TestCaseError::fail(format!("{document}: {e}")))?;
            prop_assert_eq!(read.get(&text).and_then(|v| v.as_str()), Some(text.as_str()));
            prop_assert_eq!(read.len(), 1);
        }
    }
}
