//! Whether the Secrets, ConfigMaps and claims of new pods exist. A running pod does not notice their deletion.

use std::collections::{BTreeMap, BTreeSet};

use super::model::{Cause, Outcome, Risk};
use super::scope::Disturbed;
use super::templates::Successors;
use crate::cluster::api::{Api, Reference, excerpt, names};
use crate::core::error::Result;

const REMEDY: &str = "create the object again, or remove it from the template of the application";

struct Need<'a> {
    disturbed: &'a Disturbed<'a>,
    reference: Reference,
    /// An operator may create the object together with the pod.
    is_certain: bool,
}

/// The applications whose new pods need an object that does not exist.
pub(super) async fn missing<'a>(api: Api<'_>, all: &'a [Disturbed<'a>], successors: &Successors) -> Result<Vec<Risk>> {
    let mut by_resource: BTreeMap<&str, Vec<Need<'_>>> = BTreeMap::new();
    for need in all.iter().flat_map(|disturbed| needs(disturbed, successors)) {
        by_resource.entry(need.reference.resource).or_default().push(need);
    }

    let mut risks = Vec::new();
    for (resource, needs) in by_resource {
        let namespaces: BTreeSet<&str> =
            needs.iter().map(|need| need.disturbed.application.namespace.as_str()).collect();
        let existing = names(api, resource, &namespaces).await?;

        for Need { disturbed, reference, is_certain } in needs {
            if !existing.contains(&format!("{}/{}", disturbed.application.namespace, reference.name)) {
                let outcome = if is_certain { Outcome::StaysDown } else { Outcome::MayStayDown };
                let reason = format!("its new pods need {resource}/{}, which does not exist", excerpt(&reference.name));
                risks.push(disturbed.risk(outcome, Cause::Reference, reason, REMEDY));
            }
        }
    }
    Ok(risks)
}

fn needs<'a>(disturbed: &'a Disturbed<'a>, successors: &Successors) -> Vec<Need<'a>> {
    let successor = successors.get(&disturbed.application);
    let references = successor.map_or(&disturbed.newest.references, |successor| &successor.references);

    let need =
        |reference: &Reference| Need { disturbed, reference: reference.clone(), is_certain: successor.is_some() };
    references.iter().map(need).collect()
}
