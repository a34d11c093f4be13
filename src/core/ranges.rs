//! Ranges of names, like `w[01-40,42]`.

use std::net::{IpAddr, Ipv4Addr, Ipv6Addr};

const MOST: usize = super::limits::RANGE.most as usize;
/// The most bytes around the brackets of a range. A name in the DNS has no more.
const LONGEST_NAME: usize = 253;

const BACKWARDS: &str = "the range ends before it begins";
const TOO_LONG: &str = "the range has more than 10,000 items (limit `range`)";

/// The items of a range: a text with numbers in brackets, or two IP addresses with a dash between them. Each number has
/// at least as many digits as the first one of its part. `None` when the text has no range.
///
/// Errors: what is wrong with the range, as a sentence.
pub fn expand(text: &str) -> Result<Option<Vec<String>>, &'static str> {
    if let Some((first, last)) = text.split_once('-').and_then(|(a, b)| a.parse().ok().zip(b.parse().ok())) {
        return addresses(first, last).map(Some);
    }
    let Some((before, (inside, after))) = text.split_once('[').and_then(|(a, rest)| Some((a, rest.split_once(']')?)))
    else {
        return Ok(None);
    };
    if inside.split_once(':').is_some_and(|(first, last)| first.parse::<u32>().and(last.parse::<u32>()).is_ok()) {
        return Err("a range has a dash, and no colon");
    }
    if !inside.bytes().all(|b| b.is_ascii_digit() || b"-,".contains(&b)) {
        return Ok(None);
    }
    if after.contains('[') {
        return Err("the text has two ranges");
    }
    if before.len() + after.len() > LONGEST_NAME {
        return Err("the items of the range are too long for names");
    }
    let mut all = Vec::new();
    for part in inside.split(',') {
        let (first, last) = part.split_once('-').unwrap_or((part, part));
        let (from, to) = first.parse::<u32>().ok().zip(last.parse::<u32>().ok()).ok_or("the range lacks a number")?;
        if to.checked_sub(from).ok_or(BACKWARDS)? as usize >= MOST - all.len() {
            return Err(TOO_LONG);
        }
        all.extend((from..=to).map(|number| format!("{before}{number:0width$}{after}", width = first.len().min(10))));
    }
    Ok(Some(all))
}

fn addresses(first: IpAddr, last: IpAddr) -> Result<Vec<String>, &'static str> {
    let (from, to): (u128, u128) = match (first, last) {
        (IpAddr::V4(first), IpAddr::V4(last)) => (first.to_bits().into(), last.to_bits().into()),
        (IpAddr::V6(first), IpAddr::V6(last)) => (first.to_bits(), last.to_bits()),
        _ => return Err("the range has addresses of two families"),
    };
    if to.checked_sub(from).ok_or(BACKWARDS)? >= MOST as u128 {
        return Err(TOO_LONG);
    }
    let text = |bits: u128| match u32::try_from(bits) {
        Ok(bits) if first.is_ipv4() => Ipv4Addr::from_bits(bits).to_string(),
        _ => Ipv6Addr::from_bits(bits).to_string(),
    };
    Ok((from..=to).map(text).collect())
}

/// The text before the last number in the first label of a name or in an address, the digits, and the rest.
fn around_number(name: &str) -> (&str, &str, &str) {
    let label = name.split('.').next().filter(|_| name.parse::<std::net::Ipv4Addr>().is_err()).unwrap_or(name);
    let (head, after) = name.split_at(label.trim_end_matches(|c: char| !c.is_ascii_digit()).len());
    let (before, digits) = head.split_at(head.trim_end_matches(|c: char| c.is_ascii_digit()).len());
    (before, digits, after)
}

/// The names in a few words, with ranges that [`expand`] reads.
#[must_use]
pub fn compress<'a>(names: impl IntoIterator<Item = &'a str>) -> String {
    let mut kinds: Vec<((&str, &str), Vec<&str>)> = Vec::new();
    for (before, digits, after) in names.into_iter().map(around_number) {
        match kinds.iter_mut().rev().find(|(kind, _)| *kind == (before, after)) {
            Some((_, all)) => all.push(digits),
            None => kinds.push(((before, after), vec![digits])),
        }
    }
    let words = |((before, after), mut all): ((&str, &str), Vec<&str>)| {
        all.sort_by_key(|digits| (digits.parse::<u32>().ok(), *digits));
        all.dedup();
        if all.len() < 3 || all.iter().any(|digits| digits.parse::<u32>().is_err()) {
            return all.iter().map(|digits| format!("{before}{digits}{after}")).collect::<Vec<_>>().join(", ");
        }
        format!("{before}[{}]{after}", runs(&all))
    };
    kinds.into_iter().map(words).collect::<Vec<_>>().join(", ")
}

fn runs(sorted: &[&str]) -> String {
    let mut all: Vec<(&str, &str)> = Vec::new();
    for digits in sorted {
        let next = |(first, last): &(&str, &str)| {
            last.parse::<u64>().map(|n| format!("{:0width$}", n + 1, width = first.len())).unwrap_or_default()
        };
        match all.last_mut().filter(|run| next(run) == *digits) {
            Some(run) => run.1 = digits,
            None => all.push((digits, digits)),
        }
    }
    let words = |(first, last): (&str, &str)| if first == last { first.to_owned() } else { format!("{first}-{last}") };
    all.into_iter().map(words).collect::<Vec<_>>().join(",")
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    fn items(text: &str) -> String {
        expand(text).map_or_else(str::to_owned, |all| all.map_or("none".into(), |all| all.join(" ")))
    }

    #[test]
    fn range_keeps_the_width_of_its_first_number_and_crosses_octets() {
        assert_eq!(items("w[08-10,12].dc1"), "w08.dc1 w09.dc1 w10.dc1 w12.dc1");
        assert_eq!(items("w[9-10]"), "w9 w10");
        assert_eq!(items("192.0.2.255-192.0.3.0"), "192.0.2.255 192.0.3.0");
        assert_eq!(items("fd00::9-fd00::a"), "fd00::9 fd00::a");
        assert_eq!([items("w-1"), items("[fd00::1]")], ["none", "none"]);
    }

    #[test]
    fn malformed_or_huge_range_is_an_error() {
        for text in
            ["w[3-1]", "w[]", "w[1-]", "r[1-2]w[1-2]", "w[0-4294967295]", "w[1-9999,1-9]", "::1-192.0.2.1", "::-ff::"]
        {
            assert!(expand(text).is_err(), "{text}");
        }
    }

    #[test]
    fn names_are_written_as_ranges_from_three_on() {
        assert_eq!(compress(["cp1", "cp2", "w10", "w08", "w09", "w12", "db"]), "cp1, cp2, w[08-10,12], db");
        assert_eq!(compress(["n1.dc2", "n2.dc2", "n3.dc2"]), "n[1-3].dc2");
    }

    proptest! {
        #[test]
        fn compressed_names_expand_to_the_same_names(names in prop::collection::btree_set("w0?[0-9]{1,2}", 1..30)) {
            let text = compress(names.iter().map(String::as_str));
            let again = text.split(", ").flat_map(|word| expand(word).ok().flatten().unwrap_or_else(|| vec![word.into()]));
            prop_assert_eq!(again.collect::<std::collections::BTreeSet<_>>(), names);
        }
    }
}
