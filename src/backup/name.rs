//! The names of backups, and which backups exceed the number to keep.

use chrono::{DateTime, NaiveDateTime, Utc};

use crate::core::Digest;

const TIME: &str = "%Y%m%dT%H%M%SZ";

/// The number of digits of a CA's digest in a name.
const CA_DIGITS: usize = 8;

/// What the name of a backup has of the CA of its cluster.
#[must_use]
pub fn ca_id(ca: &Digest) -> &str {
    ca.hex().get(..CA_DIGITS).unwrap_or_default()
}

/// Returns a name like `prod-20261121T103000Z.5f3a9c01.tar.age`, with the [`ca_id`]. It ends with `.tar` when the backup is
/// not encrypted.
#[must_use]
pub fn file_name(cluster: &str, ca: &str, at: DateTime<Utc>, encrypted: bool) -> String {
    format!("{cluster}-{}.{ca}.tar{}", at.format(TIME), if encrypted { ".age" } else { "" })
}

fn stem(name: &str) -> Option<&str> {
    name.strip_suffix(".tar.age").or_else(|| name.strip_suffix(".tar"))
}

/// The [`ca_id`] in the name of a backup. Those of releases before 0.10 have none.
#[must_use]
pub fn ca_of(name: &str) -> Option<&str> {
    let (_, id) = stem(name)?.rsplit_once('.')?;
    (id.len() == CA_DIGITS && id.bytes().all(|byte| byte.is_ascii_hexdigit())).then_some(id)
}

/// Returns the time in the name of a file, if the file is a backup of a cluster with this name. A backup of `cluster-2`
/// is not one of `cluster`.
#[must_use]
pub fn time_of(cluster: &str, name: &str) -> Option<NaiveDateTime> {
    let rest = stem(name)?.strip_prefix(cluster)?.strip_prefix('-')?;
    let time = if ca_of(name).is_some() { rest.rsplit_once('.')?.0 } else { rest };
    let at = NaiveDateTime::parse_from_str(time, TIME).ok()?;
    // The parser accepts more spellings than the one that provision writes.
    (at.format(TIME).to_string() == time).then_some(at)
}

/// Returns the backups of `cluster` among the files of a directory that exceed the newest `keep`, the oldest first. It
/// never returns other files, or the newest backup.
#[must_use]
pub fn surplus(names: &[String], cluster: &str, keep: u32) -> Vec<String> {
    let mut ours: Vec<(NaiveDateTime, &String)> =
        names.iter().filter_map(|n| Some((time_of(cluster, n)?, n))).collect();
    ours.sort();
    let keep = usize::try_from(keep.max(1)).unwrap_or(usize::MAX);
    let too_many = ours.len().saturating_sub(keep);
    ours.into_iter().take(too_many).map(|(_, name)| name.clone()).collect()
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    fn at(seconds: i64) -> DateTime<Utc> {
        DateTime::from_timestamp(seconds, 0).unwrap_or_default()
    }

    #[test]
    fn surplus_contains_only_backups_of_the_given_cluster() {
        let names = [
            "prod-20260101T000000Z.tar.age",
            "prod-20260102T000000Z.tar",
            "prod-20260103T000000Z.tar.age",
            "prod-2-20250101T000000Z.tar.age",
            "prod-20250101T000000Z.tar.age.old",
            "prod-2025011T000000Z.tar.age",
            "prod-latest.tar.age",
            "notes",
        ]
        .map(str::to_owned);
        assert_eq!(surplus(&names, "prod", 1), names[..2]);
        assert_eq!(surplus(&names, "prod", 3), Vec::<String>::new());
        assert_eq!(surplus(&names, "prod", 0), names[..2], "the newest always stays");
        assert_eq!(file_name("prod", "5f3a9c01", at(1_767_225_600), true), "prod-20260101T000000Z.5f3a9c01.tar.age");
    }

    proptest! {
        /// The newest backups stay, and all others are returned.
        #[test]
        fn surplus_excludes_the_newest_backups(
            times in proptest::collection::btree_set(0..4_000_000_000_i64, 0..20), keep in 1..10_u32,
        ) {
            let newest_first: Vec<String> = times.iter().rev().map(|t| file_name("c", "5f3a9c01", at(*t), t % 2 == 0)).collect();
            let gone = surplus(&newest_first, "c", keep);
            let mut expected: Vec<String> = newest_first.iter().skip(keep as usize).cloned().collect();
            expected.reverse();
            prop_assert_eq!(gone, expected);
        }

        #[test]
        fn arbitrary_file_names_do_not_panic_the_surplus_calculation(
            names in proptest::collection::vec("(c-)?\\PC{0,30}(.tar)?(.age)?", 0..8), keep: u32
        ) {
            prop_assert!(surplus(&names, "c", keep).len() <= names.len());
        }
    }
}
