//! Changes the cordon of a node and the annotations of provision in one request, so that a run that is killed leaves no
//! cordon without the record of who set it.

use serde_json::{Map, Value};

use crate::action::execute::context::Context;
use crate::cluster::api::Resource;
use crate::cluster::drain::disturbed::Record;
use crate::cluster::kubeadm::{CORDONED_BY, DISTURBED, LEAVING, MARK_PREFIX, UPGRADING_TO};
use crate::cluster::state::nodes::repair::{REPAIR_BY, REPAIR_REASON, Repair};
use crate::core::error::{Error, Result};

/// The parts of a node object that a turn changes.
pub(crate) struct Marks {
    is_cordoned: bool,
    annotations: Map<String, Value>,
}

impl Marks {
    fn set(&mut self, name: &str, value: &str) {
        self.annotations.insert(format!("{MARK_PREFIX}{name}"), value.into());
    }

    fn remove(&mut self, name: &str) -> Option<Value> {
        self.annotations.remove(&format!("{MARK_PREFIX}{name}"))
    }

    /// Begins a turn. A cordon that the site has set stays after it.
    pub(crate) fn cordon(&mut self, version: &str) {
        self.set(UPGRADING_TO, version);
        if !self.is_cordoned {
            // A node that was uncordoned with kubectl still has the record of its repair.
            self.forget_repair();
            self.set(CORDONED_BY, "upgrade");
            self.is_cordoned = true;
        }
    }

    pub(crate) fn uncordon(&mut self) {
        if self.remove(CORDONED_BY).is_some() {
            self.is_cordoned = false;
        }
    }

    pub(crate) fn record_applications(&mut self, record: &Record) {
        self.set(DISTURBED, &record.text());
    }

    pub(crate) fn forget_applications(&mut self) {
        self.remove(DISTURBED);
    }

    pub(crate) fn end_turn(&mut self) {
        self.uncordon();
        self.remove(UPGRADING_TO);
    }

    /// Ends a turn, and leaves the node cordoned. To every later turn this is a cordon of the site, which stays.
    pub(crate) fn take_out(&mut self, repair: &Repair) {
        self.end_turn();
        self.forget_applications();

        self.set(REPAIR_BY, &repair.by);
        self.set(REPAIR_REASON, &repair.reason);
        self.is_cordoned = true;
    }

    pub(crate) fn bring_back(&mut self) {
        self.forget_repair();
        self.is_cordoned = false;
    }

    fn forget_repair(&mut self) {
        self.remove(REPAIR_BY);
        self.remove(REPAIR_REASON);
    }

    /// Whether the node is cordoned for a turn or a removal that has not ended.
    fn is_held(&self) -> bool {
        let has = |name: &&str| self.annotations.contains_key(&format!("{MARK_PREFIX}{name}"));
        self.is_cordoned && [CORDONED_BY, LEAVING].iter().any(has)
    }

    /// Begins a removal. The record of an earlier run stays.
    pub(crate) fn leave(&mut self) {
        let by = if self.is_cordoned { "others" } else { "us" };
        self.annotations.entry(format!("{MARK_PREFIX}{LEAVING}")).or_insert(by.into());
        self.is_cordoned = true;
    }

    /// Cancels a removal.
    pub(crate) fn stay(&mut self) {
        if self.remove(LEAVING).is_some_and(|by| by == "us") {
            self.is_cordoned = false;
        }
    }
}

type Change<'a> = &'a (dyn Fn(&mut Marks) + Send + Sync);

/// Changes a node object. The change is repeated when another client has written the object meanwhile.
pub(crate) async fn edit(ctx: &Context, through: &str, node: &str, attempted: &str, change: Change<'_>) -> Result<()> {
    ctx.patiently().until(|| edit_once(ctx, through, node, attempted, change)).await
}

async fn edit_once(ctx: &Context, through: &str, node: &str, attempted: &str, change: Change<'_>) -> Result<()> {
    let path = Resource::NODES.all().join(node);
    let object: Option<Value> = ctx.api(through)?.get(&path).await?;
    let Some(mut object) = object.filter(|object| object["metadata"].is_object() && object["spec"].is_object()) else {
        return Err(Error::failed(format!("failed to {attempted}: the cluster has no such node")).on(through));
    };

    let mut marks = Marks {
        is_cordoned: object["spec"]["unschedulable"] == true,
        annotations: object["metadata"]["annotations"].as_object().cloned().unwrap_or_default(),
    };
    change(&mut marks);

    // A request without an answer may have its effect.
    let is_held = marks.is_held();
    ctx.turns().cordoned.extend(is_held.then(|| node.to_owned()));

    object["spec"]["unschedulable"] = marks.is_cordoned.into();
    object["metadata"]["annotations"] = marks.annotations.into();
    ctx.put(through, &path, &object, attempted).await?;

    if !is_held {
        ctx.turns().cordoned.remove(node);
    }
    Ok(())
}
