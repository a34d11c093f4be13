//! The one description of an action, from which the text, the page and the comparison with a saved plan are made. It is
//! derived from the JSON of the action, so it has every field of every action. Pure.

use serde_json::{Map, Value};

use super::textdiff::mask;
use crate::action::{Action, Disruption};
use crate::core::Digest;

/// The names of the fields that hold a command of the site.
const COMMANDS: [&str; 2] = ["command", "run"];

/// An action as its name in a plan, like `place-file`, and its fields.
#[derive(Debug, Clone)]
pub struct Description {
    kind: String,
    fields: Map<String, Value>,
}

/// A value that is not empty, with its path, like `gates[0].command`. A list of plain values is one field.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub(in crate::plan) struct Field {
    pub path: String,
    pub text: String,
}

impl Description {
    /// The description of this action.
    #[must_use]
    pub fn of(action: &Action) -> Self {
        let mut fields = match serde_json::to_value(action) {
            Ok(Value::Object(fields)) => fields,
            _ => Map::from_iter([("action".to_owned(), format!("{action:?}").into())]),
        };
        let kind = fields.remove("do").and_then(|kind| kind.as_str().map(str::to_owned)).unwrap_or_default();
        Self { kind, fields }
    }

    /// The name of the action in a plan.
    #[must_use]
    pub fn kind(&self) -> &str {
        &self.kind
    }

    pub(in crate::plan) fn fields(&self) -> Vec<Field> {
        self.fields.iter().flat_map(|(name, value)| flatten(name, value)).collect()
    }

    /// The commands of the site that the action runs as root.
    #[must_use]
    pub fn commands(&self) -> Vec<String> {
        self.fields().into_iter().filter(Field::is_command).map(|field| field.text).collect()
    }

    /// A digest of the action without the fields for which `is_exempt` is true.
    pub(in crate::plan) fn digest(&self, is_exempt: impl Fn(&str) -> bool) -> Digest {
        let kept = self.fields.iter().filter(|(name, _)| !is_exempt(name));
        let text = kept.fold(self.kind.clone(), |text, (name, value)| format!("{text}\n{name}={value}"));
        Digest::of(text.as_bytes())
    }
}

impl Field {
    fn name(&self) -> &str {
        self.path.rsplit('.').next().unwrap_or_default()
    }

    pub(super) fn is_command(&self) -> bool {
        COMMANDS.contains(&self.name())
    }

    /// The text for a reader. A document is masked like a diff. A command never is, because a mask hides the rest of
    /// its line.
    pub(in crate::plan) fn masked(&self) -> String {
        let is_document = self.text.contains('\n') || self.path.starts_with("content");
        if is_document && !self.is_command() { mask(&self.text) } else { self.text.clone() }
    }

    /// The field as `path: text`, with a text of several lines indented below its path.
    pub(in crate::plan) fn lines(&self) -> String {
        let text = self.masked();
        if !text.contains('\n') {
            return format!("{}: {text}\n", self.path);
        }
        text.lines().fold(format!("{}:\n", self.path), |all, line| all + "  " + line + "\n")
    }
}

/// The fields that even the short text of a plan shows: commands, and what the action deletes.
pub(super) fn essentials(action: &Action) -> Vec<Field> {
    let deletes = action.disruption() >= Disruption::RemovesRelease;
    let is_essential =
        |field: &Field| field.is_command() || field.path.starts_with("remove") || deletes && field.path != "node";
    Description::of(action).fields().into_iter().filter(is_essential).collect()
}

/// The fields of a value at this path.
pub(in crate::plan) fn flatten(path: &str, value: &Value) -> Vec<Field> {
    let is_nested = |item: &Value| item.is_object() || item.is_array();
    let plain = |item: &Value| item.as_str().map_or_else(|| item.to_string(), str::to_owned);
    let text = match value {
        Value::Null => return Vec::new(),
        Value::Array(items) if items.is_empty() => return Vec::new(),
        Value::Object(fields) => {
            let below = |name: &String| if path.is_empty() { name.clone() } else { format!("{path}.{name}") };
            return fields.iter().flat_map(|(name, field)| flatten(&below(name), field)).collect();
        }
        Value::Array(items) if items.iter().any(is_nested) => {
            return items.iter().enumerate().flat_map(|(at, item)| flatten(&format!("{path}[{at}]"), item)).collect();
        }
        Value::Array(items) => items.iter().map(plain).collect::<Vec<_>>().join(", "),
        other => match other.as_u64().filter(|_| path == "mode" || path.ends_with(".mode")) {
            Some(mode) => format!("{mode:04o}"),
            None => plain(other),
        },
    };
    vec![Field { path: path.to_owned(), text }]
}
