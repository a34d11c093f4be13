//! Certificates that external CAs signed.

use std::time::Duration;

use crate::action::execute::ca::{content, secret};
use crate::action::execute::context::Context;
use crate::action::files::execute::write;
use crate::cluster::kubeadm::Placed;
use crate::cluster::state::{SERVICE_ACCOUNTS, place_words};
use crate::core::error::{Error, Result};
use crate::core::node_paths::NODE_KEYS;
use crate::host::Script;

const TIMEOUT: Duration = Duration::from_secs(60);

/// Copies the node's keys and certificates to the places where Kubernetes reads them.
pub(crate) async fn place(ctx: &Context, host: &str, placed: &[Placed]) -> Result<()> {
    let words = place_words(placed);
    let args: Vec<&str> = ["place", NODE_KEYS].into_iter().chain(words.iter().map(String::as_str)).collect();
    ctx.script(host, Script::PlaceCertificates, &args, TIMEOUT, "put the certificates into place").await.map(drop)
}

/// Copies the key for service account tokens from one control plane to another.
pub(crate) async fn share_service_accounts(ctx: &Context, host: &str, from: &str) -> Result<()> {
    let (key, public) = (format!("{NODE_KEYS}/{SERVICE_ACCOUNTS}.key"), format!("{NODE_KEYS}/{SERVICE_ACCOUNTS}.pub"));
    let none = || Error::failed("the key for service account tokens is missing").on(from);
    let private: secrecy::SecretString = content(ctx, from, &key).await?.ok_or_else(none)?.into();
    let text = content(ctx, from, &public).await?.ok_or_else(none)?;
    secret(ctx, host, &key, &private).await?;
    write(ctx, host, &public, &text, 0o600).await
}

#[cfg(test)]
mod tests {
    use std::process::Command;

    use super::*;

    /// Runs the real script in a temporary directory.
    #[test]
    #[ignore = "needs root or packages: tests/run --cluster"]
    fn check_reports_certificates_that_are_missing_or_differ_from_their_source()
    -> std::result::Result<(), Box<dyn std::error::Error>> {
        let dir = tempfile::tempdir()?;
        let at = |name: &str| dir.path().join(name).to_string_lossy().into_owned();
        for name in ["ca.crt", "a.crt", "a.key", "sa.key", "sa.pub"] {
            std::fs::write(at(name), format!("this is {name}\n"))?;
        }
        let config = |name: &str, pair: Option<String>| Placed::Config {
            name: "a".into(),
            path: at(name),
            server: "https://[::1]:6443".into(),
            user: "system:node:a".into(),
            cluster: "t".into(),
            pair,
        };
        let all = [
            Placed::Certificate { name: "ca".into(), path: at("out/ca.crt") },
            Placed::Pair { name: "a".into(), path: at("out/etcd/a") },
            Placed::ServiceAccounts { path: at("out/sa") },
            config("out/a.conf", None),
            config("out/k.conf", Some(at("out/etcd/a"))),
        ];
        let run = |mode: &str| -> std::result::Result<String, std::io::Error> {
            let from = dir.path().to_string_lossy().into_owned();
            let command = crate::host::Command::script(super::Script::PlaceCertificates, &[mode, &from]);
            let out = Command::new(&command.argv[0]).args(&command.argv[1..]).args(place_words(&all)).output()?;
            Ok(String::from_utf8_lossy(&out.stdout).into_owned() + &String::from_utf8_lossy(&out.stderr))
        };
        // The script also compares the owner of the files.
        let whoami = String::from_utf8_lossy(&Command::new("id").arg("-u").output()?.stdout).trim().to_owned();
        assert_eq!(whoami, "0", "this test needs root");
        assert_eq!(run("check")?.lines().count(), 7);
        assert_eq!((run("place")?.as_str(), run("check")?.as_str()), ("", ""));
        let text = std::fs::read_to_string(at("out/a.conf"))?;
        let yaml: serde_json::Value = yaml_serde::from_str(&text)?;
        assert_eq!(yaml["clusters"][0]["cluster"]["server"], "https://[::1]:6443");
        assert_eq!(yaml["users"][0]["user"]["client-key-data"], "dGhpcyBpcyBhLmtleQo=");
        assert_eq!(yaml["current-context"], "system:node:a@t");
        let link: serde_json::Value = yaml_serde::from_str(&std::fs::read_to_string(at("out/k.conf"))?)?;
        assert_eq!(link["users"][0]["user"]["client-key"], at("out/etcd/a.key"));
        std::fs::write(at("a.key"), "another\n")?;
        let said = run("check")?;
        assert!(said.contains("out/etcd/a.key") && said.contains("out/a.conf") && !said.contains("k.conf"), "{said}");
        std::fs::remove_file(at("a.key"))?;
        assert!(run("check")?.contains("a.key is not there"), "what the node lost is no reason to call it placed");
        Ok(())
    }
}
