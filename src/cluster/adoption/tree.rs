//! Compares configurations and command lines.

use serde_json::{Map, Value};

/// The settings of a configuration.
pub(super) type Settings = Map<String, Value>;

/// The parts of `have` that `base` lacks or has with another value. Objects are compared key by key, lists as a whole.
pub(super) fn added(base: &Value, have: &Value) -> Settings {
    let differing = |(key, value): (&String, &Value)| match (&base[key], value) {
        (_, Value::Null) => None,
        (base @ Value::Object(_), Value::Object(_)) => {
            Some((key.clone(), Value::Object(Some(added(base, value)).filter(|inner| !inner.is_empty())?)))
        }
        (base, _) => (base != value).then(|| (key.clone(), value.clone())),
    };
    have.as_object().into_iter().flatten().filter_map(differing).collect()
}

/// The paths at which two values differ, each with both values. An empty object equals a missing one.
pub(super) fn differences<'a>(path: &str, a: &'a Value, b: &'a Value) -> Vec<(String, &'a Value, &'a Value)> {
    if ![a, b].iter().all(|value| value.is_object() || value.is_null()) {
        return if a == b { Vec::new() } else { vec![(path.to_owned(), a, b)] };
    }
    let keys: std::collections::BTreeSet<&String> =
        [a, b].into_iter().filter_map(Value::as_object).flat_map(Map::keys).collect();
    let below = |key: &String| if path.is_empty() { key.clone() } else { format!("{path}.{key}") };
    keys.into_iter().flat_map(|key| differences(&below(key), &a[key], &b[key])).collect()
}

/// Removes the value at this path, and the objects that become empty.
pub(super) fn take(settings: &mut Settings, path: &[&str]) -> Option<Value> {
    let (key, rest) = path.split_first()?;
    if rest.is_empty() {
        return settings.remove(*key);
    }
    let inner = settings.get_mut(*key)?.as_object_mut()?;
    let taken = take(inner, rest);
    if inner.is_empty() {
        settings.remove(*key);
    }
    taken
}

/// The arguments of a command line by name, without the program. A repeated one is a list.
pub(super) fn arguments<'a>(words: impl IntoIterator<Item = &'a str>) -> Settings {
    let (mut all, mut words) = (Settings::new(), words.into_iter().peekable());
    while let Some(word) = words.next() {
        let word = word.trim_start_matches('-');
        let (name, value) = word
            .split_once('=')
            .unwrap_or_else(|| (word, words.next_if(|next| !next.starts_with('-')).unwrap_or("true")));
        let value = match all.remove(name) {
            None => value.into(),
            Some(Value::Array(earlier)) => earlier.into_iter().chain([value.into()]).collect(),
            Some(earlier) => vec![earlier, value.into()].into(),
        };
        all.insert(name.to_owned(), value);
    }
    all
}

/// The keys with commas.
pub(super) fn keys(settings: &Settings) -> String {
    settings.keys().map(String::as_str).collect::<Vec<_>>().join(", ")
}

/// The text of a string, and nothing for any other value.
pub(super) fn text(value: &Value) -> &str {
    value.as_str().unwrap_or_default()
}

/// The release at the start of a version like `1.7.24~ds1`.
pub(super) fn release(version: &str) -> &str {
    version.trim_start_matches('v').split(|c: char| !c.is_ascii_digit() && c != '.').next().unwrap_or_default()
}

/// The release without its patch number.
pub(super) fn minor(version: &str) -> &str {
    release(version).rsplit_once('.').unwrap_or_default().0
}

/// The words of the command of a static pod.
pub(super) fn command_of(pod: &mut Value) -> impl Iterator<Item = &mut Value> {
    pod.pointer_mut("/spec/containers/0/command").and_then(Value::as_array_mut).into_iter().flatten()
}
