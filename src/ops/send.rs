//! Sends log messages to a server over TLS.

use std::io;
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use rustls::pki_types::ServerName;
use tokio::io::AsyncWriteExt as _;
use tokio::net::TcpStream;
use tokio::time::timeout;
use tokio_rustls::TlsConnector;
use tokio_rustls::client::TlsStream;

use crate::core::error::{Context as _, Error, Result};
use crate::inventory::ClientCertificate;
use crate::oci::http::{certificates, tls_config_as};

const TIMEOUT: Duration = Duration::from_secs(30);
/// How long a server gets to refuse the client. Some do that after the handshake, by closing the connection.
const REFUSAL: Duration = Duration::from_secs(1);

/// Sends syslog messages to `server`, a name or address with a port, as RFC 5425 describes. `ca` is a PEM file with
/// certificates to trust besides those of the system, and `own` is presented to a server that requests a certificate.
pub async fn send_syslog(
    server: &str,
    ca: Option<&Path>,
    own: Option<&ClientCertificate>,
    messages: &[String],
) -> Result<()> {
    let host = server.rsplit_once(':').map_or(server, |(host, _)| host).trim_matches(['[', ']']);
    let name = ServerName::try_from(host.to_owned())
        .map_err(|e| Error::invalid(format!("`{server}` is not a name or address with a port")).source(e))?;
    let mut config = tls_config_as(ca.map(certificates).transpose()?.unwrap_or_default(), own)?;
    config.alpn_protocols.clear();

    let failed = || format!("failed to send the journal to {server}");
    let connecting =
        async { TlsConnector::from(Arc::new(config)).connect(name, TcpStream::connect(server).await?).await };
    let how_to_log_in =
        "if the server requires a client certificate, pass one that it accepts with --tls-cert and --tls-key";
    let stream = in_time(connecting).await.context(failed);
    let stream =
        stream.map_err(|e| e.hint("check the address, and that the server's CA is in --ca").hint(how_to_log_in))?;
    in_time(deliver(stream, messages)).await.context(failed).map_err(|e| e.hint(how_to_log_in))
}

/// Syslog has no acknowledgement. A server that has read all messages closes the connection after the client, and not before.
async fn deliver(mut stream: TlsStream<TcpStream>, messages: &[String]) -> io::Result<()> {
    for message in messages {
        stream.write_all(format!("{} {message}", message.len()).as_bytes()).await?;
    }
    stream.flush().await?;

    if let Ok(ended) = timeout(REFUSAL, end_of(&mut stream)).await {
        return ended.and(Err(io::Error::other("the server has closed the connection, and may have stored nothing")));
    }
    stream.shutdown().await?;
    end_of(&mut stream).await
}

async fn end_of(stream: &mut TlsStream<TcpStream>) -> io::Result<()> {
    match tokio::io::copy(stream, &mut tokio::io::sink()).await {
        // Not each server ends TLS before it ends TCP.
        Err(error) if error.kind() == io::ErrorKind::UnexpectedEof => Ok(()),
        copied => copied.map(drop),
    }
}

async fn in_time<T>(work: impl Future<Output = io::Result<T>>) -> io::Result<T> {
    let late = |_| Err(io::Error::other(format!("the server did not answer within {} s", TIMEOUT.as_secs())));
    timeout(TIMEOUT, work).await.unwrap_or_else(late)
}
