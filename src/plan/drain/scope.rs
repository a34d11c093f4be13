//! What the steps of a plan do to the pods, for its forecast. Pure.

use std::collections::{BTreeMap, HashMap};

use crate::action::{Action, Impact, PublishCas, ReplaceTokens};
use crate::cluster::drain::forecast::{Restarts, Scope};
use crate::cluster::rotation::Workloads;
use crate::core::PhaseId;
use crate::inventory::Unfinished;
use crate::plan::model::Step;

/// The drains and restarts of these steps. A node that is drained twice counts with its first wave.
pub fn drain_scope<'a>(steps: impl IntoIterator<Item = &'a Step>) -> Scope {
    let mut scope = Scope::default();
    // Drains are in one wave when they come after the same number of other drains in a row.
    let mut drains_until: HashMap<&str, usize> = HashMap::new();
    let mut waves: BTreeMap<(PhaseId, usize), usize> = BTreeMap::new();

    for step in steps {
        let mut drains = step.needs.iter().filter_map(|id| drains_until.get(id.as_str())).copied().max().unwrap_or(0);
        if let Some(node) = drained(step) {
            let next = waves.len();
            let wave = *waves.entry((step.phase, drains)).or_insert(next);
            scope.waves.entry(node.clone()).or_insert(wave);
            drains += 1;
        }

        drains_until.insert(step.id.as_str(), drains);
        add_details(&mut scope, step);
    }
    scope
}

fn drained(step: &Step) -> Option<&String> {
    match &step.action {
        Action::Drain(drain) => Some(&drain.node),
        Action::Evacuate(evacuate) => Some(&evacuate.node),
        _ => None,
    }
}

fn add_details(scope: &mut Scope, step: &Step) {
    match &step.action {
        Action::Drain(drain) if drain.unfinished == Unfinished::Skip => _ = scope.optional.insert(drain.node.clone()),
        Action::Evacuate(evacuate) => _ = scope.leaving.insert(evacuate.node.clone()),
        Action::ImportImage(image) => {
            _ = scope.imports.entry(step.host.clone()).or_default().insert(image.name.clone())
        }
        Action::KubeadmJoin(_) => scope.adds_node = true,
        Action::KubeadmUpgrade(_) => scope.is_upgrade = true,
        Action::PublishCas(PublishCas { workloads, .. }) | Action::ReplaceTokens(ReplaceTokens { workloads })
            if step.action.impact() == Impact::Workloads =>
        {
            scope.restarts = if *workloads == Workloads::Restart { Restarts::All } else { Restarts::System };
        }
        _ => {}
    }
}
