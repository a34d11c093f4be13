//! The connections to jump hosts that all hosts share. A password of a jump host may be a code that is valid once.

use std::collections::BTreeMap;
use std::sync::Arc;

use tokio::sync::Mutex;

use super::Session;
use crate::core::error::Result;
use crate::inventory::Jump;

/// A jump host with those before it, and the user of its login.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
struct Route {
    jumps: Vec<Jump>,
    user: String,
}

#[derive(Default)]
enum LastLogin {
    #[default]
    None,
    Failed,
    Succeeded(Arc<Session>),
}

#[derive(Default)]
pub(super) struct SharedJumps(Mutex<BTreeMap<Route, Arc<Mutex<LastLogin>>>>);

impl SharedJumps {
    /// The connection to the last of `jumps`. It awaits `login` only when there is no open one.
    pub(super) async fn open(
        &self,
        jumps: &[Jump],
        user: &str,
        login: impl Future<Output = Result<Arc<Session>>>,
    ) -> Result<Arc<Session>> {
        let route = Route { jumps: jumps.to_vec(), user: user.to_owned() };
        let slot = Arc::clone(self.0.lock().await.entry(route).or_default());
        let mut last = slot.lock().await;

        match &*last {
            LastLogin::Succeeded(session) if !session.handle().is_closed() => Ok(Arc::clone(session)),
            LastLogin::Failed => {
                // One after the other, each host would wait for the time limit of a jump host that is down.
                drop(last);
                let session = login.await?;
                *slot.lock().await = LastLogin::Succeeded(Arc::clone(&session));
                Ok(session)
            }
            LastLogin::None | LastLogin::Succeeded(_) => {
                *last = LastLogin::Failed;
                let session = login.await?;
                *last = LastLogin::Succeeded(Arc::clone(&session));
                Ok(session)
            }
        }
    }
}
