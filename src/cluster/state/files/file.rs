//! Files, and marked blocks in files.

use crate::core::Digest;
use crate::host::{Answer, FileKind};

/// Whether the answer is a regular file of root:root with this digest and mode.
pub(crate) fn is_file(answer: &Answer, digest: &Digest, mode: u32) -> bool {
    matches!(answer, Answer::File(f) if f.kind == FileKind::File
        && f.mode == mode && f.uid == 0 && f.gid == 0 && f.digest.as_ref() == Some(digest))
}

/// Whether the answer to `Probe::Content` is the file `wanted` except for lines of comments and empty lines. Comments
/// count in a text that is not from a template of provision, because there `#` may begin data.
pub(crate) fn is_file_except_comments(answer: &Answer, wanted: &str, mode: u32) -> bool {
    fn significant(text: &str) -> impl Iterator<Item = &str> {
        let is_comment = |line: &str| line.trim_start().starts_with('#') && !line.starts_with("#!");
        text.split('\n').filter(move |line| !line.is_empty() && !is_comment(line))
    }
    let is_ours = |text: &str| text.lines().take(2).any(|line| line.starts_with("# Written by provision"));
    let same = |found: &String| is_ours(wanted) && is_ours(found) && significant(found).eq(significant(wanted));
    let found = text(answer).filter(same);
    is_file(answer, &Digest::of(found.as_deref().unwrap_or(wanted).as_bytes()), mode)
}

/// The content of an answer to `Probe::Content`, as text.
pub(crate) fn text(answer: &Answer) -> Option<String> {
    match answer {
        Answer::File(f) => f.content.as_ref().map(|c| String::from_utf8_lossy(c).into_owned()),
        _ => None,
    }
}

fn marks(marker: &str) -> (String, String) {
    (format!("# BEGIN {marker}"), format!("# END {marker}"))
}

/// The lines of the block `marker` in `text`. `None` when the block does not exist or has no end.
#[must_use]
pub fn block_of(text: &str, marker: &str) -> Option<Vec<String>> {
    let (begin, end) = marks(marker);
    let mut inside: Option<Vec<String>> = None;
    for line in text.lines() {
        match &mut inside {
            _ if line == begin => inside = Some(Vec::new()),
            None => {}
            Some(lines) if line == end => return Some(std::mem::take(lines)),
            Some(lines) => lines.push(line.to_owned()),
        }
    }
    None
}

/// `text` with the block `marker` replaced by `lines`, or with the block at the end if there was none. Without `lines`
/// the block is removed. Everything outside the block stays as it is.
#[must_use]
pub fn with_block(text: &str, marker: &str, lines: &[String]) -> String {
    let (begin, end) = marks(marker);
    // The lines after a first marker that has lost its end may belong to others.
    let all: Vec<&str> = text.lines().collect();
    let last = all.iter().position(|l| *l == begin).and_then(|from| (from..all.len()).find(|at| all[*at] == end));
    let first = last.and_then(|last| all[..last].iter().rposition(|l| *l == begin));
    let mut out = String::with_capacity(text.len() + 128);
    let write = |out: &mut String| {
        if !lines.is_empty() {
            for line in std::iter::once(&begin).chain(lines).chain(std::iter::once(&end)) {
                out.push_str(line);
                out.push('\n');
            }
        }
    };
    for (at, line) in all.iter().enumerate() {
        if first == Some(at) {
            write(&mut out);
        } else if !first.zip(last).is_some_and(|(first, last)| (first..=last).contains(&at)) {
            out.push_str(line);
            out.push('\n');
        }
    }
    if first.is_none() {
        write(&mut out);
    }
    out
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    #[test]
    fn lines_after_a_block_without_its_end_survive_every_change() {
        let damaged = "# BEGIN m\nours\ntheirs\n";
        let repaired = with_block(damaged, "m", &["new".into()]);
        assert_eq!(block_of(&repaired, "m"), Some(vec!["new".into()]));
        assert_eq!(with_block(&repaired, "m", &[]), damaged);
    }

    #[test]
    fn managed_block_is_appended_replaced_and_removed() {
        let one = with_block("127.0.0.1 localhost\n", "p", &["1.1.1.1 a".into()]);
        assert_eq!(one, "127.0.0.1 localhost\n# BEGIN p\n1.1.1.1 a\n# END p\n");
        let two = with_block(&format!("{one}tail\n"), "p", &["2.2.2.2 b".into()]);
        assert_eq!(two, "127.0.0.1 localhost\n# BEGIN p\n2.2.2.2 b\n# END p\ntail\n");
        assert_eq!(with_block(&two, "p", &[]), "127.0.0.1 localhost\ntail\n");
    }

    proptest! {
        #[test]
        fn managed_block_survives_round_trip_and_other_lines_are_kept(
            rest in proptest::collection::vec("[a-z0-9 .]{0,12}", 0..8),
            lines in proptest::collection::vec("[a-z0-9 .]{1,12}", 1..4),
        ) {
            let text: String = rest.iter().map(|l| format!("{l}\n")).collect();
            let with = with_block(&text, "m", &lines);
            prop_assert_eq!(block_of(&with, "m"), Some(lines.clone()));
            prop_assert_eq!(with_block(&with, "m", &lines), with.clone());
            prop_assert_eq!(with_block(&with, "m", &[]), text);
        }
    }
}
