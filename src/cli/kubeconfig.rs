//! `provision kubeconfig`

use std::process::ExitCode;
use std::time::Duration;

use secrecy::ExposeSecret as _;

use super::args::Global;
use super::args_access::Kubeconfig;
use super::operation::Operation;
use super::survey::{connect_some, load};
use crate::cluster::facts::{self, gather};
use crate::cluster::kubeadm::{certificate_credentials, login_credentials, with_user};
use crate::core::error::{Error, Result};
use crate::core::version::KubeVersion;
use crate::core::write_private;
use crate::inventory::Inventory;
use crate::ops::Hosts;
use crate::ops::access::credentials;

/// The first minor version that limits the lifetime of a client certificate.
const LIMITED: u32 = 22;

/// The name of the user in a kubeconfig for everyone with an account at the identity provider.
const LOGIN: &str = "login";

const COMMAND: &str = "kubeconfig";

/// Writes a kubeconfig: an administrator's, that of a person with a new certificate, or one for logins with the identity
/// provider. The journal records it.
pub(super) async fn kubeconfig(args: &Kubeconfig, global: &Global) -> Result<ExitCode> {
    let inv = load(&args.inventory.inventory)?;
    let operation = Operation::begin(COMMAND, &inv, global)?;
    let making = async {
        let (hosts, errors) = connect_some(&inv.control_planes(), global).await;
        operation.uses(&hosts);
        operation.note(purpose(args));
        let admin = admin_conf(&inv, &hosts, errors).await?;
        match (&args.user, &args.group) {
            _ if args.login => {
                let oidc = inv.security.oidc.as_ref().ok_or_else(|| {
                    Error::invalid("the inventory names no identity provider")
                        .hint("set issuer and client_id in [security.oidc], and run apply")
                })?;
                with_user(&admin, LOGIN, login_credentials(oidc))
            }
            (Some(user), Some(group)) => personal(&inv, &operation, &admin, (user, group, args.ttl), global).await,
            _ => Ok(admin),
        }
    };
    let result = operation.work(making).await;
    let text = operation.end(result)?;
    if args.out.as_os_str() == "-" {
        print!("{text}");
        return Ok(ExitCode::SUCCESS);
    }
    write_private(&args.out, text.as_bytes())?;
    eprintln!("wrote {}", args.out.display());
    Ok(ExitCode::SUCCESS)
}

/// Which access the command gives, for the journal.
fn purpose(args: &Kubeconfig) -> String {
    match (&args.user, &args.group) {
        _ if args.login => "a kubeconfig without credentials, for the identity provider".to_owned(),
        (Some(user), Some(group)) => {
            format!("a certificate for the user {user} of the group {group}, valid for {} s", args.ttl.as_secs())
        }
        _ => "the administrator's kubeconfig, which has all permissions".to_owned(),
    }
}

/// The kubeconfig of a person: the user, the group, and how long the certificate is valid.
async fn personal(
    inv: &Inventory,
    operation: &Operation,
    admin: &str,
    (user, group, ttl): (&str, &str, Duration),
    global: &Global,
) -> Result<String> {
    if inv.certificates.is_external() {
        return Err(Error::refused("the cluster has external CAs, so it cannot sign certificates for people")
            .hint("sign a client certificate with the CA of the site: CN is the user, O the group"));
    }
    if inv.cluster.version.parse::<KubeVersion>()?.minor < LIMITED {
        return Err(Error::refused(format!(
            "Kubernetes {} signs every client certificate for a year",
            inv.cluster.version
        ))
        .hint("short-lived certificates need Kubernetes 1.22 or later"));
    }
    let (hosts, _) = connect_some(&inv.control_planes(), global).await;
    let facts = gather(inv, &hosts, global.concurrency).await?;
    let api_host = facts.api_host.ok_or_else(|| Error::failed("no control plane answers"))?;
    let ctx = operation.context(inv, &hosts, None);
    let new = credentials(&ctx, &api_host, user, group, ttl).await?;
    with_user(admin, user, certificate_credentials(&new.certificate, new.key.expose_secret()))
}

/// The text of an administrator's kubeconfig, which is a secret.
pub(super) async fn fetch(inv: &Inventory, global: &Global) -> Result<String> {
    let (hosts, errors) = connect_some(&inv.control_planes(), global).await;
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
