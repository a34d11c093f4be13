//! Fetches a blob from a registry or a [relay](super::Relay) into the content store of this host.

use std::io::Write as _;
use std::os::unix::fs::PermissionsExt as _;
use std::path::PathBuf;
use std::time::Duration;

use reqwest::{Client, ClientBuilder, Response, StatusCode};
use rustls::pki_types::CertificateDer;
use rustls::pki_types::pem::PemObject as _;
use secrecy::SecretString;
use serde::{Deserialize, Serialize};
use sha2::{Digest as _, Sha256};

use crate::core::Digest;
use crate::core::error::{Context as _, Error, Result};
use crate::oci::http::{Login, Settings, authorized, builder};

/// The time limit for a connection. A firewall that drops packets costs this much.
const CONNECT: Duration = Duration::from_secs(4);
/// How long a server may send nothing.
const SILENCE: Duration = Duration::from_secs(15);

/// A blob and its source. It has secrets.
#[derive(Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Fetch {
    /// The URL of the blob.
    pub url: String,
    /// The digest of the blob.
    pub digest: Digest,
    /// The size in bytes.
    pub size: u64,
    /// The directory of the blobs.
    pub store: PathBuf,
    /// The kind of server.
    pub server: Server,
}

/// A server of blobs.
#[derive(Serialize, Deserialize)]
#[serde(rename_all = "kebab-case", deny_unknown_fields)]
pub enum Server {
    /// Another host. Only its certificate is trusted, and redirects are not followed.
    Relay { certificate: String, ticket: String },
    /// The registry of the site, with its CA in PEM and the header of the login.
    Registry { ca: Option<String>, login: Option<String> },
}

fn certificates(pem: &str) -> Result<Vec<CertificateDer<'static>>> {
    CertificateDer::pem_slice_iter(pem.as_bytes()).collect::<Result<_, _>>().context(|| "failed to read the CA".into())
}

impl Fetch {
    /// Stores the blob under its digest.
    ///
    /// Errors: the server does not send exactly this blob, or it cannot be written. The store is unchanged then.
    pub async fn run(&self) -> Result<()> {
        let mut answer = self.request().await?;
        let writing = || format!("failed to write to {}", self.store.display());
        std::fs::create_dir_all(&self.store).context(writing)?;
        // An upload over SSH removes old files with such a name.
        let prefix = format!(".{}.provision-", self.digest.hex());
        let mut file = tempfile::Builder::new().prefix(&prefix).tempfile_in(&self.store).context(writing)?;
        let (mut hash, mut size) = (Sha256::new(), 0);
        while let Some(bytes) = answer.chunk().await.context(|| "the transfer broke off".into())? {
            size += bytes.len() as u64;
            if size > self.size {
                return Err(Error::failed("the server sent more than the blob"));
            }
            hash.update(&bytes);
            file.write_all(&bytes).context(writing)?;
        }
        if Digest::from_hash(&hash.finalize()) != self.digest {
            return Err(Error::failed("the server sent other content than that of the digest"));
        }
        file.as_file().set_permissions(std::fs::Permissions::from_mode(0o444)).context(writing)?;
        file.persist(self.store.join(self.digest.hex())).map(drop).context(writing)
    }

    fn client(&self) -> Result<Client> {
        let failed = || "failed to set up HTTPS".to_owned();
        let client = match &self.server {
            Server::Registry { ca, .. } => builder(certificates(ca.as_deref().unwrap_or_default())?)?,
            Server::Relay { certificate, .. } => {
                crate::oci::tls_init();
                let mut roots = rustls::RootCertStore::empty();
                roots.add_parsable_certificates(certificates(certificate)?);
                let tls = rustls::ClientConfig::builder_with_provider(crate::oci::tls_provider().into())
                    .with_safe_default_protocol_versions()
                    .context(failed)?
                    .with_root_certificates(roots)
                    .with_no_client_auth();
                ClientBuilder::new().tls_backend_preconfigured(tls).redirect(reqwest::redirect::Policy::none())
            }
        };
        client.no_proxy().connect_timeout(CONNECT).read_timeout(SILENCE).build().context(failed)
    }

    async fn request(&self) -> Result<Response> {
        let client = self.client()?;
        let get = async |login: Option<&SecretString>| {
            let request = login.into_iter().fold(client.get(&self.url), authorized);
            request.send().await.map_err(|e| Error::failed("the server does not answer").source(e.without_url()))
        };
        let own = match &self.server {
            Server::Relay { ticket, .. } => Some(ticket),
            Server::Registry { login, .. } => login.as_ref(),
        };
        let own = own.map(|text| SecretString::from(text.as_str()));
        let mut answer = get(own.as_ref()).await?;
        if answer.status() == StatusCode::UNAUTHORIZED && matches!(self.server, Server::Registry { .. }) {
            let login = Login {
                client: client.clone(),
                settings: Settings::Sources,
                registry: "of the site",
                secure: self.url.starts_with("https://"),
                user: None,
                own,
                scopes: &[],
                scope_of_challenge: true,
            };
            let token = login.answer(answer.headers()).await.map_err(|_| Error::failed("the login was refused"))?;
            answer = get(Some(&token)).await?;
        }
        match answer.status() {
            StatusCode::OK => Ok(answer),
            status => Err(Error::failed(format!("the server answered {status}"))),
        }
    }
}
