//! Shows and ends the leases of the hosts, and the Lease object.

use serde::Serialize;

use super::driver::recorder::Recorder;
use super::{Consent, Env, Given};
use crate::core::error::{Context as _, Error, Result};
use crate::engine::{Holder, LeaseObject, ask_lease};
use crate::host::{LeaseReply, LeaseRequest, LeaseState};
use crate::inventory::Inventory;

/// The name of the Lease object in the output. No host can have it.
const OBJECT: &str = "lease/provision";

/// The lease of one host, or the Lease object.
#[derive(Serialize)]
pub struct Shown {
    pub name: String,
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

    /// Who holds the lease, in words.
    #[must_use]
    pub fn line(&self) -> String {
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
    env: &Env,
    inv: &Inventory,
    request: LeaseRequest<'_>,
) -> Result<(Vec<(String, Result<LeaseReply>)>, Option<LeaseObject>)> {
    let hosts = env.connect_any(&inv.machines()).await?;
    let asked = hosts.iter().map(|(name, host)| async move { (name.clone(), ask_lease(host, request).await) });
    let planes: Vec<_> = inv.control_planes().iter().filter_map(|node| hosts.get(&node.name)).cloned().collect();
    Ok((futures::future::join_all(asked).await, LeaseObject::read(&planes).await))
}

/// The leases of the hosts that answer, and the Lease object.
pub async fn show(env: &Env, inv: &Inventory) -> Result<(Vec<Shown>, Option<Shown>)> {
    let (replies, object) = request_all(env, inv, LeaseRequest::Show).await?;
    let shown = replies.into_iter().map(|(name, reply)| Ok(Shown::new(&name, &reply?)));
    Ok((shown.collect::<Result<_>>()?, object.as_ref().map(Shown::of_object)))
}

/// Ends the lease on every host that answers, and returns their names. `name` is the value of `--confirm`.
pub async fn end(env: &Env, inv: &Inventory, name: Option<String>) -> Result<Vec<String>> {
    const COMMAND: &str = "lock break";
    let cluster = inv.cluster.name.as_str();
    let warning = format!("This ends the lock on cluster {cluster}. Its operation can then change no host any more.");
    Consent::typed(cluster).get(COMMAND, &Given { yes: false, name }, &*env.console, Some(&warning))?;
    let operation = Recorder::begin(env, inv, COMMAND, None)?;
    let work = async {
        let mut ended = Vec::new();
        let (replies, object) = request_all(env, inv, LeaseRequest::Break).await?;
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
    operation.end(result).await
}
