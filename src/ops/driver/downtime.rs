//! The last reading for the report of the applications that had no ready pod.

use std::time::Duration;

use super::recorder::Recorder;
use super::site::Site;
use crate::cluster::api::{Api, Pod, pods_of_namespace};

/// How long the reading may delay the end of a run. The user may have pressed Ctrl-C twice.
const ANSWER: Duration = Duration::from_secs(5);

/// Ends the outages of the applications that serve again. One that cannot be read stays open.
pub(super) async fn end_outages(site: &Site<'_>, recorder: &Recorder<'_>) {
    let Some(host) = site.facts.api_host.as_ref().and_then(|name| site.hosts.get(name)) else { return };
    let open = recorder.turns().outages.open();

    let read = async {
        for of_namespace in open.chunk_by(|one, next| one.namespace == next.namespace) {
            let Ok(pods) = Api(&**host).list::<Pod>(&pods_of_namespace(&of_namespace[0].namespace)).await else {
                return;
            };

            for application in of_namespace {
                let own: Vec<&Pod> = pods.iter().filter(|pod| pod.application() == *application).collect();
                recorder.turns().outages.observe(application, &own);
            }
        }
    };
    let _ = tokio::time::timeout(ANSWER, read).await;
}
