//! Reads numbers from the protobuf in the write-ahead log of etcd: <https://protobuf.dev/programming-guides/encoding/>. Pure.

/// The most bytes of a varint of 64 bits.
const MAX_VARINT: usize = 10;

/// Removes a varint from the start of `bytes`.
pub(super) fn varint(bytes: &mut &[u8]) -> Option<u64> {
    let last = bytes.iter().take(MAX_VARINT).position(|byte| *byte < 0x80)?;
    let (number, rest) = bytes.split_at_checked(last + 1)?;

    *bytes = rest;
    Some(number.iter().rev().fold(0, |value, byte| (value << 7) | u64::from(byte & 0x7f)))
}

/// Removes a field from the start of `bytes` that has this tag and a varint: its number, or the length of its content.
pub(super) fn field(bytes: &mut &[u8], tag: u8) -> Option<u64> {
    *bytes = bytes.strip_prefix(&[tag])?;
    varint(bytes)
}
