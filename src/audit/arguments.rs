//! The arguments with which the manifest of a static pod starts its program.

use serde_json::Value;

/// Arguments whose values add up when they are repeated. Of the others, the last one counts.
const LISTS: [&str; 5] = [
    "authorization-mode",
    "disable-admission-plugins",
    "enable-admission-plugins",
    "feature-gates",
    "tls-cipher-suites",
];

/// The names and values of the arguments, in their order.
pub(super) struct Arguments(Vec<(String, String)>);

impl Arguments {
    /// `None` when the manifest does not show them: it is no pod, another program starts the component, or etcd has a
    /// file in their place.
    pub(super) fn read(manifest: &str, component: &str) -> Option<Self> {
        let pod: Value = crate::core::limits::yaml::from_str(manifest).ok()?;
        let containers = pod["spec"]["containers"].as_array()?;
        let container = containers.iter().find(|c| c["name"] == component).or(containers.first())?;
        let list = |key: &str| container[key].as_array().into_iter().flatten();
        let words: Vec<&str> = list("command").chain(list("args")).map(Value::as_str).collect::<Option<_>>()?;
        let first = words.first()?;
        if !first.starts_with('-') && first.rsplit('/').next() != Some(component) {
            return None;
        }
        let variable = |entry: &Value| {
            let name = entry["name"].as_str()?.strip_prefix("ETCD_").filter(|_| component == "etcd")?;
            Some((name.to_lowercase().replace('_', "-"), entry["value"].as_str()?.to_owned()))
        };
        let mut all: Vec<(String, String)> = list("env").filter_map(variable).collect();
        for (at, word) in words.iter().enumerate().filter(|(_, word)| word.starts_with('-')) {
            let next = words.get(at + 1).copied().filter(|next| !next.starts_with('-'));
            let (name, value) = word.split_once('=').unwrap_or((word, next.unwrap_or("true")));
            all.push((name.trim_start_matches('-').replace('_', "-"), value.to_owned()));
        }
        Some(Self(all)).filter(|all| all.value("config-file").is_none())
    }

    /// `None` when the argument is not set.
    pub(super) fn value(&self, name: &str) -> Option<String> {
        let all: Vec<&str> = self.0.iter().filter(|(n, _)| n == name).map(|(_, value)| value.as_str()).collect();
        let last = all.last()?;
        Some(if LISTS.contains(&name) { all.join(",") } else { (*last).to_owned() })
    }
}
