//! Parses OpenSSH's known_hosts file as described in sshd(8), "SSH_KNOWN_HOSTS FILE FORMAT". Where that page is not
//! specific, the code follows hostfile.c and match.c of OpenSSH. Pure.

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use ring::hmac;
use russh::keys::ssh_key::{Algorithm, PublicKey};

use crate::inventory::ssh_config::glob;

/// The port of an entry that names no port.
const DEFAULT_PORT: u16 = 22;
/// The maximum length of a pattern in bytes. OpenSSH does not match a list that has a longer pattern.
const MAX_PATTERN: usize = 1022;
/// The length of a salt in bytes: that of a SHA-1 digest.
const SALT: usize = 20;
/// The minimum length of an RSA modulus in bits. OpenSSH ignores shorter keys.
const MIN_RSA: u32 = 1024;

/// The marker before the names of a line.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Marker {
    /// The key signs host certificates. It is not the key of a host.
    CertAuthority,
    /// The key must not be accepted.
    Revoked,
}

/// A line that matches a host.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct Entry {
    /// The number of the line, from 1.
    pub(super) line: usize,
    pub(super) marker: Option<Marker>,
    pub(super) key: PublicKey,
}

/// The keys that a file lists for one host.
#[derive(Debug, Clone, Default)]
pub(super) struct Known {
    /// The keys of the host, without those that are revoked.
    pub(super) keys: Vec<PublicKey>,
    /// The revoked keys, which the host must not present.
    pub(super) revoked: Vec<PublicKey>,
    /// The authorities of the host's certificate. Their keys do not count as keys of the host.
    pub(super) authorities: Vec<PublicKey>,
}

/// Returns the keys that `file` lists for a host. When no plain key is listed for the address with a port other than
/// 22, the entries for the address alone count too, as in ssh.
pub(super) fn known(file: &[u8], address: &str, port: u16) -> Known {
    let mut found = if port == DEFAULT_PORT { Vec::new() } else { entries(file, &format!("[{address}]:{port}")) };
    if !found.iter().any(|e| e.marker.is_none()) {
        found.extend(entries(file, address));
    }
    let marked = |marker| found.iter().filter(move |e| e.marker == marker).map(|e| e.key.clone());
    let revoked: Vec<PublicKey> = marked(Some(Marker::Revoked)).collect();
    let keys = marked(None).filter(|key| !contains(&revoked, key)).collect();
    Known { keys, authorities: marked(Some(Marker::CertAuthority)).collect(), revoked }
}

/// Whether `keys` contains a key. Comments are not compared.
pub(super) fn contains(keys: &[PublicKey], key: &PublicKey) -> bool {
    keys.iter().any(|k| k.key_data() == key.key_data())
}

/// Returns the lines that match `name`, which is `HOST` or `[HOST]:PORT` in upper or lower case. A line that OpenSSH
/// cannot read is skipped, and has no effect on other lines.
pub(super) fn entries(file: &[u8], name: &str) -> Vec<Entry> {
    // ssh converts the name to lower case, also before it hashes the name.
    let name = name.to_ascii_lowercase();
    file.split(|b| *b == b'\n')
        .enumerate()
        .filter_map(|(index, line)| {
            let (marker, key) = parse(line, name.as_bytes())?;
            Some(Entry { line: index + 1, marker, key })
        })
        .collect()
}

/// Returns the marker and the key of a line, if the line matches `name`.
fn parse(line: &[u8], name: &[u8]) -> Option<(Option<Marker>, PublicKey)> {
    // OpenSSH reads lines as C strings, which end at a NUL.
    let line = line.split(|b| *b == 0).next()?;
    let mut rest = skip_blanks(line);
    if rest.first() == Some(&b'#') {
        return None;
    }
    let mut marker = None;
    if rest.first() == Some(&b'@') {
        // OpenSSH ignores a line with a tab after the marker and a space later. Here, the key of such a line is still
        // revoked.
        let (word, after) = split_word(rest);
        marker = Some(match word {
            b"@cert-authority" => Marker::CertAuthority,
            b"@revoked" => Marker::Revoked,
            _ => return None,
        });
        rest = after;
    }
    let (names, key) = split_word(rest);
    // A line has at most one marker.
    if names.first() == Some(&b'@') || !matches(name, names) {
        return None;
    }
    Some((marker, parse_key(key)?))
}

/// Parses `TYPE BASE64 [COMMENT]`.
fn parse_key(text: &[u8]) -> Option<PublicKey> {
    let (kind, rest) = split_word(text);
    let (encoded, _comment) = split_word(rest);
    // In a file with CRLF, a line without a comment ends in a carriage return. OpenSSH's decoder skips white space.
    let encoded: Vec<u8> = encoded.iter().copied().filter(|b| !matches!(b, b'\r' | 0x0b | 0x0c)).collect();
    let key = PublicKey::from_bytes(&STANDARD.decode(encoded).ok()?).ok()?;
    let algorithm = key.algorithm();
    // The type of an RSA key may also be written as the name of one of its newer signature algorithms.
    let rsa =
        matches!(algorithm, Algorithm::Rsa { .. }) && matches!(kind, b"ssh-rsa" | b"rsa-sha2-256" | b"rsa-sha2-512");
    let long_enough = key.key_data().rsa().is_none_or(|rsa| rsa.key_size() >= MIN_RSA);
    ((rsa || algorithm.as_str().as_bytes() == kind) && long_enough).then_some(key)
}

/// Whether the names of a line match `name`. They are one hashed name, or patterns, of which one must match and no
/// negated one may match.
fn matches(name: &[u8], names: &[u8]) -> bool {
    if names.first() == Some(&b'|') {
        return matches_hash(name, names).unwrap_or(false);
    }
    let mut found = false;
    for pattern in names.split(|b| *b == b',') {
        let (negated, pattern) = pattern.strip_prefix(b"!").map_or((false, pattern), |p| (true, p));
        if pattern.len() > MAX_PATTERN {
            return false;
        }
        if glob(&pattern.to_ascii_lowercase(), name) {
            if negated {
                return false;
            }
            found = true;
        }
    }
    found
}

/// Matches `|1|SALT|HASH`, where HASH is the HMAC-SHA1 of the name with the salt as key, both in base64. As in OpenSSH,
/// the encoded text is compared.
fn matches_hash(name: &[u8], names: &[u8]) -> Option<bool> {
    let rest = names.strip_prefix(b"|1|")?;
    let end = rest.iter().position(|b| *b == b'|')?;
    let salt = STANDARD.decode(rest.get(..end)?).ok().filter(|salt| salt.len() == SALT)?;
    let key = hmac::Key::new(hmac::HMAC_SHA1_FOR_LEGACY_USE_ONLY, &salt);
    let hash = STANDARD.encode(hmac::sign(&key, name));
    Some(rest.get(end + 1..)? == hash.as_bytes())
}

fn is_blank(b: u8) -> bool {
    matches!(b, b' ' | b'\t')
}

fn skip_blanks(text: &[u8]) -> &[u8] {
    let start = text.iter().position(|b| !is_blank(*b)).unwrap_or(text.len());
    text.get(start..).unwrap_or_default()
}

/// Splits a text into the bytes before the first blank, and those after the blanks.
fn split_word(text: &[u8]) -> (&[u8], &[u8]) {
    let end = text.iter().position(|b| is_blank(*b)).unwrap_or(text.len());
    let (word, rest) = text.split_at(end);
    (word, skip_blanks(rest))
}

#[cfg(test)]
#[path = "known_hosts_tests.rs"]
mod tests;
