//! Patterns for names: `*` matches any characters, `?` matches one character.

/// Whether the pattern matches the whole name.
#[must_use]
pub fn matches(pattern: &str, name: &str) -> bool {
    let chars = |text: &str| text.chars().collect::<Vec<char>>();
    glob(&chars(pattern), &chars(name))
}

/// As [`matches()`], for a pattern and a name of characters or of bytes.
#[must_use]
pub fn glob<T: PartialEq + From<u8>>(pattern: &[T], name: &[T]) -> bool {
    let (any, one) = (T::from(b'*'), T::from(b'?'));
    let (mut p, mut n) = (0, 0);
    // The position of the last `*`, and the end of the part of the name that it matches so far.
    let mut star: Option<(usize, usize)> = None;
    while n < name.len() {
        match pattern.get(p) {
            Some(c) if *c == any => {
                star = Some((p, n));
                p += 1;
            }
            Some(c) if *c == one || Some(c) == name.get(n) => {
                p += 1;
                n += 1;
            }
            _ => {
                let Some((at, taken)) = star else { return false };
                star = Some((at, taken + 1));
                p = at + 1;
                n = taken + 1;
            }
        }
    }
    pattern.iter().skip(p).all(|c| *c == any)
}

/// Whether a comma-separated list has a pattern that matches the name, and no pattern with `!` that matches it.
pub(super) fn in_list(list: &str, name: &str) -> bool {
    let mut found = false;
    for pattern in list.split(',') {
        match pattern.strip_prefix('!') {
            Some(not) if matches(not, name) => return false,
            Some(_) => {}
            None => found |= matches(pattern, name),
        }
    }
    found
}

/// Replaces `%%` with a percent sign, and each other token with its value. `None` when a token has no value.
pub fn with_tokens(text: &str, value: impl Fn(char) -> Option<String>) -> Option<String> {
    let (mut all, mut chars) = (String::new(), text.chars());
    while let Some(c) = chars.next() {
        match c {
            '%' => all += &chars.next().and_then(|token| if token == '%' { Some("%".into()) } else { value(token) })?,
            _ => all.push(c),
        }
    }
    Some(all)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn ssh_host_pattern_matches_only_the_complete_name() {
        for (pattern, name) in [
            ("*", ""),
            ("*", "a.b"),
            ("w?", "w1"),
            ("*.example", "a.b.example"),
            ("a*b*c", "aXbbYc"),
            ("", ""),
            ("**", "x"),
        ] {
            assert!(matches(pattern, name), "{pattern} {name}");
        }
        for (pattern, name) in
            [("w?", "w"), ("w?", "w12"), ("*.example", "example"), ("", "a"), ("a", "A"), ("a*b", "abc")]
        {
            assert!(!matches(pattern, name), "{pattern} {name}");
        }
        assert!(in_list("a,w*", "w1") && !in_list("w*,!w1", "w1") && !in_list("!w2", "w1"));
        // A matcher that backtracks over every `*` would need exponential time here.
        assert!(!matches(&"*a".repeat(30), &"a".repeat(25)));
    }
}
