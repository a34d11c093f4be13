//! Creates kubeconfigs.

use std::time::Duration;

use secrecy::ExposeSecret as _;

use super::access::credentials;
use super::driver::recorder::Recorder;
use super::{Env, Hosts};
use crate::cluster::facts;
use crate::cluster::kubeadm::{certificate_credentials, login_credentials, with_user};
use crate::core::error::{Error, Result};
use crate::inventory::Inventory;

/// The first minor version that limits the lifetime of a client certificate.
const LIMITED: u32 = 22;

/// The name of the user in a kubeconfig for everyone with an account at the identity provider.
const LOGIN: &str = "login";

/// Who uses a kubeconfig.
#[derive(Debug, Clone, Copy)]
pub enum Holder<'a> {
    Administrator,
    /// Everyone with an account at the identity provider.
    Login,
    /// A person with a new certificate that is valid for `ttl`.
    Person {
        user: &'a str,
        group: &'a str,
        ttl: Duration,
    },
}

/// The text of a kubeconfig, which is a secret. The journal records which access it gives.
pub async fn kubeconfig(env: &Env, inv: &Inventory, holder: Holder<'_>) -> Result<String> {
    let operation = Recorder::begin(env, inv, "kubeconfig", None)?;
    let making = async {
        let (hosts, errors) = env.connect_some(&inv.control_planes()).await;
        operation.uses(&hosts);
        operation.note(match holder {
            Holder::Administrator => "the administrator's kubeconfig, which has all permissions".to_owned(),
            Holder::Login => "a kubeconfig without credentials, for the identity provider".to_owned(),
            Holder::Person { user, group, ttl } => {
                format!("a certificate for the user {user} of the group {group}, valid for {} s", ttl.as_secs())
            }
        });
        let admin = admin_conf(inv, &hosts, errors).await?;
        match holder {
            Holder::Administrator => Ok(admin),
            Holder::Login => {
                let oidc = inv.security.oidc.as_ref().ok_or_else(|| {
                    Error::invalid("the inventory names no identity provider")
                        .hint("set issuer and client_id in [security.oidc], and run apply")
                })?;
                with_user(&admin, LOGIN, login_credentials(oidc, &inv.login_scopes()))
            }

            Holder::Person { user, group, ttl } => {
                may_sign(inv)?;
                let api_host = env.gather(inv, &hosts).await?.api_host;
                let api_host = api_host.ok_or_else(|| Error::failed("no control plane answers"))?;
                let new = credentials(&operation.context(inv, &hosts, None), &api_host, user, group, ttl).await?;
                with_user(&admin, user, certificate_credentials(&new.certificate, new.key.expose_secret()))
            }
        }
    };
    let result = operation.work(making).await;
    operation.end(result).await
}

/// Refuses a cluster that cannot sign a short-lived certificate.
fn may_sign(inv: &Inventory) -> Result<()> {
    if inv.certificates.is_external() {
        return Err(Error::refused("the cluster has external CAs, so it cannot sign certificates for people")
            .hint("sign a client certificate with the CA of the site: CN is the user, O the group"));
    }
    if inv.cluster.version.parsed()?.minor < LIMITED {
        return Err(Error::refused(format!(
            "Kubernetes {} signs every client certificate for a year",
            inv.cluster.version
        ))
        .hint("short-lived certificates need Kubernetes 1.22 or later"));
    }

    Ok(())
}

/// An administrator's kubeconfig without a journal, for a lab.
pub async fn of_lab(env: &Env, inv: &Inventory) -> Result<String> {
    let (hosts, errors) = env.connect_some(&inv.control_planes()).await;
    admin_conf(inv, &hosts, errors).await
}

/// `errors` are those of the control planes that are not among `hosts`.
async fn admin_conf(inv: &Inventory, hosts: &Hosts, mut errors: Vec<Error>) -> Result<String> {
    match facts::kubeconfig(inv, hosts).await? {
        Some(text) => Ok(text),
        None => Err(errors
            .pop()
            .unwrap_or_else(|| Error::failed("no control plane has an admin.conf"))
            .hint("`provision status` shows which control planes answer")),
    }
}
