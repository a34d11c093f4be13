//! Components of a control plane that the kubelet starts again and again.

use std::collections::BTreeMap;

use crate::core::node_paths::POD_LOG_DIR;
use crate::host::{Answer, Probe, Query};

/// After this number of further failed starts, a component is not expected to start any more. The kubelet waits 10, 20
/// and 40 s before them, which is longer than an API server waits for its etcd.
const FURTHER: u32 = 3;

/// The number of the last start of each component, and whether the component runs.
pub(crate) type Starts = BTreeMap<String, (u32, bool)>;

/// The probe for the starts of these components.
pub(crate) fn starts_probe(components: &[String]) -> Probe {
    let words: Vec<&str> = std::iter::once(POD_LOG_DIR).chain(components.iter().map(String::as_str)).collect();
    Query::Starts.probe(&words)
}

/// Reads the answer to [`starts_probe`]. `None` when the host did not answer.
pub(crate) fn starts(answer: &Answer) -> Option<Starts> {
    let stdout = answer.output().ok()?;
    let line = |line: &str| match *line.split_whitespace().collect::<Vec<_>>() {
        [name, last, state] => Some((name.to_owned(), (last.parse().ok()?, state == "runs"))),
        _ => None,
    };
    Some(stdout.lines().filter_map(line).collect())
}

/// The component that failed at every start since `before`, and the number of these failures.
pub(crate) fn failing<'a>(before: &Starts, now: &'a Starts) -> Option<(&'a str, u32)> {
    now.iter().find_map(|(name, (last, runs))| {
        let failed = last.saturating_sub(before.get(name)?.0);
        (!runs && failed >= FURTHER).then_some((name.as_str(), failed))
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    fn read(text: &str) -> Starts {
        starts(&Answer::Shell { code: 0, stdout: text.into(), stderr: String::new() }).unwrap_or_default()
    }

    #[test]
    fn component_is_failing_after_three_restarts_when_not_running() {
        let before = read("kube-apiserver 2 ended\nkube-scheduler 0 runs\n");
        for (now, expected) in [
            ("kube-apiserver 4 ended\n", None),
            ("kube-apiserver 5 runs\n", None),
            ("kube-apiserver 5 ended\n", Some(("kube-apiserver", 3))),
            ("kube-apiserver 2 ended\nkube-scheduler 3 ended\n", Some(("kube-scheduler", 3))),
            // The kubelet created another pod, which begins with 0.
            ("kube-apiserver 0 ended\n", None),
            ("etcd 9 ended\nkube-apiserver x ended\n\u{1b}[2J\n", None),
        ] {
            assert_eq!(failing(&before, &read(now)), expected, "{now}");
        }
        assert_eq!(starts(&Answer::Absent), None);
    }
}
