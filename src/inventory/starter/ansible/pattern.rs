//! Expands a pattern of hosts, like `node1`, `node[01:09]`, `rack[a:c]-[0:8:2]` or `node1:2222`.

use std::net::IpAddr;

use crate::core::limits::RANGE;
use crate::core::ranges;

/// The longest name in the DNS, with some space for ranges.
const LONGEST_PATTERN: usize = 300;

pub(super) struct Pattern {
    pub(super) names: Vec<String>,
    pub(super) port: Option<u16>,
}

/// Errors: what is wrong with the pattern, as a sentence.
pub(super) fn expand(pattern: &str) -> Result<Pattern, &'static str> {
    if pattern.len() > LONGEST_PATTERN {
        return Err("the name of the host is too long");
    }

    let with_port = pattern.rsplit_once(':').and_then(|(name, port)| Some((name, Some(port.parse().ok()?))));
    let (name, port) = with_port.filter(|_| pattern.parse::<IpAddr>().is_err()).unwrap_or((pattern, None));

    let address = name.trim_matches(['[', ']']);
    let names = if address.parse::<IpAddr>().is_ok() { vec![address.to_owned()] } else { names(name)? };
    Ok(Pattern { names, port })
}

fn names(pattern: &str) -> Result<Vec<String>, &'static str> {
    let mut starts = vec![String::new()];
    let mut rest = pattern;

    while let Some((before, open)) = rest.split_once('[') {
        let (range, after) = open.split_once(']').ok_or("the range has no closing bracket")?;
        let items = items(range)?;
        if RANGE.check((starts.len() * items.len()) as u64).is_err() {
            return Err("the ranges have more than 10,000 items (limit `range`)");
        }

        starts =
            starts.iter().flat_map(|start| items.iter().map(move |item| format!("{start}{before}{item}"))).collect();
        rest = after;
    }
    Ok(starts.into_iter().map(|start| start + rest).collect())
}

fn items(range: &str) -> Result<Vec<String>, &'static str> {
    let numbers = |list: &str| ranges::expand(&format!("[{list}]"))?.ok_or("the range has neither numbers nor letters");
    let (first, last, step) = match range.split(':').collect::<Vec<_>>()[..] {
        [first, last] => (first, last, "1"),
        [first, last, step] => (first, last, step),
        _ => return numbers(range),
    };
    let step = step.parse().ok().filter(|step| *step > 0).ok_or("the step of the range is not a positive number")?;

    let letter = |bound: &str| bound.parse().ok().filter(char::is_ascii_alphabetic);
    let items = match (letter(first), letter(last)) {
        (Some(first), Some(last)) if first > last => return Err("the range ends before it begins"),
        (Some(first), Some(last)) => (first..=last).filter(char::is_ascii_alphabetic).map(String::from).collect(),
        _ if first.is_empty() => numbers(&format!("0-{last}"))?,
        _ => numbers(&format!("{first}-{last}"))?,
    };
    Ok(items.into_iter().step_by(step).collect())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn patterns_give_the_names_and_the_port_that_ansible_gives() {
        for (pattern, names, port) in [
            ("n[08:10].dc", "n08.dc n09.dc n10.dc", None),
            ("r[a:b]-[:4:4]:2222", "ra-0 ra-4 rb-0 rb-4", Some(2222)),
            ("192.0.2.[9:10]", "192.0.2.9 192.0.2.10", None),
            ("2001:db8::1", "2001:db8::1", None),
            ("[2001:db8::1]:22", "2001:db8::1", Some(22)),
        ] {
            let expanded = expand(pattern).map(|hosts| (hosts.names.join(" "), hosts.port));
            assert_eq!(expanded, Ok((names.to_owned(), port)), "{pattern}");
        }
    }

    #[test]
    fn malformed_or_huge_pattern_is_an_error() {
        for pattern in ["n[1:3", "n[3:1]", "n[b:a]", "n[1:3:0]", "n[1:x]", "n[1:]", "n[1:200][1:200]"] {
            assert!(expand(pattern).is_err(), "{pattern}");
        }
    }
}
