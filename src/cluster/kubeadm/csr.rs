//! Checks that a certificate signing request from a node is the expected one. Pure.

use x509_parser::certification_request::X509CertificationRequest;
use x509_parser::cri_attributes::ParsedCriAttribute;
use x509_parser::extensions::{ExtendedKeyUsage, GeneralName, ParsedExtension};
use x509_parser::oid_registry;
use x509_parser::prelude::FromDer as _;

use super::requests::{Request, Usage};
use super::settings::plain;
use super::signed::one;
use crate::core::escape::comment;
use crate::core::pem::{address, request_pem};

/// The maximum size of a request in bytes. Expected requests are smaller: they have an ECDSA key and the names of one
/// host.
const LARGEST: usize = 64 * 1024;
/// `digitalSignature`, the only key usage of an expected request.
const DIGITAL_SIGNATURE: u16 = 1;

/// Compares a node's certificate signing request with the expected one, and returns it in PEM, without other text. The
/// node is not trusted: a CA that copies a request into a certificate would sign everything that the node wrote.
///
/// # Errors
/// All differences, as text.
pub fn checked_csr(expected: &Request, text: &str) -> Result<String, String> {
    checked(expected, text, Extensions::compare)
}

/// As [`checked_csr`], for a request that need not have all expected names and usages. Kubelets name no usages, and only
/// the addresses that their node object has at that time.
///
/// # Errors
/// Everything that the request has in addition, as text.
pub(super) fn checked_csr_within(expected: &Request, text: &str) -> Result<String, String> {
    checked(expected, text, Extensions::compare_within)
}

fn checked(expected: &Request, text: &str, compare: fn(Extensions, &Request) -> Vec<String>) -> Result<String, String> {
    if text.len() > LARGEST {
        return Err(format!("it has {} bytes, more than any request", text.len()));
    }
    let block = one(text).filter(|block| block.label == "CERTIFICATE REQUEST");
    let block = block.ok_or("it is not one certificate signing request in PEM")?;
    let csr = match X509CertificationRequest::from_der(&block.contents) {
        Ok(([], csr)) => csr,
        Ok(_) => return Err("it has more bytes than a certificate signing request".into()),
        Err(error) => return Err(format!("it cannot be read: {error}")),
    };
    let mut wrong = Vec::new();
    if csr.verify_signature().is_err() {
        wrong.push("it is not signed with its own key".to_owned());
    }
    wrong.extend(subject(expected, &csr));
    let mut found = Extensions::default();
    for attribute in csr.certification_request_info.iter_attributes() {
        match attribute.parsed_attribute() {
            ParsedCriAttribute::ExtensionRequest(request) => {
                for extension in &request.extensions {
                    found.read(&extension.oid.to_id_string(), extension.parsed_extension());
                }
            }
            _ => found.other.push(format!("the attribute {}", attribute.oid.to_id_string())),
        }
    }
    wrong.extend(compare(found, expected));
    if wrong.is_empty() { Ok(request_pem(&block.contents)) } else { Err(wrong.join("; ")) }
}

/// Compares the subject: exactly one common name and the expected organization. Kubernetes uses them as user and group.
fn subject(expected: &Request, csr: &X509CertificationRequest<'_>) -> Option<String> {
    let subject = &csr.certification_request_info.subject;
    let mut found: Vec<(String, &str)> =
        subject.iter_attributes().map(|a| (a.attr_type().to_id_string(), a.as_str().unwrap_or_default())).collect();
    let group = expected.organization.as_deref().map(|o| (oid_registry::OID_X509_ORGANIZATION_NAME, o));
    let name = (oid_registry::OID_X509_COMMON_NAME, expected.common_name.as_str());
    let mut wanted: Vec<(String, &str)> =
        group.into_iter().chain([name]).map(|(oid, value)| (oid.to_id_string(), value)).collect();
    found.sort_unstable();
    wanted.sort_unstable();
    let group = expected.organization.as_ref().map_or_else(|| "no O".to_owned(), |o| format!("O={o}"));
    (found != wanted).then(|| {
        let subject = comment(&subject.to_string());
        format!("its subject is {subject}, expected CN={} and {group}", expected.common_name)
    })
}

/// The content of a request's extensions.
#[derive(Default)]
struct Extensions {
    sans: Vec<String>,
    usages: Vec<Usage>,
    other: Vec<String>,
}

impl Extensions {
    fn read(&mut self, oid: &str, extension: &ParsedExtension<'_>) {
        match extension {
            ParsedExtension::SubjectAlternativeName(names) => {
                for name in &names.general_names {
                    match name {
                        GeneralName::DNSName(name) => self.sans.push(name.to_ascii_lowercase()),
                        GeneralName::IPAddress(bytes) => match address(bytes) {
                            Some(address) => self.sans.push(address.to_string()),
                            None => self.other.push("an address of another length than 4 or 16 bytes".into()),
                        },
                        other => self.other.push(format!("the name {other}")),
                    }
                }
            }
            ParsedExtension::KeyUsage(usage) if usage.flags == DIGITAL_SIGNATURE => {}
            ParsedExtension::KeyUsage(usage) => self.other.push(format!("the key usage {usage}")),
            ParsedExtension::ExtendedKeyUsage(usage) => self.extended(usage),
            ParsedExtension::BasicConstraints(basic) if !basic.ca => {}
            ParsedExtension::BasicConstraints(_) => self.other.push("to be a CA".into()),
            _ => self.other.push(format!("the extension {oid}")),
        }
    }

    fn extended(&mut self, usage: &ExtendedKeyUsage<'_>) {
        if usage.server_auth {
            self.usages.push(Usage::ServerAuth);
        }
        if usage.client_auth {
            self.usages.push(Usage::ClientAuth);
        }
        let more = [
            (usage.any, "anyExtendedKeyUsage"),
            (usage.code_signing, "codeSigning"),
            (usage.email_protection, "emailProtection"),
            (usage.time_stamping, "timeStamping"),
            (usage.ocsp_signing, "OCSPSigning"),
        ];
        self.other.extend(more.into_iter().filter(|(set, _)| *set).map(|(_, name)| format!("the usage {name}")));
        self.other.extend(usage.other.iter().map(|oid| format!("the usage {}", oid.to_id_string())));
    }

    fn compare_within(self, expected: &Request) -> Vec<String> {
        let wanted: Vec<String> = expected.sans.iter().map(|n| plain(n)).collect();
        let mut wrong = Vec::new();
        if self.sans.is_empty() {
            wrong.push("it requests no alternative name".to_owned());
        }
        for name in self.sans.iter().filter(|name| !wanted.contains(name)) {
            wrong.push(format!("it requests the name {}, which the inventory does not list for it", comment(name)));
        }
        for usage in self.usages.iter().filter(|usage| !expected.usages.contains(usage)) {
            wrong.push(format!("it requests the usage {}", usage.openssl()));
        }
        wrong.extend(self.other.into_iter().map(|what| format!("it requests {}", comment(&what))));
        wrong
    }

    fn compare(mut self, expected: &Request) -> Vec<String> {
        let mut wanted: Vec<String> = expected.sans.iter().map(|n| plain(n)).collect();
        for names in [&mut wanted, &mut self.sans] {
            names.sort_unstable();
            names.dedup();
        }
        let (mut usages, mut expected_usages) = (self.usages, expected.usages.clone());
        usages.sort_unstable();
        expected_usages.sort_unstable();
        let list = |names: &[String]| if names.is_empty() { "none".into() } else { names.join(", ") };
        let words = |all: &[Usage]| list(&all.iter().map(|u| u.openssl().to_owned()).collect::<Vec<_>>());
        let mut wrong = Vec::new();
        if self.sans != wanted {
            let found = list(&self.sans);
            wrong.push(format!("it requests the alternative names {}, expected {}", comment(&found), list(&wanted)));
        }
        if usages != expected_usages {
            wrong.push(format!("it requests the usages {}, expected {}", words(&usages), words(&expected_usages)));
        }
        wrong.extend(self.other.into_iter().map(|what| format!("it requests {}", comment(&what))));
        wrong
    }
}

#[cfg(test)]
mod tests {
    use rcgen::{
        Attribute, BasicConstraints, CertificateParams, CustomExtension, DistinguishedName, DnType,
        ExtendedKeyUsagePurpose, IsCa, KeyPair, KeyUsagePurpose, SanType,
    };

    use super::super::requests::Authority;
    use super::*;

    type Tested = Result<(), Box<dyn std::error::Error>>;

    fn expected() -> Request {
        Request {
            name: "kubelet".into(),
            authority: Authority::Cluster,
            common_name: "system:node:w1".into(),
            organization: Some("system:nodes".into()),
            sans: vec!["w1".into(), "10.0.0.1".into()],
            usages: vec![Usage::ClientAuth],
            path: String::new(),
            kubeconfig: None,
        }
    }

    fn params() -> Result<CertificateParams, rcgen::Error> {
        let mut params = CertificateParams::new(expected().sans)?;
        params.distinguished_name = DistinguishedName::new();
        params.distinguished_name.push(DnType::OrganizationName, "system:nodes");
        params.distinguished_name.push(DnType::CommonName, "system:node:w1");
        params.key_usages = vec![KeyUsagePurpose::DigitalSignature];
        params.extended_key_usages = vec![ExtendedKeyUsagePurpose::ClientAuth];
        Ok(params)
    }

    #[test]
    fn expected_csr_is_accepted_and_surrounding_text_is_removed() -> Tested {
        let csr = params()?.serialize_request(&KeyPair::generate()?)?.pem()?;
        let found = checked_csr(&expected(), &format!("\u{1b}[2J#\n{csr}"))?;
        assert_eq!(found, csr.replace('\r', ""));
        Ok(())
    }

    #[test]
    fn csr_that_differs_from_expected_request_is_refused_with_reason() -> Tested {
        type Change = fn(&mut CertificateParams);
        let changes: [(&str, Change); 15] = [
            ("its subject is", |p| p.distinguished_name.push(DnType::OrganizationName, "system:masters")),
            ("its subject is", |p| p.distinguished_name.push(DnType::CommonName, "kubernetes-admin")),
            ("its subject is", |p| p.distinguished_name.push(DnType::OrganizationalUnitName, "system:masters")),
            ("its subject is", |p| {
                p.distinguished_name.push(DnType::CustomDnType(vec![2, 5, 4, 10, 1]), "system:masters");
            }),
            ("to be a CA", |p| p.is_ca = IsCa::Ca(BasicConstraints::Unconstrained)),
            ("the key usage", |p| p.key_usages.push(KeyUsagePurpose::KeyCertSign)),
            ("the key usage", |p| p.key_usages = vec![KeyUsagePurpose::CrlSign]),
            ("serverAuth", |p| p.extended_key_usages.push(ExtendedKeyUsagePurpose::ServerAuth)),
            ("anyExtendedKeyUsage", |p| p.extended_key_usages.push(ExtendedKeyUsagePurpose::Any)),
            ("usages none", |p| p.extended_key_usages.clear()),
            ("other.example", |p| p.subject_alt_names.extend("other.example".try_into().map(SanType::DnsName))),
            ("alternative names w1", |p| p.subject_alt_names.truncate(1)),
            ("the name", |p| p.subject_alt_names.extend("spiffe://x".try_into().map(SanType::URI))),
            ("1.2.3.4", |p| {
                p.custom_extensions.push(CustomExtension::from_oid_content(&[1, 2, 3, 4], vec![5, 0]));
            }),
            ("expected CN=system:node:w1", |p| p.distinguished_name = DistinguishedName::new()),
        ];
        for (says, change) in changes {
            let mut params = params()?;
            change(&mut params);
            let csr = params.serialize_request(&KeyPair::generate()?)?.pem()?;
            let why = checked_csr(&expected(), &csr).err().ok_or(says)?;
            assert!(why.contains(says), "{says}: {why}");
        }
        let password = Attribute { oid: &[1, 2, 840, 113_549, 1, 9, 7], values: vec![0x31, 3, 0x0c, 1, b'x'] };
        let csr = params()?.serialize_request_with_attributes(&KeyPair::generate()?, vec![password])?.pem()?;
        let why = checked_csr(&expected(), &csr).err().ok_or("password")?;
        assert!(why.contains("the attribute 1.2.840.113549.1.9.7"), "{why}");
        Ok(())
    }

    #[test]
    fn malformed_csr_or_csr_with_invalid_signature_is_refused() -> Tested {
        let key = KeyPair::generate()?;
        let csr = params()?.serialize_request(&key)?;
        let text = csr.pem()?;
        let mut other = csr.der().to_vec();
        let last = other.len() - 1;
        other[last] ^= 1;
        let certificate = params()?.self_signed(&key)?.pem();
        for bad in ["", "x", &text.repeat(2), &request_pem(&other), &certificate, &"A".repeat(LARGEST + 1)] {
            assert!(checked_csr(&expected(), bad).is_err(), "{bad:.80}");
        }
        let longer = [csr.der().as_ref(), &[0]].concat();
        assert!(checked_csr(&expected(), &request_pem(&longer)).is_err());
        Ok(())
    }
}
