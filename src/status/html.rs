//! The status as one HTML page that needs no network, no other file and no script.

use serde_json::json;

use super::components::ComponentRow;
use super::hosts::Health;
use super::model::{Status, short_time};
use super::picture::picture;
use crate::core::error::Result;
use crate::core::page;

/// Returns the page.
///
/// Errors: none that depend on the status, because the template is a constant.
pub fn html(status: &Status) -> Result<String> {
    let hosts: Vec<_> = status
        .hosts
        .iter()
        .map(|h| {
            json!({
                "name": h.name, "address": h.address, "role": h.role_name(), "pool": h.pool, "health": h.health.word(),
                "ready": h.ready, "kubelet": h.kubelet, "skew": h.skew, "days": h.certificate_days,
                "etcd": if h.etcd_leader { Some("leader") } else { h.etcd },
                "state": h.state_words(), "notes": h.notes(),
            })
        })
        .collect();
    let component = |c: &ComponentRow| {
        let problems: Vec<&String> = c.problems.iter().chain(&c.note).collect();
        json!({ "name": c.name, "namespace": c.namespace, "health": c.health.word(), "problems": problems })
    };
    let components: Vec<_> = status.components.iter().map(component).collect();
    let (health, words) = match status.health() {
        _ if status.stopped => (Health::Bad, "The cluster is stopped"),
        Health::Healthy => (Health::Healthy, "The cluster is healthy"),
        Health::Attention => (Health::Attention, "The cluster is healthy and needs attention"),
        Health::Bare | Health::Bad => (Health::Bad, "The cluster is not healthy"),
    };
    let mut facts: Vec<_> = status
        .outage
        .iter()
        .flat_map(|outage| [("Cause", outage.cause.clone()), ("Next", outage.next.clone())])
        .collect();
    facts.extend(status.dead_extensions.iter().map(|words| ("Extension of the API", words.clone())));
    facts.extend(status.unfinished.iter().map(|words| ("Unfinished", words.clone())));
    facts.extend([("API", status.api_words()), ("Kubernetes", status.version_words()), ("etcd", status.etcd_words())]);
    facts.extend(status.space_words().into_iter().map(|words| ("etcd space", words)));
    facts.push(("Certificates", status.certificate_words()));
    facts.extend(status.backup_words().into_iter().map(|words| ("Backup", words)));
    facts.extend(status.missing.iter().map(|words| ("Missing", words.clone())));
    facts.push(("Last operation", status.last_words()));
    let context = json!({
        "cluster": status.cluster, "checked_at": short_time(&status.checked_at), "inventory": status.inventory,
        "health": health.word(), "words": words,
        "facts": facts, "components": components,
        "picture": picture(status), "hosts": hosts, "drift": status.drift, "errors": status.errors,
        "tool": env!("CARGO_PKG_VERSION"),
    });
    page(include_str!("../../templates/status.html.tera"), context)
}
