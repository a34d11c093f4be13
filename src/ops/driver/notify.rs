//! Tells a webhook about the begin and the end of operations.

use std::time::Duration;

use ring::hmac;
use serde_json::Value;

use crate::core::error::{Context as _, Error, Result};
use crate::core::secret::SecretText;
use crate::inventory::Inventory;
use crate::oci::http::{Refused, builder, certificates};

const TIMEOUT: Duration = Duration::from_secs(5);
/// Shorter parts of a URL are no secret.
const SHORTEST_TOKEN: usize = 8;
/// The pauses before each further attempt.
const PAUSES: [Duration; 2] = [Duration::from_millis(500), Duration::from_secs(2)];

/// A webhook.
#[derive(Clone)]
pub struct Webhook {
    url: String,
    secret: Option<SecretText>,
    client: reqwest::Client,
}

impl Webhook {
    /// The webhook of the inventory, if it has one.
    ///
    /// Errors (`Invalid`): the variable with its secret is not set, or its CA cannot be read.
    pub fn of(inv: &Inventory) -> Result<Option<Self>> {
        let Some(url) = &inv.notify.webhook else { return Ok(None) };
        let secret = |name: &String| {
            std::env::var(name).ok().filter(|value| !value.is_empty()).map(SecretText::from).ok_or_else(|| {
                Error::invalid(format!("the environment variable {name} is not set"))
                    .hint("it holds the secret with which [notify] signs its messages")
            })
        };
        let secret = inv.notify.secret_env.as_ref().map(secret).transpose()?;
        let ca = inv.notify.ca_file.as_ref().map(|file| certificates(&inv.locate(file))).transpose()?;
        let client = builder(ca.unwrap_or_default())?.timeout(TIMEOUT).build();
        let client = client.context(|| "failed to set up HTTP".into())?;
        Ok(Some(Self { url: url.clone(), secret, client }))
    }

    /// Sends a message. The header `X-Provision-Signature` has its HMAC-SHA256 with the secret.
    ///
    /// Errors: the server did not accept it, also after two more attempts.
    pub async fn send(&self, message: &Value) -> Result<()> {
        let body = message.to_string();
        let mut pauses = PAUSES.iter();
        loop {
            let mut request = self.client.post(&self.url).header("Content-Type", "application/json").body(body.clone());
            if let Some(secret) = &self.secret {
                request = request.header("X-Provision-Signature", signature(secret, &body));
            }
            // The URL may contain a token.
            let error = match request.send().await {
                Ok(answer) if answer.status().is_success() => return Ok(()),
                Ok(answer) => {
                    Error::failed(self.without_token(&Refused::read(&self.url, answer).await.attempted("it")))
                }
                Err(error) => Error::failed("it did not answer").source(error.without_url()),
            };
            match pauses.next() {
                Some(pause) => tokio::time::sleep(*pause).await,
                None => return Err(error).context(|| "failed to notify the webhook".into()),
            }
        }
    }

    /// A server may repeat the path of the request in its reason.
    fn without_token(&self, reason: &str) -> String {
        let parts = self.url.split(['/', '?', '&', '=', ':', '@']).filter(|part| part.len() >= SHORTEST_TOKEN);
        parts.fold(reason.to_owned(), |reason, part| reason.replace(part, "..."))
    }
}

/// The message as a sentence, which Slack, Mattermost and Rocket.Chat post. An error may have the text of a node, so each
/// value is code, in which nothing is a link or a mention.
pub(super) fn chat_text(message: &Value) -> String {
    let code = |key: &str| {
        let text = message[key].as_str().unwrap_or_default().split_whitespace().collect::<Vec<_>>().join(" ");
        format!("`{:.1000}`", text.replace('`', "'").replace('<', "‹"))
    };
    let [command, cluster, user, host] = ["command", "cluster", "user", "host"].map(code);

    let event = message["event"].as_str().unwrap_or_default();
    let cause = if message["error"].is_string() { format!(": {}", code("error")) } else { String::new() };
    format!("{command} of cluster {cluster} by {user} on {host} has {event}{cause}")
}

fn signature(secret: &SecretText, body: &str) -> String {
    let key = hmac::Key::new(hmac::HMAC_SHA256, secret.expose().as_bytes());
    let tag = hmac::sign(&key, body.as_bytes());
    let hex: String = tag.as_ref().iter().map(|byte| format!("{byte:02x}")).collect();
    format!("sha256={hex}")
}

#[cfg(test)]
mod tests {
    use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};

    use super::*;

    /// The second example of RFC 4231.
    #[test]
    fn webhook_signature_is_an_hmac_sha256() {
        let secret = SecretText::from("Jefe".to_owned());
        assert_eq!(
            signature(&secret, "what do ya want for nothing?"),
            "sha256=5bdcc146bf60754e6a042426089575c75a003f089d2739839dec58b964ec3843"
        );
    }

    #[test]
    fn text_for_a_chat_has_no_mention_outside_of_code() {
        let message = serde_json::json!({
            "event": "failed", "command": "apply", "cluster": "shop", "user": "ops", "host": "jump",
            "error": "w1: `@all`\n<!channel>",
        });
        let text = "`apply` of cluster `shop` by `ops` on `jump` has failed: `w1: '@all' ‹!channel>`";
        assert_eq!(chat_text(&message), text);
    }

    #[tokio::test]
    async fn refusal_of_a_webhook_has_its_reason_without_the_token() -> Result<()> {
        let listener = tokio::net::TcpListener::bind("127.0.0.1:0").await.context(|| "bind".into())?;
        let address = listener.local_addr().context(|| "address".into())?;
        tokio::spawn(async move {
            while let Ok((mut stream, _)) = listener.accept().await {
                let _ = stream.read(&mut [0; 4096]).await;
                let reply = "HTTP/1.1 400 Bad Request\r\nContent-Length: 24\r\nConnection: close\r\n\r\nno channel at s3cr3t0k3n";
                let _ = stream.write_all(reply.as_bytes()).await;
                let _ = stream.read_to_end(&mut Vec::new()).await;
            }
        });

        let client = builder(Vec::new())?.build().context(|| "client".into())?;
        let webhook = Webhook { url: format!("http://{address}/hooks/s3cr3t0k3n"), secret: None, client };
        let report = webhook.send(&Value::Null).await.err().map(|error| error.report()).unwrap_or_default();
        assert!(report.contains("400 Bad Request: no channel at ...") && !report.contains("s3cr3t"), "{report}");
        Ok(())
    }

    /// Answers two requests on loopback, the first one with an error, and returns the second one.
    async fn second_request(listener: tokio::net::TcpListener) -> std::io::Result<String> {
        let mut last = String::new();
        for answer in ["503 Service Unavailable", "200 OK"] {
            let (mut stream, _) = listener.accept().await?;
            let mut text = String::new();
            while !text.ends_with('}') {
                let mut bytes = [0; 4096];
                let count = stream.read(&mut bytes).await?;
                text += &String::from_utf8_lossy(&bytes[..count]);
            }
            let reply = format!("HTTP/1.1 {answer}\r\nContent-Length: 0\r\nConnection: close\r\n\r\n");
            stream.write_all(reply.as_bytes()).await?;
            last = text;
        }
        Ok(last)
    }

    #[tokio::test]
    async fn webhook_message_is_signed_and_retried_after_an_error() -> Result<()> {
        let listener = tokio::net::TcpListener::bind("127.0.0.1:0").await.context(|| "bind".into())?;
        let address = listener.local_addr().context(|| "address".into())?;
        let mut inv = crate::inventory::parse(crate::inventory::SAMPLE).unwrap_or_else(|d| panic!("{d:?}")).inventory;
        inv.notify.webhook = Some(format!("http://{address}/hook"));
        let webhook = Webhook {
            secret: Some(SecretText::from("Jefe".to_owned())),
            ..Webhook::of(&inv)?.into_iter().next().unwrap_or_else(|| panic!("a webhook"))
        };
        let message = serde_json::json!({ "event": "started" });
        let (received, sent) = tokio::join!(second_request(listener), webhook.send(&message));
        sent?;
        let received = received.context(|| "receive".into())?;
        assert!(received.starts_with("POST /hook "), "{received}");
        assert!(
            received.contains(&format!(
                "x-provision-signature: {}",
                signature(&SecretText::from("Jefe".to_owned()), &message.to_string())
            )),
            "{received}"
        );
        inv.notify.secret_env = Some("PROVISION_NO_SUCH_SECRET".into());
        assert!(Webhook::of(&inv).is_err_and(|e| e.report().contains("PROVISION_NO_SUCH_SECRET is not set")));
        Ok(())
    }
}
