//! The arguments and other settings that a step changes, as a difference to the record on its host. Pure.

use std::collections::BTreeSet;

use serde_json::Value;

use crate::action::Action;
use crate::cluster::state::files::file::text;
use crate::core::limits::yaml;
use crate::host::Answer;
use crate::plan::output::description::flatten;
use crate::plan::output::textdiff::mask;

/// One line for each setting that is removed (`-`) or added (`+`). Without a record, all settings count as added. `None`
/// for other actions, and when the record already has the settings.
pub(in crate::plan) fn settings_diff(action: &Action, answers: &[Answer]) -> Option<String> {
    let record = |at: usize| answers.get(at).and_then(text).unwrap_or_default();
    let diff = match action {
        Action::ControlPlaneSettings(settings) => changed(&record(0), &settings.wanted),
        Action::KubeletSettings(settings) => changed(&record(0), &settings.wanted),
        Action::ProxySettings(settings) => changed(&record(1), &settings.wanted),
        Action::UploadSettings(settings) => {
            changed(&record(1), &settings.control_plane) + &changed(&record(2), &settings.kubelet)
        }
        _ => return None,
    };
    Some(diff).filter(|diff| !diff.is_empty())
}

fn changed(record: &str, wanted: &str) -> String {
    let (mut before, after) = (settings(record), settings(wanted));
    // Without a tag, the step leaves the image of etcd to the upgrade.
    let is_tag = |line: &String| line.starts_with("etcdTag: ");
    if !after.iter().any(is_tag) {
        before.retain(|line| !is_tag(line));
    }
    let line = |setting: &String| {
        let sign = if after.contains(setting) { '+' } else { '-' };
        format!("{sign}{}\n", mask(setting))
    };
    before.symmetric_difference(&after).map(line).collect()
}

/// Each setting on one line, like `extraArgs.kube-apiserver.v: 2`. A text that cannot be read has none.
fn settings(text: &str) -> BTreeSet<String> {
    let all: Value = yaml::from_str(text).ok().filter(Value::is_object).unwrap_or_default();
    flatten("", &all).into_iter().map(|field| format!("{}: {}", field.path, field.text.replace('\n', "\\n"))).collect()
}
