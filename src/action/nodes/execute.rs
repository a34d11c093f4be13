//! Reads and changes node objects.

use crate::action::NodeMeta;
use crate::action::execute::cluster::kubectl;
use crate::action::execute::context::Context;
use crate::core::error::Result;
use crate::host::Answer;

/// Sets labels and taints of a node object, and removes taints.
pub(crate) async fn node_meta(ctx: &Context, host: &str, action: &NodeMeta) -> Result<()> {
    let NodeMeta { node, labels, taints, remove_taints, remove_labels } = action;
    let removed = remove_labels.iter().map(|key| format!("{key}-"));
    let pairs: Vec<String> = labels.iter().map(|(k, v)| format!("{k}={v}")).chain(removed).collect();
    if !pairs.is_empty() {
        let args = ["label", "node", node.as_str(), "--overwrite"].into_iter().chain(pairs.iter().map(String::as_str));
        ctx.must(host, kubectl(args), &format!("label node {node}")).await?;
    }
    if !taints.is_empty() {
        let args = ["taint", "node", node.as_str(), "--overwrite"].into_iter().chain(taints.iter().map(String::as_str));
        ctx.must(host, kubectl(args), &format!("taint node {node}")).await?;
    }
    for taint in remove_taints {
        let command = kubectl(["taint", "node", node, &format!("{taint}-")]);
        let output = ctx.run(host, &command).await?;
        // A missing taint is the planned state.
        if !output.ok() && !String::from_utf8_lossy(&output.stderr).contains("not found") {
            output.check(host, &command, &format!("remove a taint from node {node}"))?;
        }
    }
    Ok(())
}

/// The node object with this name in the first answer, which is a list of nodes.
pub(crate) fn node_object(answers: &[Answer], name: &str) -> Option<crate::cluster::kubeadm::NodeObject> {
    crate::cluster::state::node_object(answers.first()?, name)
}
