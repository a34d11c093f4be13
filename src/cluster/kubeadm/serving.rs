//! The requests of kubelets for serving certificates, as the API returns them. Pure.

use std::collections::BTreeSet;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use serde_json::{Value, json};

use super::csr::checked_csr_within;
use super::requests::Request;
use crate::core::escape::comment;

/// The maximum size of a CertificateSigningRequest in bytes. A kubelet's has about 2 KB.
const LARGEST: usize = 16 * 1024;
/// The maximum length of a reason. The text of a request can be part of it.
const LONGEST: usize = 240;
const SIGNER: &str = "kubernetes.io/kubelet-serving";
/// The groups of a kubelet that has logged in with its client certificate.
const GROUPS: [&str; 2] = ["system:authenticated", "system:nodes"];
/// The usages that the signer accepts (pkg/apis/certificates/helpers.go of kubernetes/kubernetes). Kubelets before 1.27
/// add [`FOR_RSA`].
const USAGES: [&str; 2] = ["digital signature", "server auth"];
const FOR_RSA: &str = "key encipherment";

/// Compares the CertificateSigningRequest `name` with what the inventory lists for the node, and returns the same object
/// with an approval. `text` is the object as JSON. Neither the node, which wrote the request, nor the control plane that
/// returned the object is trusted.
///
/// # Errors
/// Why the request is not approved.
pub(crate) fn approval(expected: &Request, name: &str, text: &str) -> Result<String, String> {
    evaluate(expected, name, text).map_err(|mut why| {
        if let Some((end, _)) = why.char_indices().nth(LONGEST) {
            why.truncate(end);
            why.push_str("...");
        }
        why
    })
}

fn evaluate(expected: &Request, name: &str, text: &str) -> Result<String, String> {
    if text.len() >= LARGEST {
        return Err(format!("it has {LARGEST} bytes or more"));
    }
    let mut object: Value = serde_json::from_str(text).map_err(|_| "it is not JSON".to_owned())?;
    let field = |path: &str| object.pointer(path).and_then(Value::as_str).unwrap_or_default();
    let all = |path: &str| -> Option<BTreeSet<&str>> {
        object.pointer(path)?.as_array()?.iter().map(Value::as_str).collect()
    };
    let kind = (field("/apiVersion"), field("/kind"), field("/metadata/name"));
    if kind != ("certificates.k8s.io/v1", "CertificateSigningRequest", name) {
        return Err("it is another object".into());
    }
    // The API server approves an object without a version whatever it contains by then.
    if field("/metadata/uid").is_empty() || field("/metadata/resourceVersion").is_empty() {
        return Err("it has no uid or no version".into());
    }
    if field("/spec/signerName") != SIGNER {
        return Err(format!("it is for the signer {}", comment(field("/spec/signerName"))));
    }
    if field("/spec/username") != expected.common_name {
        return Err(format!("{} created it, not {}", comment(field("/spec/username")), expected.common_name));
    }
    if all("/spec/groups") != Some(GROUPS.into()) {
        return Err(format!("its user has other groups than {}", GROUPS.join(" and ")));
    }
    let usages = all("/spec/usages").map(|mut usages| {
        usages.remove(FOR_RSA);
        usages
    });
    if usages != Some(USAGES.into()) {
        return Err(format!("it requests other usages than {}", USAGES.join(" and ")));
    }
    let decided = object.pointer("/status/conditions").and_then(Value::as_array).is_some_and(|c| !c.is_empty());
    if decided || !field("/status/certificate").is_empty() {
        return Err("it is not pending".into());
    }
    let request = STANDARD.decode(field("/spec/request")).ok().and_then(|bytes| String::from_utf8(bytes).ok());
    checked_csr_within(expected, &request.ok_or("its request is not text")?)?;
    let condition = json!({
        "type": "Approved",
        "status": "True",
        "reason": "InInventory",
        "message": "provision compared the request with the inventory",
    });
    let root = object.as_object_mut().ok_or("it is not an object")?;
    root.insert("status".into(), json!({ "conditions": [condition] }));
    Ok(object.to_string())
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;
    use rcgen::{
        BasicConstraints, CertificateParams, DistinguishedName, DnType, ExtendedKeyUsagePurpose, IsCa, KeyPair, SanType,
    };

    use super::super::requests::serving_request;
    use super::*;
    use crate::inventory::parse;

    type Tested = Result<(), Box<dyn std::error::Error>>;

    fn expected() -> Request {
        let text = "[cluster]\nname = \"t\"\nversion = \"1.36.3\"\n[network]\npods = [\"10.244.0.0/16\", \"fd01::/56\"]\n\
                    services = [\"10.96.0.0/16\", \"fd02::/112\"]\n[endpoint]\nmode = \"haproxy\"\n\
                    [[hosts]]\nname = \"cp1\"\naddress = \"10.0.0.1\"\nsecond_address = \"fd00::1\"\nrole = \"control-plane\"\n\
                    [[hosts]]\nname = \"w1\"\naddress = \"10.0.0.2\"\nsecond_address = \"fd00::2\"\nrole = \"worker\"\n";
        let inv = parse(text).unwrap_or_else(|e| panic!("{e:?}")).inventory;
        serving_request(&inv, &inv.nodes()[1])
    }

    fn params(names: &[&str]) -> Result<CertificateParams, rcgen::Error> {
        let mut params = CertificateParams::new(names.iter().map(|n| (*n).to_owned()).collect::<Vec<_>>())?;
        params.distinguished_name = DistinguishedName::new();
        params.distinguished_name.push(DnType::OrganizationName, "system:nodes");
        params.distinguished_name.push(DnType::CommonName, "system:node:w1");
        Ok(params)
    }

    fn object(params: &CertificateParams) -> Result<Value, rcgen::Error> {
        let pem = params.serialize_request(&KeyPair::generate()?)?.pem()?;
        Ok(json!({
            "apiVersion": "certificates.k8s.io/v1",
            "kind": "CertificateSigningRequest",
            "metadata": { "name": "csr-1", "uid": "u", "resourceVersion": "7" },
            "spec": {
                "signerName": SIGNER,
                "username": "system:node:w1",
                "groups": ["system:nodes", "system:authenticated"],
                "usages": ["digital signature", "server auth"],
                "request": STANDARD.encode(pem),
            },
            "status": {},
        }))
    }

    fn why(object: &Value) -> String {
        approval(&expected(), "csr-1", &object.to_string()).err().unwrap_or_default()
    }

    #[test]
    fn valid_kubelet_serving_csr_is_approved_without_other_changes() -> Tested {
        for names in [&["w1", "10.0.0.2", "fd00::2"][..], &["w1", "10.0.0.2"], &["10.0.0.2"]] {
            let mut before = object(&params(names)?)?;
            before["spec"]["usages"] = json!(["key encipherment", "server auth", "digital signature"]);
            let after: Value = serde_json::from_str(&approval(&expected(), "csr-1", &before.to_string())?)?;
            assert_eq!((&after["metadata"], &after["spec"]), (&before["metadata"], &before["spec"]));
            assert_eq!(after["status"]["conditions"][0]["type"], "Approved");
        }
        Ok(())
    }

    #[test]
    fn csr_object_with_other_signer_user_groups_or_usages_is_refused() -> Tested {
        let good = object(&params(&["w1", "10.0.0.2"])?)?;
        assert_eq!(why(&good), "");
        let changes = [
            ("/apiVersion", json!("certificates.k8s.io/v1beta1"), "another object"),
            ("/metadata/name", json!("csr-2"), "another object"),
            ("/metadata/resourceVersion", json!(""), "no version"),
            ("/metadata/uid", json!(null), "no uid"),
            ("/spec/signerName", json!("kubernetes.io/kube-apiserver-client"), "the signer"),
            ("/spec/username", json!("system:node:cp1"), "system:node:cp1 created it"),
            ("/spec/username", json!("a\u{1b}[2J"), "a\\u{1b}[2J created it"),
            ("/spec/groups", json!(["system:masters", "system:nodes", "system:authenticated"]), "other groups"),
            ("/spec/groups", json!(["system:authenticated"]), "other groups"),
            ("/spec/usages", json!(["digital signature", "server auth", "client auth"]), "other usages"),
            ("/spec/usages", json!(["digital signature"]), "other usages"),
            ("/spec/usages", json!(["digital signature", 1, "server auth"]), "other usages"),
            ("/spec/request", json!("*"), "not text"),
            ("/status", json!({ "conditions": [{ "type": "Denied" }] }), "not pending"),
            ("/metadata/uid", json!("u".repeat(LARGEST)), "bytes or more"),
        ];
        for (path, value, says) in changes {
            let mut changed = good.clone();
            *changed.pointer_mut(path).ok_or(path)? = value;
            assert!(why(&changed).contains(says), "{path}: {}", why(&changed));
        }
        for text in ["", "{}", "[]", "null", "{\"spec\":", "7"] {
            assert!(approval(&expected(), "csr-1", text).is_err(), "{text}");
        }
        Ok(())
    }

    #[test]
    fn serving_csr_for_names_outside_the_inventory_is_refused_with_reason() -> Tested {
        type Change = fn(&mut CertificateParams);
        let changes: [(&str, Change); 9] = [
            ("the name cp1", |p| p.subject_alt_names.extend("cp1".try_into().map(SanType::DnsName))),
            ("the name 10.0.0.1", |p| p.subject_alt_names.push(SanType::IpAddress([10, 0, 0, 1].into()))),
            ("URI", |p| p.subject_alt_names.extend("spiffe://x".try_into().map(SanType::URI))),
            ("a@b", |p| p.subject_alt_names.extend("a@b".try_into().map(SanType::Rfc822Name))),
            ("no alternative name", |p| p.subject_alt_names.clear()),
            ("its subject is", |p| p.distinguished_name.push(DnType::OrganizationName, "system:masters")),
            ("its subject is", |p| p.distinguished_name.push(DnType::CommonName, "system:node:cp1")),
            ("to be a CA", |p| p.is_ca = IsCa::Ca(BasicConstraints::Unconstrained)),
            ("the usage clientAuth", |p| p.extended_key_usages = vec![ExtendedKeyUsagePurpose::ClientAuth]),
        ];
        for (says, change) in changes {
            let mut params = params(&["w1", "10.0.0.2"])?;
            change(&mut params);
            let said = why(&object(&params)?);
            assert!(said.contains(says), "{says}: {said}");
        }
        // A reason stays short, whatever the request contains.
        let many: Vec<String> = (0..200).map(|n| format!("host{n}")).collect();
        let said = why(&object(&params(&many.iter().map(String::as_str).collect::<Vec<_>>())?)?);
        assert!(said.len() <= LONGEST + 3 && said.contains("the name host0"), "{said}");
        Ok(())
    }

    proptest! {
        /// Only the names of the node's own entry are approved, in any combination and order.
        #[test]
        fn serving_csr_is_approved_only_for_names_of_its_node(
            names in prop::sample::subsequence(
                vec!["w1", "10.0.0.2", "fd00::2", "cp1", "10.0.0.1", "fd00::1", "w1.example", "*.w1", "localhost"],
                1..9,
            ),
        ) {
            let own = ["w1", "10.0.0.2", "fd00::2"];
            let object = params(&names).and_then(|params| object(&params)).map_err(|e| TestCaseError::fail(e.to_string()))?;
            prop_assert_eq!(why(&object).is_empty(), names.iter().all(|name| own.contains(name)), "{:?}", names);
        }
    }
}
