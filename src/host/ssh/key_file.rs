//! Decodes the file of a private key.

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use russh::keys::ssh_encoding::{self, Decode as _, Decoder};
use russh::keys::ssh_key::cipher::Tag;
use russh::keys::ssh_key::private::KeypairData;
use russh::keys::ssh_key::{self, Cipher, Kdf};
use russh::keys::{Error, PrivateKey, decode_secret_key};
use secrecy::zeroize::Zeroizing;

/// The shortest private number of an ECDSA key that the crate ssh-key reads, in bytes.
const SHORTEST: u8 = 32;

pub(super) fn decode(text: &str, passphrase: Option<&str>) -> Result<PrivateKey, Error> {
    decode_secret_key(text, passphrase).or_else(|error| match error {
        Error::SshKey(ssh_key::Error::Encoding(ssh_encoding::Error::Length)) => {
            short_ecdsa(text, passphrase).ok_or(error)
        }
        _ => Err(error),
    })
}

/// ssh-keygen omits the leading zeros of the private number, so one in 512 keys of P-256 is shorter than [`SHORTEST`].
/// This reads such a key, in the format of PROTOCOL.key of OpenSSH, and restores the zeros.
fn short_ecdsa(text: &str, passphrase: Option<&str>) -> Option<PrivateKey> {
    let body = text.split_once("-----BEGIN OPENSSH PRIVATE KEY-----")?.1.split_once("-----END ")?.0;
    let body = Zeroizing::new(body.split_whitespace().collect::<Vec<_>>().concat());
    let file = Zeroizing::new(STANDARD.decode(body.as_bytes()).ok()?);
    let mut rest = Decoder::from_bytes(file.strip_prefix(b"openssh-key-v1\0")?).ok()?;
    let (cipher, kdf) = (Cipher::decode(&mut rest).ok()?, Kdf::decode(&mut rest).ok()?);
    u32::decode(&mut rest).ok().filter(|keys| *keys == 1)?;
    let public = Vec::<u8>::decode(&mut rest).ok()?;
    let mut private = Zeroizing::new(Vec::<u8>::decode(&mut rest).ok()?);
    if cipher.is_some() {
        let (key, iv) = kdf.derive_key_and_iv(cipher, passphrase?).ok()?;
        let tag = rest.read_slice(rest.remaining_len()).ok()?;
        cipher.decrypt(&key, &iv, &mut private, Tag::try_from(tag).ok()).ok()?;
    }
    // Two check numbers and the public key precede the private number.
    let mut rest = Decoder::from_bytes(private.get(8..)?.strip_prefix(public.as_slice())?).ok()?;
    let number = Zeroizing::new(Vec::<u8>::decode(&mut rest).ok()?);
    let zeros = vec![0; usize::from(SHORTEST).checked_sub(number.len())?];
    let pair = Zeroizing::new([public.as_slice(), &[0, 0, 0, SHORTEST], zeros.as_slice(), number.as_slice()].concat());
    let pair = KeypairData::decode(&mut Decoder::from_bytes(&pair).ok()?).ok().filter(KeypairData::is_ecdsa)?;
    PrivateKey::new(pair, "").ok()
}
