//! Creates keys and certificate signing requests on the node that uses them. No other program is needed there.

use std::collections::BTreeMap;
use std::fs::DirBuilder;
use std::io::ErrorKind;
use std::os::unix::fs::DirBuilderExt as _;
use std::path::{Path, PathBuf};

use rcgen::{CertificateParams, KeyPair, KeyUsagePurpose};
use rsa::pkcs1::DecodeRsaPrivateKey as _;
use rsa::pkcs8::{DecodePrivateKey as _, EncodePrivateKey as _, EncodePublicKey as _, LineEnding};

use secrecy::zeroize::Zeroizing;
use serde::{Deserialize, Serialize};

use crate::action::CreateKeys;
use crate::action::execute::context::Context;
use crate::action::execute::private_key::{generate_key, key_pair};
use crate::action::execute::program::{Program, Task};
use crate::cluster::kubeadm::{Request, checked_csr, purpose, subject};
use crate::cluster::state::SERVICE_ACCOUNTS;
use crate::core::error::{Context as _, Error, Result};
use crate::core::node_paths::NODE_KEYS;
use crate::core::write_private;
use crate::host::Script;
use crate::inventory::KeyAlgorithm;

const KEYS: Task = Task { verb: "keys", script: Script::MakeKeys, attempted: "create the keys" };

/// kubeadm before 1.22 accepts only RSA keys for service accounts. kubeadm itself uses this length.
pub(crate) const RSA_BITS: usize = 2048;

/// The keys and requests that a node has to create.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct KeyOrder {
    /// The directory for the files.
    pub dir: PathBuf,
    /// Whether to create the key pair for service account tokens too.
    pub service_accounts: bool,
    /// One key is created for each of these requests.
    pub requests: Vec<Request>,
    /// The algorithm of the new keys.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub algorithm: Option<KeyAlgorithm>,
}

/// The result of a [`KeyOrder`].
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
pub struct KeysMade {
    /// The names of the new keys.
    pub made: Vec<String>,
    /// The requests in PEM, by name.
    pub requests: BTreeMap<String, String>,
}

/// Lets this program create the keys on the host, and checks the requests.
pub(crate) async fn create(ctx: &Context, host: &str, action: &CreateKeys) -> Result<()> {
    let CreateKeys { requests, service_accounts } = action.clone();
    let order = KeyOrder {
        dir: NODE_KEYS.into(),
        service_accounts,
        requests,
        algorithm: ctx.inventory.certificates.key_algorithm,
    };
    let made: KeysMade = Program::of(ctx).await?.run(ctx, host, &KEYS, &order).await?;
    order.requests.iter().try_for_each(|r| expected_csr(host, r, made.requests.get(&r.name)).map(drop))
}

/// Returns the request that a node created when it is the expected one.
///
/// # Errors
/// `Refused`: it is another request. `Failed`: there is none.
pub(crate) fn expected_csr(host: &str, expected: &Request, csr: Option<&String>) -> Result<String> {
    let name = &expected.name;
    let csr = csr.ok_or_else(|| Error::failed(format!("the node created no request for {name}")).on(host))?;
    checked_csr(expected, csr).map_err(|why| {
        Error::refused(format!("the request {name} of the node is not the expected one: {why}")).on(host).hint(format!(
            "no request was written; find out who changed {NODE_KEYS} on the node, remove it there and run this command again"
        ))
    })
}

/// Creates the missing keys, and a request for each key. Existing keys are kept.
///
/// # Errors
/// A file cannot be written, or an existing file is not a key.
pub fn make_keys(order: &KeyOrder) -> Result<KeysMade> {
    DirBuilder::new()
        .recursive(true)
        .mode(0o700)
        .create(&order.dir)
        .context(|| format!("failed to create {}", order.dir.display()))?;
    let mut done = KeysMade::default();
    for request in &order.requests {
        let path = order.dir.join(format!("{}.key", request.name));
        let key = match crate::core::text::read(&path).map(Zeroizing::new) {
            Ok(text) => key_pair(&text).map_err(|_| {
                Error::failed(format!("{} is not a key that can sign requests", path.display()))
                    .hint("move it away: the next run creates a new one")
            })?,
            Err(e) if e.kind() == ErrorKind::NotFound => {
                let key =
                    generate_key(order.algorithm).context(|| format!("failed to create the key {}", path.display()))?;
                write_private(&path, Zeroizing::new(key.serialize_pem()).as_bytes())?;
                done.made.push(request.name.clone());
                key
            }
            Err(e) => return Err(Error::failed(format!("failed to read {}", path.display())).source(e)),
        };
        let text = csr(request, &key)?;
        write_private(&order.dir.join(format!("{}.csr", request.name)), text.as_bytes())?;
        done.requests.insert(request.name.clone(), text);
    }
    if order.service_accounts && service_accounts(&order.dir, order.algorithm)? {
        done.made.push(SERVICE_ACCOUNTS.into());
    }
    Ok(done)
}

fn csr(request: &Request, key: &KeyPair) -> Result<String> {
    let making = || format!("failed to create the request {}", request.name);
    let mut params = CertificateParams::new(request.sans.clone()).context(making)?;
    params.distinguished_name = subject(request);
    params.key_usages = vec![KeyUsagePurpose::DigitalSignature];
    params.extended_key_usages = request.usages.iter().map(purpose).collect();
    params.serialize_request(key).and_then(|r| r.pem()).context(making)
}

/// Creates the missing files of the key pair for service account tokens. Returns whether the private key is new. A
/// missing public key is derived from the private key.
fn service_accounts(dir: &Path, algorithm: Option<KeyAlgorithm>) -> Result<bool> {
    let (path, public) = (dir.join(format!("{SERVICE_ACCOUNTS}.key")), dir.join(format!("{SERVICE_ACCOUNTS}.pub")));
    if path.exists() && public.exists() {
        return Ok(false);
    }
    let making = || format!("failed to create the key {}", path.display());
    let (key, made) = match crate::core::text::read(&path).map(Zeroizing::new) {
        // A new key would invalidate every token that the existing key has signed.
        Ok(text) => (
            rsa::PrivateKey::from_pkcs8_pem(&text).or_else(|_| rsa::PrivateKey::from_pkcs1_pem(&text)).map_err(
                |_| {
                    Error::failed(format!("{} is not an RSA key", path.display())).hint(
                    "restore the key that signs the tokens, with its public key; or move it away: a new one is created",
                )
                },
            )?,
            false,
        ),
        Err(e) if e.kind() == ErrorKind::NotFound => {
            let key = rsa::PrivateKey::new(
                &mut getrandom::SysRng,
                algorithm.and_then(KeyAlgorithm::rsa_bits).unwrap_or(RSA_BITS),
            )
            .context(making)?;
            write_private(&path, key.to_pkcs8_pem(LineEnding::LF).context(making)?.as_bytes())?;
            (key, true)
        }
        Err(e) => return Err(Error::failed(format!("failed to read {}", path.display())).source(e)),
    };
    let text = rsa::PublicKey::from(&key).to_public_key_pem(LineEnding::LF).context(making)?;
    write_private(&public, text.as_bytes())?;
    Ok(made)
}

#[cfg(test)]
mod tests {
    use std::os::unix::fs::PermissionsExt as _;

    use rcgen::{BasicConstraints, CertificateSigningRequestParams, CertifiedIssuer, IsCa};

    use super::*;
    use crate::cluster::kubeadm::{requests, signed};
    use crate::inventory::parse;

    #[test]
    fn second_run_keeps_all_keys_and_the_signed_requests_are_valid()
    -> std::result::Result<(), Box<dyn std::error::Error>> {
        let text = "[cluster]\nname = \"t\"\nversion = \"1.30.0\"\n[endpoint]\nmode = \"first-node\"\n[[hosts]]\nname = \"NAME\"\naddress = \"10.0.0.1\"\nrole = \"control-plane\"\n";
        // The longest host name: the common name of its kubelet exceeds the limit of 64 characters in X.509.
        let text = text.replace("NAME", &format!("cp-1.{}.example.internal", "d".repeat(41)));
        let inv = parse(&text).map_err(|e| format!("{e:?}"))?.inventory;
        let dir = tempfile::tempdir()?;
        let wanted = requests(&inv, &inv.nodes()[0])?;
        let order =
            KeyOrder { dir: dir.path().join("pki"), service_accounts: true, requests: wanted.clone(), algorithm: None };
        let first = make_keys(&order)?;
        assert_eq!(first.made.len(), wanted.len() + 1);
        let read = |name: &str| std::fs::read_to_string(order.dir.join(name));
        let (key, accounts) = (read("apiserver.key")?, read("sa.key")?);
        let again = make_keys(&order)?;
        assert!(again.made.is_empty(), "{:?}", again.made);
        assert_eq!((read("apiserver.key")?, read("sa.key")?), (key, accounts.clone()));
        let public = read("sa.pub")?;
        std::fs::remove_file(order.dir.join("sa.pub"))?;
        assert!(make_keys(&order)?.made.is_empty());
        assert_eq!((read("sa.key")?, read("sa.pub")?), (accounts, public));
        for file in std::fs::read_dir(&order.dir)? {
            assert_eq!(file?.metadata()?.permissions().mode() & 0o777, 0o600);
        }
        assert_eq!(std::fs::metadata(&order.dir)?.permissions().mode() & 0o777, 0o700);

        let mut params = CertificateParams::new(Vec::new())?;
        params.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
        let ca = CertifiedIssuer::self_signed(params, KeyPair::generate()?)?;
        for request in &wanted {
            let csr = &again.requests[&request.name];
            assert!(!csr.contains("PRIVATE"));
            let mut asked = CertificateSigningRequestParams::from_pem(csr)?;
            asked.params.use_authority_key_identifier_extension = true;
            let cert = asked.signed_by(&ca)?.pem();
            // The key is still the same, so the certificate also matches the first request.
            signed(request, &ca.pem(), &first.requests[&request.name], &cert, 1_893_456_000)
                .map_err(|e| format!("{}: {e}", request.name))?;
        }
        Ok(())
    }
}
