//! Sends log messages to a server over TLS.

use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use rustls::pki_types::ServerName;
use tokio::io::AsyncWriteExt as _;
use tokio::net::TcpStream;
use tokio_rustls::TlsConnector;

use crate::core::error::{Context as _, Error, Result};
use crate::oci::http::{certificates, tls_config};

const TIMEOUT: Duration = Duration::from_secs(30);

/// Sends syslog messages to `server`, a name or address with a port, as RFC 5425 describes. `ca` is a PEM file with
/// certificates to trust besides those of the system.
pub async fn send_syslog(server: &str, ca: Option<&Path>, messages: &[String]) -> Result<()> {
    let host = server.rsplit_once(':').map_or(server, |(host, _)| host).trim_matches(['[', ']']);
    let name = ServerName::try_from(host.to_owned())
        .map_err(|e| Error::invalid(format!("`{server}` is not a name or address with a port")).source(e))?;
    let mut config = tls_config(ca.map(certificates).transpose()?.unwrap_or_default())?;
    config.alpn_protocols.clear();
    let sending = async {
        let stream = TcpStream::connect(server).await?;
        let mut stream = TlsConnector::from(Arc::new(config)).connect(name, stream).await?;
        for message in messages {
            stream.write_all(format!("{} {message}", message.len()).as_bytes()).await?;
        }
        stream.flush().await?;
        stream.shutdown().await
    };
    let hint = "check the address, and that the server's CA is in --ca";
    match tokio::time::timeout(TIMEOUT, sending).await {
        Ok(sent) => sent.context(|| format!("failed to send the journal to {server}")).map_err(|e| e.hint(hint)),
        Err(_) => Err(Error::failed(format!("{server} did not accept the journal within 30 s")).hint(hint)),
    }
}
