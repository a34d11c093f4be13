//! Refuses hidden characters in strings that no other rule refuses. This is the last rule.

use serde_json::Value;

use crate::core::escape::is_hidden;
use crate::inventory::Severity;
use crate::inventory::file::redact::shown;
use crate::inventory::file::tree::{Finding, Path, each};

/// Places where a string may have several lines: values that are passed on unchanged, and shell commands. `*` matches
/// one key or index. Everything below such a place is included.
const SEVERAL_LINES: [&[&str]; 10] = [
    &["files", "*", "content"],
    &["files", "*", "run"],
    &["hooks", "*", "command"],
    &["kubeadm", "patches", "*", "patch"],
    &["charts", "*", "values"],
    &["kube_proxy", "config"],
    &["kubelet", "config"],
    &["platform", "*", "*"],
    &["runtime", "containerd_config"],
    &["upgrade", "gates", "*", "command"],
];

/// Refuses hidden characters in every string and key of `json`. A place that already has an error gets no second one.
pub(super) fn check(json: &Value, found: &mut Vec<Finding>) {
    let mut own = Vec::new();
    each(json, &mut |path, value| {
        let key = path.last().map(String::as_str).unwrap_or_default();
        if let Some(c) = key.chars().find(|c| is_hidden(*c)) {
            let mut finding = hidden(path.clone(), &format!("the key \"{}\"", shown(key)), c, false);
            finding.on_key = true;
            own.push(finding);
        }
        if let Value::String(text) = value {
            let lines = has_several_lines(path);
            // A file with Windows line endings has them in its strings too.
            let text = if lines { text.replace("\r\n", "\n") } else { text.clone() };
            if let Some(c) = text.chars().find(|c| is_hidden(*c) && !(lines && matches!(c, '\n' | '\t'))) {
                own.push(hidden(path.clone(), "this string", c, lines));
            }
        }
        true
    });
    own.retain(|f| !found.iter().any(|other| other.severity == Severity::Error && other.path == f.path));
    found.append(&mut own);
}

fn has_several_lines(path: &[String]) -> bool {
    SEVERAL_LINES.iter().any(|place| {
        path.len() >= place.len() && place.iter().zip(path).all(|(wanted, part)| *wanted == "*" || *wanted == part)
    })
}

fn hidden(path: Path, what: &str, c: char, lines: bool) -> Finding {
    let name = match c {
        '\n' => "a newline".to_owned(),
        '\t' => "a tab".to_owned(),
        c => format!("the hidden character U+{:04X}", u32::from(c)),
    };
    let kind = if lines { "controls other than newline and tab" } else { "controls" };
    Finding::error(path, format!("{what} contains {name}"), format!("remove it: {kind} are not allowed here"))
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn hidden_characters_are_reported_in_every_string_and_key() {
        let json = json!({
            "a": {"b\n": "x", "c": ["ok", "x\u{202e}y"]},
            "charts": [{"values": {"text": "two\r\nlines\tok", "bad": "\u{85}"}, "name": "a\tb"}],
            "upgrade": {"gates": [{"command": "a\nb", "url": "a\nb"}]},
        });
        let mut found = vec![Finding::error(vec!["a".into(), "b\n".into()], "said", "said")];
        check(&json, &mut found);
        let paths: Vec<String> = found.iter().map(|f| f.path.join("/")).collect();
        let wanted = ["a/b\n", "a/c/1", "charts/0/name", "charts/0/values/bad", "upgrade/gates/0/url"];
        assert_eq!(paths, wanted);
    }
}
