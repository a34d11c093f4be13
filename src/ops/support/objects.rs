//! Removes from Kubernetes objects what may be secret under any name. Pure.

use serde_json::Value;

use super::item::{Form, Item, State};
use super::secrets::{Secrets, without};
use crate::core::limits::yaml;
use crate::core::secret::REDACTED;

/// Rewrites an item of objects as YAML. An object that cannot be parsed is withheld, because its secrets cannot be found.
pub(super) fn strip(item: &mut Item, secrets: &mut Secrets) {
    let text = std::mem::take(&mut item.text);
    let parsed: Vec<Result<Value, String>> = match item.form {
        _ if item.state == State::Missing => return,
        Form::Text | Form::Log => return item.text = text,
        Form::Manifest if item.state != State::Complete => vec![Err("it is incomplete".into())],
        // The message of the parser may quote the text.
        Form::Manifest => vec![yaml::from_str(&text).map_err(|e| match e.location() {
            Some(at) => format!("line {} is not valid YAML", at.line()),
            None => "it is not one document of YAML".into(),
        })],
        Form::Objects => {
            text.lines().map(|line| serde_json::from_str(line).map_err(|_| "it is not JSON".into())).collect()
        }
    };
    let mut problem = None;
    for object in parsed {
        let written = object.and_then(|mut object| {
            object.get("kind").or(object.get("metadata")).ok_or("it is not a Kubernetes object")?;
            item.removed += walk(&mut object, secrets);
            yaml_serde::to_string(&object).map_err(|_| "it cannot be written as YAML".into())
        });
        match written {
            Ok(written) => item.text += &format!("---\n{written}"),
            Err(why) => problem = Some(why),
        }
    }
    if let Some(why) = problem {
        item.state = if item.text.is_empty() { State::Missing } else { State::Partial };
        item.reason =
            format!("an object is withheld, because {why}. {}", item.reason).trim_end_matches([' ', '.']).into();
    }
}

/// Returns the number of values that it has removed.
fn walk(value: &mut Value, secrets: &mut Secrets) -> usize {
    let mut removed = 0;
    match value {
        Value::Object(fields) => {
            fields.remove("managedFields");
            for (key, field) in fields {
                match (key.as_str(), field) {
                    ("env" | "httpHeaders", Value::Array(pairs)) => {
                        removed += pairs.iter_mut().filter_map(|pair| remove_value(pair, secrets)).count();
                    }
                    // The annotation has a copy of the object.
                    ("data" | "stringData" | "kubectl.kubernetes.io/last-applied-configuration", field) => {
                        *field = REDACTED.into();
                        removed += 1;
                    }
                    (_, field) => removed += walk(field, secrets),
                }
            }
        }
        Value::Array(items) => {
            let mut follows_flag = false;
            for item in items {
                let word = item.as_str().unwrap_or_default().to_owned();
                if follows_flag && !word.starts_with("--") {
                    secrets.add_likely(&word);
                    *item = REDACTED.into();
                    removed += 1;
                }
                follows_flag = word.starts_with('-') && !word.contains(['=', ' ']) && secrets.is_key(&word);
                removed += walk(item, secrets);
            }
        }
        // In YAML a long text may be quoted or folded, so that the rules do not find its end.
        Value::String(text) => (*text, removed) = without(text, secrets.learn(text)),
        _ => {}
    }
    removed
}

fn remove_value(pair: &mut Value, secrets: &mut Secrets) -> Option<()> {
    let value = std::mem::replace(pair.get_mut("value")?, REDACTED.into());
    let text = value.as_str().unwrap_or_default();
    if pair["name"].as_str().is_some_and(|name| secrets.is_key(name)) {
        secrets.add_likely(text);
    }
    secrets.learn(text);
    Some(())
}
