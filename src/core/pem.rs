//! Certificates and signing requests in PEM, and addresses in certificates. Pure.

use std::net::IpAddr;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use x509_parser::asn1_rs::{Any, FromDer as _};
use x509_parser::pem::Pem;

use super::error::{Error, Result};

/// The number of base64 characters on a line.
const LINE: usize = 64;

/// A certificate in PEM, byte for byte as kubeadm writes it.
#[must_use]
pub(crate) fn certificate_pem(der: &[u8]) -> String {
    pem("CERTIFICATE", der)
}

/// The first certificate of a text in PEM, in DER.
///
/// Errors (`Invalid`): there is none.
pub(crate) fn certificate_der(text: &str) -> Result<Vec<u8>> {
    let block = Pem::iter_from_buffer(text.as_bytes()).next().and_then(std::result::Result::ok);
    block.map(|b| b.contents).ok_or_else(|| Error::invalid("the text is not a certificate in PEM"))
}

/// The certificates of a file in any form that a CA exports: X.509 or PKCS #7, as DER or as PEM. `None` when it has none,
/// or a broken one.
pub(crate) fn certificates_in(file: &[u8]) -> Option<Vec<Vec<u8>>> {
    if let Some(all) = certificates_of_der(file) {
        return Some(all);
    }

    let mut all = Vec::new();
    for block in Pem::iter_from_buffer(String::from_utf8_lossy(file).as_bytes()) {
        let block = block.ok()?;
        if matches!(block.label.as_str(), "CERTIFICATE" | "PKCS7") {
            all.extend(certificates_of_der(&block.contents)?);
        }
    }
    Some(all).filter(|all| !all.is_empty())
}

/// The PEM of a file of certificates that has another form. `None` for PEM, and for all other files.
pub(crate) fn converted_certificates(file: &[u8]) -> Option<String> {
    let first = Pem::iter_from_buffer(file).next().and_then(std::result::Result::ok);
    let der = first.as_ref().map_or(file, |block| &block.contents);
    let is_other_form = certificates_of_der(der).is_some_and(|all| first.is_none() || all != [der]);
    Some(certificates_in(is_other_form.then_some(file)?)?.iter().map(|der| certificate_pem(der)).collect())
}

fn certificates_of_der(der: &[u8]) -> Option<Vec<Vec<u8>>> {
    let is_certificate = |der: &[u8]| x509_parser::parse_x509_certificate(der).is_ok();
    if is_certificate(der) {
        return Some(vec![der.to_vec()]);
    }

    // RFC 2315: the content of the ContentInfo is a SignedData, whose fourth field has the certificates.
    let list = [1, 0, 3].into_iter().try_fold(der, |value, index| fields(value)?.get(index).copied())?;
    let all = fields(list).filter(|all| !all.is_empty())?;
    all.into_iter().map(|der| is_certificate(der).then(|| der.to_vec())).collect()
}

/// The encoded fields of a constructed value.
fn fields(der: &[u8]) -> Option<Vec<&[u8]>> {
    let mut rest = Any::from_der(der).ok()?.1.data;
    let mut all = Vec::new();
    while !rest.is_empty() {
        let after = Any::from_der(rest).ok()?.0;
        all.push(&rest[..rest.len() - after.len()]);
        rest = after;
    }
    Some(all)
}

/// A certificate signing request in PEM.
#[must_use]
pub(crate) fn request_pem(der: &[u8]) -> String {
    pem("CERTIFICATE REQUEST", der)
}

fn pem(label: &str, der: &[u8]) -> String {
    let mut text = format!("-----BEGIN {label}-----\n");
    let mut line = 0;
    for letter in STANDARD.encode(der).chars() {
        text.push(letter);
        line += 1;
        if line == LINE {
            text.push('\n');
            line = 0;
        }
    }
    if line > 0 {
        text.push('\n');
    }
    text + &format!("-----END {label}-----\n")
}

/// Reads an IP address from the alternative names of a certificate. Returns `None` unless it has 4 or 16 bytes.
#[must_use]
pub(crate) fn address(bytes: &[u8]) -> Option<IpAddr> {
    match bytes.len() {
        4 => <[u8; 4]>::try_from(bytes).ok().map(IpAddr::from),
        _ => <[u8; 16]>::try_from(bytes).ok().map(IpAddr::from),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn certificate_pem_reads_back_for_every_length() {
        for length in [1, 47, 48, 49, 500] {
            let der = vec![7; length];
            let text = certificate_pem(&der);
            assert!(
                text.lines().all(|l| l.len() <= LINE) && text.ends_with("-----\n") && !text.contains("\n\n"),
                "{text}"
            );
            assert_eq!(certificate_der(&text).ok(), Some(der));
        }
    }
}
