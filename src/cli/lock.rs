//! `provision lock`: the leases of the hosts, and the Lease object

use std::path::Path;
use std::process::ExitCode;

use serde::Serialize;

use super::args::Global;
use super::confirm;
use super::operation::Operation;
use super::survey::{connect_some, load};
use crate::core::error::{Context as _, Error, Result};
use crate::engine::{Holder, LeaseObject, ask_lease};
use crate::host::{LeaseReply, LeaseRequest, LeaseState};
use crate::inventory::Inventory;
use crate::ops::Hosts;
use crate::report::Format;

/// The name of the Lease object in the output. No host can have it.
const OBJECT: &str = "lease/provision";

/// The lease of one host, or the Lease object.
#[derive(Serialize)]
struct Shown {
    name: String,
    #[serde(skip_serializing_if = "Option::is_none")]
    token: Option<u64>,
    /// Seconds until the lease expires. `None`: no operation holds it.
    #[serde(skip_serializing_if = "Option::is_none")]
    expires_in_s: Option<u64>,
    /// The operation that holds the lease, or held it last.
    #[serde(skip_serializing_if = "Option::is_none")]
    operation: Option<Holder>,
}

impl Shown {
    fn new(name: &str, reply: &LeaseReply) -> Self {
        let expires_in_s = (reply.state == LeaseState::Held).then_some(reply.left_s);
        Self {
            name: name.to_owned(),
            token: Some(reply.token),
            expires_in_s,
            operation: Holder::of(&reply.description),
        }
    }

    fn of_object(object: &LeaseObject) -> Self {
        let expires_in_s = Some(object.left_s()).filter(|left| *left > 0);
        Self { name: OBJECT.into(), token: None, expires_in_s, operation: Holder::of(&object.description()) }
    }

    fn line(&self) -> String {
        let by = self.operation.as_ref().map(Holder::words);
        match (self.expires_in_s, by) {
            (Some(left), by) => {
                format!("locked by {}; expires in {left} s", by.unwrap_or_else(|| "an unknown operation".into()))
            }
            (None, Some(by)) => format!("free; last locked by {by}"),
            (None, None) => "free".into(),
        }
    }
}

/// Connects to the hosts that answer, and sends each one the request. Also returns the Lease object, when the API
/// answers.
///
/// Errors: no host answers.
async fn request_all(
    inv: &Inventory,
    request: LeaseRequest<'_>,
    global: &Global,
) -> Result<(Vec<(String, Result<LeaseReply>)>, Option<LeaseObject>)> {
    let (hosts, mut errors): (Hosts, _) = connect_some(&inv.machines(), global).await;
    if hosts.is_empty() && !errors.is_empty() {
        return Err(errors.remove(0));
    }
    errors.iter().for_each(|error| eprintln!("Warning: {}", error.in_short()));
    let asked = hosts.iter().map(|(name, host)| async move { (name.clone(), ask_lease(host, request).await) });
    let planes: Vec<_> = inv.control_planes().iter().filter_map(|node| hosts.get(&node.name)).cloned().collect();
    Ok((futures::future::join_all(asked).await, LeaseObject::read(&planes).await))
}

pub(super) async fn show(path: &Path, global: &Global) -> Result<ExitCode> {
    let inv = load(path)?;
    let mut shown = Vec::new();
    let (replies, object) = request_all(&inv, LeaseRequest::Show, global).await?;
    for (name, reply) in replies {
        shown.push(Shown::new(&name, &reply?));
    }
    let object = object.as_ref().map(Shown::of_object);
    if global.format == Format::Json {
        let report = serde_json::json!({ "cluster": inv.cluster.name, "hosts": shown, "lease_object": object });
        println!("{report:#}");
        return Ok(ExitCode::SUCCESS);
    }
    shown.extend(object);
    let width = shown.iter().map(|s| s.name.len()).max().unwrap_or_default();
    for lease in shown {
        println!("{:width$}  {}", lease.name, lease.line());
    }
    Ok(ExitCode::SUCCESS)
}

/// Ends the lease on every host that answers.
pub(super) async fn end(path: &Path, confirmation: Option<&str>, global: &Global) -> Result<ExitCode> {
    let inv = load(path)?;
    let cluster = inv.cluster.name.as_str();
    let warning = format!("This ends the lock on cluster {cluster}. Its operation can then change no host any more.");
    confirm::typed(cluster, confirmation, &warning)?;
    let operation = Operation::begin("lock break", &inv, global)?;
    let work = async {
        let mut ended = Vec::new();
        let (replies, object) = request_all(&inv, LeaseRequest::Break, global).await?;
        for (name, reply) in replies {
            reply.context(|| format!("failed to end the lock on {name}; it has ended on: {}", ended.join(", ")))?;
            ended.push(name);
        }
        if let Some(object) = object.filter(|object| object.left_s() > 0) {
            if !object.end().await {
                let done = ended.join(", ");
                return Err(Error::failed(format!("failed to end the lock in {OBJECT}; it has ended on: {done}"))
                    .hint("run this command again, or wait until that lock expires"));
            }
            ended.push(OBJECT.into());
        }
        Ok(ended)
    };
    let result = operation.work(work).await;
    println!("the lock on cluster {cluster} has ended on {}", operation.end(result)?.join(", "));
    Ok(ExitCode::SUCCESS)
}
