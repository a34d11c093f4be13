//! Reads the text files of users: UTF-8 with or without a byte order mark, and UTF-16 with one, as Windows writes them.
//! Line ends are not changed, because digests in locks and files on nodes depend on them. Every parser accepts CRLF.

use std::io::{Error, ErrorKind, Result};
use std::path::Path;

use secrecy::zeroize::Zeroizing;

use super::limits;

/// The byte order mark in UTF-8.
const MARK: &[u8] = "\u{feff}".as_bytes();

/// Returns the text of a file, without a byte order mark.
///
/// # Errors
/// The file cannot be read, is beyond [`limits::TEXT_FILE`], or as [`decode`].
pub fn read(path: impl AsRef<Path>) -> Result<String> {
    decode(limits::read(path, limits::TEXT_FILE)?)
}

/// As [`read`] for the certificates of CAs, which are converted to PEM from DER and PKCS #7.
pub fn read_certificates(path: impl AsRef<Path>) -> Result<String> {
    let bytes = as_utf8(limits::read(path, limits::TEXT_FILE)?);
    super::pem::converted_certificates(&bytes).map_or_else(|| decode(bytes), Ok)
}

/// As [`read`], but a file in UTF-8 keeps its mark: for a text whose digest is locked, and whose parser skips the mark.
///
/// # Errors
/// As [`read`].
pub fn read_with_mark(path: &Path) -> Result<String> {
    let bytes = limits::read(path, limits::TEXT_FILE)?;
    let mark = if bytes.starts_with(MARK) { "\u{feff}" } else { "" };
    Ok(mark.to_owned() + &decode(bytes)?)
}

/// Returns the text of these bytes, without a byte order mark.
///
/// # Errors
/// `InvalidData`: they have another encoding. The error names the line and has none of the content.
pub fn decode(bytes: Vec<u8>) -> Result<String> {
    let wrong = |what: String| Error::new(ErrorKind::InvalidData, format!("{what}; save the file as UTF-8"));
    let bytes = as_utf8(bytes);
    if bytes.iter().take(2).any(|byte| *byte == 0) {
        return Err(wrong("it is binary, UTF-32, or UTF-16 without a byte order mark".into()));
    }
    String::from_utf8(bytes).map_err(|e| {
        let line = e.as_bytes().iter().take(e.utf8_error().valid_up_to()).filter(|byte| **byte == b'\n').count() + 1;
        wrong(format!("it is not UTF-8 text (line {line})"))
    })
}

/// Removes a byte order mark, and converts UTF-16. Other bytes are not changed, so they may be of a binary format.
#[must_use]
pub fn as_utf8(mut bytes: Vec<u8>) -> Vec<u8> {
    let unit = match bytes[..] {
        [0xff, 0xfe, ..] => u16::from_le_bytes,
        [0xfe, 0xff, ..] => u16::from_be_bytes,
        _ => {
            bytes.drain(..if bytes.starts_with(MARK) { MARK.len() } else { 0 });
            return bytes;
        }
    };
    // The text may be a password.
    let bytes = Zeroizing::new(bytes);
    let (pairs, rest) = bytes[2..].as_chunks();
    let text: Option<String> = char::decode_utf16(pairs.iter().copied().map(unit)).map(|c| c.ok()).collect();
    text.filter(|_| rest.is_empty()).map_or_else(|| bytes.to_vec(), String::into_bytes)
}

/// A number with a comma between its thousands, like "4,900".
#[must_use]
pub fn grouped(number: u64) -> String {
    if number < 1000 { number.to_string() } else { format!("{},{:03}", grouped(number / 1000), number % 1000) }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn other_encodings_and_truncated_utf_16_are_refused() {
        for (bytes, why) in [
            (&b"a\ncaf\xe9"[..], "not UTF-8 text (line 2)"),
            (b"\xff\xfea\0b", "not UTF-8 text (line 1)"),
            (b"\xff\xfe\0\xd8", "not UTF-8 text (line 1)"),
            (b"a\0b\0", "without a byte order mark"),
            (b"\xff\xfe\0\0a\0\0\0", "UTF-32"),
        ] {
            let error = decode(bytes.into()).err().map(|e| e.to_string()).unwrap_or_default();
            assert!(error.contains(why), "{bytes:?}: {error}");
        }
        assert_eq!(decode(Vec::new()).ok().as_deref(), Some(""));
    }
}
