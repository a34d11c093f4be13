//! Parses sizes. Pure.

use crate::core::error::{Error, Result};

/// Parses a size like `650MB`, `4GiB` or `4G`, or a number of bytes, and returns bytes. The units are those of `split`
/// in coreutils: `KB`, `MB` ... are powers of 1000; `K`, `KiB`, `M`, `MiB` ... of 1024. `4GiB` is one byte
/// less, which is the largest file on FAT32.
///
/// Errors (`Usage`): no number, an unknown unit, less than 1 KiB, 2^63 bytes or more.
pub fn parse_size(text: &str) -> Result<u64> {
    let bad = || {
        Error::new(crate::core::error::Kind::Usage, format!("`{text}` is not the size of a volume"))
            .hint("write 650MB, 4GiB or a number of bytes, at least 1024")
    };
    let text = text.trim();
    let digits = text.bytes().take_while(u8::is_ascii_digit).count();
    let (number, unit) = text.split_at(digits);
    let number: u64 = number.parse().map_err(|_| bad())?;
    let unit = unit.trim_start().to_ascii_lowercase();
    let power = |letter: &str| "kmgt".find(letter).map(|i| i as u32 + 1);
    let scale = match unit.as_str() {
        "" | "b" => Some(1),
        _ if !unit.is_ascii() => None,
        _ => match unit.split_at(1) {
            (letter, "" | "ib") => power(letter).map(|p| 1024_u64.pow(p)),
            (letter, "b") => power(letter).map(|p| 1000_u64.pow(p)),
            _ => None,
        },
    };
    let bytes = scale.and_then(|s| number.checked_mul(s)).ok_or_else(bad)?;
    let bytes = if bytes == 4 << 30 { bytes - 1 } else { bytes };
    if (1024..=i64::MAX as u64).contains(&bytes) { Ok(bytes) } else { Err(bad()) }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    #[test]
    fn volume_size_accepts_units_of_the_split_command() {
        for (text, bytes) in [
            ("1024", 1024),
            ("2KB", 2000),
            ("2K", 2048),
            ("650MB", 650_000_000),
            ("4GiB", (4 << 30) - 1),
            ("1 tb", 1_000_000_000_000),
        ] {
            assert_eq!(parse_size(text).ok(), Some(bytes), "{text}");
        }
        for text in ["", "GiB", "1023", "4XB", "4GiBs", "-1", "99999999T", "4é", "9223372036854775808"] {
            assert!(parse_size(text).is_err(), "{text}");
        }
    }

    proptest! {
        #[test]
        fn volume_size_parser_does_not_panic_on_arbitrary_text(
            text in "\\PC{0,20}", number in any::<u64>(), unit in "[kmgtKMGT]?(i?[bB])?",
        ) {
            let _ = parse_size(&text);
            let _ = parse_size(&format!("{number}{unit}"));
        }
    }
}
