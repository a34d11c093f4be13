//! Verifies the signature inside an rpm package, and reads its signed header. The format is described in
//! <https://rpm.org/docs/4.20.x/manual/format_v4.html>.
//!
//! A package consists of a lead, a header with signatures, the main header, and the payload. A signature covers the
//! main header, which contains the digest of the payload. Older signatures cover the main header and the payload.

use std::io::{self, Read};

use base64::Engine as _;

use super::openpgp::{Keyring, Open};
use crate::bundle::Hashed;
use crate::core::Digest;
use crate::core::error::{Error, Result};

/// The size of the lead, in bytes.
const LEAD: usize = 96;
const LEAD_MAGIC: [u8; 4] = [0xed, 0xab, 0xee, 0xdb];
const HEADER_MAGIC: [u8; 4] = [0x8e, 0xad, 0xe8, 0x01];
/// The largest number of entries and the largest size of the data in a header. rpm has the same limit of entries.
const MAX_ENTRIES: u32 = 0xffff;
const MAX_DATA: u32 = 64 << 20;

/// The tags of signatures that cover the header: DSA, RSA, and a list for both from rpm 6 on.
const OVER_HEADER: [u32; 2] = [267, 268];
const OVER_HEADER_LIST: u32 = 278;
/// The tags of signatures that cover the header and the payload.
const OVER_ALL: [u32; 2] = [1002, 1005];
const NAME: u32 = 1000;
const VERSION: u32 = 1001;
const RELEASE: u32 = 1002;
const EPOCH: u32 = 1003;
const ARCH: u32 = 1022;
const PAYLOAD_DIGEST: u32 = 5092;
const PAYLOAD_DIGEST_ALGORITHM: u32 = 5093;
const MODULARITY_LABEL: u32 = 5096;
/// The number of SHA-256 in OpenPGP, which rpm uses too.
const SHA256: u32 = 8;

const INT32: u32 = 4;
const STRING: u32 = 6;
const BINARY: u32 = 7;
const STRINGS: u32 = 8;

/// The content of a package's signed header.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct SignedRpm {
    /// The fingerprint of the key that signed the package.
    pub key: String,
    /// Its name.
    pub name: String,
    /// Its version with release, and with an epoch unless that is 0.
    pub version: String,
    /// Its architecture with rpm's name.
    pub arch: String,
    /// The module of the package: name, stream, version and context.
    pub module: Option<String>,
}

/// Verifies the signature of a package with the keys of `keyring`. `what` names the package in errors. Each call of
/// `open` must return the same bytes. `now` is in seconds since 1970; `None` accepts expired keys.
///
/// Errors (`Invalid`): not an rpm package; no signature; no valid signature by these keys; a payload that differs from
/// the signed one.
pub fn check_rpm(what: &str, keyring: &Keyring, open: &Open<'_>, now: Option<i64>) -> Result<SignedRpm> {
    let reading = |e: io::Error| Error::invalid(format!("{what} is not an rpm package, or is incomplete")).source(e);
    let (signatures, raw, header, payload) = (|| {
        let mut file = open()?;
        let signatures = read_signatures(&mut file)?;
        let (raw, header) = read_header(&mut file)?;
        Ok((signatures, raw, header, Hashed::new(file).finish()?))
    })()
    .map_err(reading)?;
    let over_header = signatures.of(&OVER_HEADER, Some(OVER_HEADER_LIST));
    let over_all = signatures.of(&OVER_ALL, None);
    let covers_payload = header.payload_digest();
    let key = if let (Some(signature), Some(digest)) = (&over_header, &covers_payload) {
        let key = keyring.verify_detached(what, &raw, signature, now)?;
        if *digest != payload {
            return Err(Error::invalid(format!(
                "the payload of {what} hashes to {payload}, its signed header specifies {digest}"
            ))
            .hint("the package was changed after it was signed: use another mirror"));
        }
        key
    } else if let Some(signature) = &over_all {
        let from_header = || {
            let mut file = open()?;
            read_signatures(&mut file)?;
            Ok(file)
        };
        keyring.verify_stream(what, &from_header, signature, now)?
    } else if over_header.is_some() {
        return Err(Error::invalid(format!("the signature of {what} does not cover its payload"))
            .hint("it was built by an rpm before 4.14: ask the repository's owner to build and sign it again"));
    } else {
        return Err(Error::invalid(format!("{what} has no signature")).hint(
            "packages of a repository with signed = \"packages\" must all be signed (`rpm --addsign`); it is not used",
        ));
    };
    header
        .describe(key)
        .ok_or_else(|| Error::invalid(format!("the header of {what} has no name, version or architecture")))
}

/// A header with its entries and their data.
#[derive(Debug)]
struct Header {
    entries: Vec<Entry>,
    data: Vec<u8>,
}

#[derive(Debug)]
struct Entry {
    tag: u32,
    kind: u32,
    offset: usize,
    count: usize,
}

impl Header {
    /// Finds an entry by tag and type. Returns it with the data from its offset to the end.
    fn find(&self, tag: u32, kinds: &[u32]) -> Option<(&Entry, &[u8])> {
        let entry = self.entries.iter().find(|e| e.tag == tag && kinds.contains(&e.kind))?;
        Some((entry, self.data.get(entry.offset..)?))
    }

    fn binary(&self, tag: u32) -> Option<&[u8]> {
        let (entry, data) = self.find(tag, &[BINARY])?;
        data.get(..entry.count)
    }

    /// The strings of an entry, which has one or a list of them.
    fn strings(&self, tag: u32) -> Vec<&str> {
        let Some((entry, data)) = self.find(tag, &[STRING, STRINGS]) else { return Vec::new() };
        let parts = data.split(|b| *b == 0).take(entry.count);
        parts.filter_map(|part| std::str::from_utf8(part).ok()).collect()
    }

    fn string(&self, tag: u32) -> Option<String> {
        let all = self.strings(tag);
        all.first().filter(|text| !text.is_empty()).map(|text| (*text).to_owned())
    }

    fn number(&self, tag: u32) -> Option<u32> {
        let (_, data) = self.find(tag, &[INT32])?;
        Some(u32::from_be_bytes(data.get(..4)?.try_into().ok()?))
    }

    /// The concatenated signatures of these tags; `None` when there are none.
    fn of(&self, tags: &[u32], list: Option<u32>) -> Option<Vec<u8>> {
        let mut all: Vec<u8> = tags.iter().filter_map(|tag| self.binary(*tag)).flatten().copied().collect();
        for text in list.map(|tag| self.strings(tag)).unwrap_or_default() {
            // A signature that cannot be decoded is skipped.
            all.extend(base64::engine::general_purpose::STANDARD.decode(text).unwrap_or_default());
        }
        (!all.is_empty()).then_some(all)
    }

    /// The SHA-256 digest of the payload; `None` for other algorithms.
    fn payload_digest(&self) -> Option<Digest> {
        (self.number(PAYLOAD_DIGEST_ALGORITHM)? == SHA256).then_some(())?;
        self.string(PAYLOAD_DIGEST)?.parse().ok()
    }

    fn describe(&self, key: String) -> Option<SignedRpm> {
        let epoch = self.number(EPOCH).filter(|e| *e != 0).map(|e| format!("{e}:")).unwrap_or_default();
        Some(SignedRpm {
            key,
            name: self.string(NAME)?,
            version: format!("{epoch}{}-{}", self.string(VERSION)?, self.string(RELEASE)?),
            arch: self.string(ARCH)?,
            module: self.string(MODULARITY_LABEL),
        })
    }
}

/// Reads the lead, the header with the signatures, and the padding after it.
fn read_signatures(file: &mut dyn Read) -> io::Result<Header> {
    let mut lead = [0; LEAD];
    file.read_exact(&mut lead)?;
    if lead[..4] != LEAD_MAGIC {
        return Err(broken("it does not begin like a package"));
    }
    let (raw, header) = read_header(file)?;
    let filled = raw.len().next_multiple_of(8) - raw.len();
    file.read_exact(&mut [0; 8][..filled])?;
    Ok(header)
}

/// Reads a header. Returns its bytes, which are what a signature covers, and its entries.
fn read_header(file: &mut dyn Read) -> io::Result<(Vec<u8>, Header)> {
    let mut raw = vec![0; 16];
    file.read_exact(&mut raw)?;
    if raw[..4] != HEADER_MAGIC {
        return Err(broken("a header does not begin like a header"));
    }
    let (count, size) = (number_at(&raw, 8), number_at(&raw, 12));
    if count > MAX_ENTRIES || size > MAX_DATA {
        return Err(broken("a header is too large"));
    }
    let (index, size) = (count as usize * 16, size as usize);
    // The buffer grows with the received bytes, so a false size in the header cannot allocate memory.
    file.take((index + size) as u64).read_to_end(&mut raw)?;
    if raw.len() != 16 + index + size {
        return Err(broken("it ends within a header"));
    }
    let entry = |at: &[u8; 16]| Entry {
        tag: number_at(at, 0),
        kind: number_at(at, 4),
        offset: number_at(at, 8) as usize,
        count: number_at(at, 12) as usize,
    };
    let entries = raw[16..16 + index].as_chunks::<16>().0.iter().map(entry).collect();
    let data = raw[16 + index..].to_vec();
    Ok((raw, Header { entries, data }))
}

/// The big-endian number at this offset; 0 beyond the end.
fn number_at(bytes: &[u8], at: usize) -> u32 {
    let four = bytes.get(at..at + 4).and_then(|four| four.try_into().ok());
    u32::from_be_bytes(four.unwrap_or_default())
}

fn broken(why: &str) -> io::Error {
    io::Error::new(io::ErrorKind::InvalidData, why.to_owned())
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    fn header(entries: &[(u32, u32, &[u8], u32)]) -> Vec<u8> {
        let (mut index, mut data) = (Vec::new(), Vec::new());
        for (tag, kind, bytes, count) in entries {
            for number in [*tag, *kind, u32::try_from(data.len()).unwrap_or(0), *count] {
                index.extend(number.to_be_bytes());
            }
            data.extend(*bytes);
        }
        let sizes = [entries.len(), data.len()].map(|n| u32::try_from(n).unwrap_or(0).to_be_bytes());
        [&HEADER_MAGIC[..], &[0; 4], &sizes[0], &sizes[1], &index, &data].concat()
    }

    #[test]
    fn rpm_header_gives_name_version_architecture_and_module() -> io::Result<()> {
        let bytes = header(&[
            (NAME, STRING, b"pt-tool\0", 1),
            (VERSION, STRING, b"1.0\0", 1),
            (RELEASE, STRING, b"2.el9\0", 1),
            (EPOCH, INT32, &[0, 0, 0, 3], 1),
            (ARCH, STRING, b"noarch\0", 1),
            (MODULARITY_LABEL, STRING, b"pt:1:2:3\0", 1),
        ]);
        let (raw, read) = read_header(&mut &bytes[..])?;
        assert_eq!(raw, bytes);
        let described = read.describe("KEY".into());
        let said = described.map(|d| (d.name, d.version, d.arch, d.module));
        let module = Some("pt:1:2:3".to_owned());
        assert_eq!(said, Some(("pt-tool".into(), "3:1.0-2.el9".into(), "noarch".into(), module)));
        Ok(())
    }

    #[test]
    fn rpm_header_with_sizes_beyond_its_data_is_refused() {
        for (count, size) in [(u32::MAX, 0), (0, u32::MAX), (3, 100), (1, 1)] {
            let bytes = [&HEADER_MAGIC[..], &[0; 4], &count.to_be_bytes(), &size.to_be_bytes()].concat();
            assert!(read_header(&mut &bytes[..]).is_err(), "{count} {size}");
        }
        // An entry that points outside of the data is ignored.
        let mut bytes = header(&[(NAME, STRING, b"a\0", 1), (RELEASE, BINARY, b"x", u32::MAX)]);
        bytes[24..28].copy_from_slice(&u32::MAX.to_be_bytes());
        let read = read_header(&mut &bytes[..]).map(|(_, h)| (h.string(NAME), h.binary(RELEASE).map(<[u8]>::len)));
        assert_eq!(read.ok(), Some((None, None)));
    }

    proptest! {
        #[test]
        fn damaged_or_unsigned_rpm_is_refused_without_panic(
            bytes in prop::collection::vec(any::<u8>(), 0..300), at in 0usize..200, put in any::<[u8; 4]>(),
        ) {
            let signatures = header(&[(OVER_HEADER[0], BINARY, &bytes, 4), (OVER_HEADER_LIST, STRINGS, b"!\0aaaa\0", 2)]);
            let main = header(&[(NAME, STRING, b"a\0", 1), (PAYLOAD_DIGEST, STRINGS, b"00\0", 1)]);
            let fill = vec![0; signatures.len().next_multiple_of(8) - signatures.len()];
            let mut file = [&LEAD_MAGIC[..], &[0; LEAD - 4], &signatures, &fill, &main, &bytes].concat();
            let at = at.min(file.len() - 4);
            file[at..at + 4].copy_from_slice(&put);
            let none = Keyring::empty();
            for bytes in [&file, &bytes] {
                prop_assert!(check_rpm("the test", &none, &|| Ok(Box::new(&bytes[..])), Some(0)).is_err());
            }
        }
    }
}
