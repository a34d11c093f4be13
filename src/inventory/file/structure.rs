//! Compares the TOML tree of an inventory with the JSON Schema.
//!
//! serde stops at the first problem; this walk finds all of them. A wrong value is omitted or replaced by a
//! placeholder, so that the rest can still be validated. The paths of such values are kept, so that validation does not
//! report a second problem for them.

use std::net::IpAddr;

use ipnet::IpNet;
use serde_json::{Map, Value as Json, json};
use toml::Spanned;
use toml::de::{DeTable, DeValue};

use super::example;
use super::redact::shown;
use super::tree::{Finding, Path};
use crate::core::nearest::nearest;
use crate::inventory::formats::{
    FORMAT_CIDR, FORMAT_HOST, FORMAT_IP, FORMAT_ONE_OR_MORE, FORMAT_REPEATED, FORMAT_SHARE,
};
use crate::inventory::upgrade::Share;
use crate::inventory::validate::{is_secret_key, secret};

/// The result of [`check`].
pub(in crate::inventory) struct Shape {
    /// The inventory as JSON that fits the schema.
    pub json: Json,
    /// The problems.
    pub findings: Vec<Finding>,
    /// The paths of wrong values, which are omitted or replaced by placeholders.
    pub poisoned: Vec<Path>,
}

/// Compares `root` with `schema`.
pub(in crate::inventory) fn check(schema: &Json, root: &DeTable<'_>) -> Shape {
    let mut walk = Walk { schema, path: Vec::new(), findings: Vec::new(), poisoned: Vec::new() };
    let json = walk.table(schema, root);
    Shape { json, findings: walk.findings, poisoned: walk.poisoned }
}

/// The values of `root`, without a check.
pub(in crate::inventory) fn plain(root: &DeTable<'_>) -> Json {
    check(&Json::Bool(true), root).json
}

struct Walk<'s> {
    schema: &'s Json,
    path: Path,
    findings: Vec<Finding>,
    poisoned: Vec<Path>,
}

impl<'s> Walk<'s> {
    fn say(&mut self, message: impl Into<String>, help: impl Into<String>) {
        self.findings.push(Finding::error(self.path.clone(), message, help));
    }

    // Follows `$ref` and selects the part of an `anyOf` that is not null.
    fn resolve(&self, schema: &'s Json) -> &'s Json {
        let target = self.named(schema);
        if !std::ptr::eq(target, schema) {
            return self.resolve(target);
        }
        if has_format(schema, FORMAT_ONE_OR_MORE) {
            return schema;
        }
        let some = |s: &&Json| s.get("type").and_then(Json::as_str) != Some("null");
        match schema.get("anyOf").and_then(Json::as_array).and_then(|any| any.iter().find(some)) {
            Some(inner) => self.resolve(inner),
            None => schema,
        }
    }

    // For an `anyOf` of several types, selects the part for tables when the value is a table.
    fn fitting(&self, schema: &'s Json, value: &DeValue<'_>) -> &'s Json {
        let any = self.named(schema).get("anyOf").and_then(Json::as_array);
        // An optional value has the types inside one of its own.
        let inner = |s: &&'s Json| self.named(s).get("anyOf").and_then(Json::as_array).into_iter().flatten();
        let table = |s: &&'s Json| kind(self.resolve(s)) == Some("object");
        let any = any.into_iter().flatten();
        let found = any.clone().chain(any.flat_map(|s| inner(&s))).find(table).filter(|_| value.as_table().is_some());
        self.resolve(found.unwrap_or(schema))
    }

    // Follows one `$ref`.
    fn named(&self, schema: &'s Json) -> &'s Json {
        let name = schema.get("$ref").and_then(Json::as_str).and_then(|name| name.strip_prefix('#'));
        name.and_then(|pointer| self.schema.pointer(pointer)).unwrap_or(schema)
    }

    // Returns `None` when the value is wrong. The problem is then in `findings`.
    fn value(&mut self, schema: &'s Json, value: &Spanned<DeValue<'_>>) -> Option<Json> {
        let value = value.get_ref();
        if let DeValue::Array(items) = value
            && has_format(schema, FORMAT_REPEATED)
        {
            if items.is_empty() {
                self.say("the list has no value", "write a value, or remove the argument");
                return None;
            }
            return Some(self.list(schema.pointer("/anyOf/1").unwrap_or(&Json::Null), items));
        }
        let schema = self.fitting(schema, value);
        if let Some(choices) = choices(schema) {
            return self.choice(&choices, value);
        }
        if has_format(schema, FORMAT_SHARE) {
            return self.share(value);
        }
        if has_format(schema, FORMAT_ONE_OR_MORE) {
            return self.one_or_more(schema, value);
        }
        let Some(kind) = kind(schema) else { return self.free(value) };
        match (kind, value) {
            ("object", DeValue::Table(table)) => Some(self.table(schema, table)),
            ("array", DeValue::Array(items)) => Some(self.list(schema, items)),
            ("string", DeValue::String(text)) => {
                self.format(schema.get("format").and_then(Json::as_str), text).then(|| json!(text))
            }
            ("boolean", DeValue::Boolean(flag)) => Some(json!(flag)),
            ("integer", DeValue::Integer(_)) => self.integer(schema, value),
            ("array", DeValue::Table(_)) if self.lists_tables(schema) => {
                let help = format!("write `[[{}]]` above each of them, with two brackets", self.path.join("."));
                self.say("expected a list of tables, found a table", help);
                None
            }
            _ => {
                let (want, like) = in_words(kind);
                let help = match kind {
                    "integer" => example::whole_number(self.path.last().map_or("", String::as_str), schema, value),
                    "boolean" => example::boolean(value).to_owned(),
                    "array" if self.lists_tables(schema) => "write it like [{ key = ... }, { key = ... }]".to_owned(),
                    _ => format!("write it like {like}"),
                };
                self.say(format!("expected {want}, found {}", value_in_words(value)), help);
                None
            }
        }
    }

    // Whether the schema is that of a list of tables.
    fn lists_tables(&self, schema: &'s Json) -> bool {
        schema.get("items").is_some_and(|items| kind(self.resolve(items)) == Some("object"))
    }

    fn table(&mut self, schema: &'s Json, table: &DeTable<'_>) -> Json {
        let schema = self.resolve(schema);
        let mut out = Map::new();
        let Some(properties) = schema.get("properties").and_then(Json::as_object) else {
            let inner = schema.get("additionalProperties").unwrap_or(&Json::Bool(true));
            for (key, value) in table {
                self.path.push(key.get_ref().to_string());
                if let Some(json) = self.value(inner, value) {
                    out.insert(key.get_ref().to_string(), json);
                }
                self.path.pop();
            }
            return Json::Object(out);
        };
        let required: Vec<&str> =
            schema.get("required").and_then(Json::as_array).into_iter().flatten().filter_map(Json::as_str).collect();
        for (key, value) in table {
            let name = key.get_ref().as_ref();
            self.path.push(name.to_owned());
            match properties.get(name) {
                Some(inner) => match self.value(inner, value) {
                    Some(json) => {
                        out.insert(name.to_owned(), json);
                    }
                    None if required.contains(&name) => {
                        let json = self.stand_in(inner);
                        out.insert(name.to_owned(), json);
                    }
                    None => self.poisoned.push(self.path.clone()),
                },
                None => self.unknown(name, properties, table),
            }
            self.path.pop();
        }
        for name in required {
            let (false, Some(inner)) = (table.contains_key(name), properties.get(name)) else { continue };
            let like = in_words(kind(self.resolve(inner)).unwrap_or("string")).1;
            let help = match (choices(self.resolve(inner)), kind(self.resolve(inner))) {
                (Some(all), _) => format!("add `{name} = \"...\"`: one of {}", quoted(&all)),
                (None, Some("object")) => format!("add a table `[{name}]`"),
                (None, _) => format!("add `{name} = {like}`"),
            };
            self.say(format!("`{name}` is missing"), help);
            self.path.push(name.to_owned());
            let json = self.stand_in(inner);
            out.insert(name.to_owned(), json);
            self.path.pop();
        }
        Json::Object(out)
    }

    fn unknown(&mut self, name: &str, properties: &Map<String, Json>, table: &DeTable<'_>) {
        if is_secret_key(name) {
            self.findings.push(secret(self.path.clone()));
            return;
        }
        let free: Vec<&str> = properties.keys().map(String::as_str).filter(|k| !table.contains_key(*k)).collect();
        let all: Vec<&str> = properties.keys().map(String::as_str).collect();
        let help = match nearest(name, &free) {
            Some(near) => format!("did you mean `{near}`?"),
            None => format!("keys known here: {}", all.join(", ")),
        };
        let mut finding = Finding::error(self.path.clone(), format!("unknown key `{}`", shown(name)), help);
        finding.on_key = true;
        self.findings.push(finding);
    }

    fn choice(&mut self, choices: &[&str], value: &DeValue<'_>) -> Option<Json> {
        let DeValue::String(text) = value else {
            self.say(
                format!("expected a string, found {}", value_in_words(value)),
                format!("one of {}", quoted(choices)),
            );
            return None;
        };
        if choices.contains(&text.as_ref()) {
            return Some(json!(text));
        }
        let near = nearest(text, choices).map_or(String::new(), |n| format!("did you mean \"{n}\"? "));
        let is_plugin = self.path.iter().map(ToString::to_string).eq(["cni", "plugin"]);
        let others = if is_plugin { "; for another pod network, set `cni` in [platform]" } else { "" };
        self.say(
            format!("\"{}\" is not one of the choices here", shown(text)),
            format!("{near}one of {}{others}", quoted(choices)),
        );
        None
    }

    fn format(&mut self, format: Option<&str>, text: &str) -> bool {
        let fits = match format {
            Some(FORMAT_IP | FORMAT_HOST) => text.parse::<IpAddr>().is_ok(),
            Some(FORMAT_CIDR) => text.parse::<IpNet>().is_ok(),
            _ => return true,
        };
        if !fits {
            let (what, like) = match format {
                Some(FORMAT_HOST) => {
                    ("an IP address", "\"192.168.10.11\" or \"fd00::11\"; `address` may be a DNS name")
                }
                Some(FORMAT_IP) => ("an IP address", "\"192.168.10.11\" or \"fd00::11\"; names are not allowed here"),
                _ => ("a network", "\"10.244.0.0/16\" or \"fd00:10:244::/56\""),
            };
            self.say(format!("\"{}\" is not {what}", shown(text)), format!("write it like {like}"));
        }
        fits
    }

    fn integer(&mut self, schema: &Json, value: &DeValue<'_>) -> Option<Json> {
        let number = number(value);
        let least = schema.get("minimum").and_then(Json::as_i64).unwrap_or(i64::MIN);
        let most = schema.get("maximum").and_then(Json::as_i64).unwrap_or(i64::MAX);
        match number {
            Some(n) if (least..=most).contains(&n) => Some(json!(n)),
            _ => {
                let help = if most == i64::MAX {
                    format!("a whole number, {least} or more")
                } else {
                    format!("a whole number from {least} to {most}")
                };
                self.say("the number is out of range", help);
                None
            }
        }
    }

    // Accepts a list or a single item, and returns a list for both.
    fn one_or_more(&mut self, schema: &'s Json, value: &DeValue<'_>) -> Option<Json> {
        let one = schema.pointer("/anyOf/0").unwrap_or(&Json::Null);
        // An item with several types may be only a name.
        let named = self.named(one).get("anyOf").is_some();
        match value {
            DeValue::Table(table) => {
                self.path.push("0".into());
                let one = self.table(one, table);
                self.path.pop();
                Some(json!([one]))
            }
            DeValue::Array(items) => Some(self.list(schema.pointer("/anyOf/1").unwrap_or(&Json::Null), items)),
            DeValue::String(text) if named => Some(json!([text])),
            _ => {
                let found = value_in_words(value);
                let (want, like) = if named { ("a name, a table", "\"NAME\"") } else { ("a table", "{ key = ... }") };
                self.say(format!("expected {want} or a list, found {found}"), format!("write it like {like}"));
                None
            }
        }
    }

    fn list(&mut self, schema: &'s Json, items: &[Spanned<DeValue<'_>>]) -> Json {
        let item_schema = schema.get("items").unwrap_or(&Json::Bool(true));
        let mut out = Vec::new();
        for (index, item) in items.iter().enumerate() {
            self.path.push(index.to_string());
            // A wrong item keeps its place, because later findings refer to items by their index.
            let json = self.value(item_schema, item).unwrap_or_else(|| self.stand_in(item_schema));
            out.push(json);
            self.path.pop();
        }
        Json::Array(out)
    }

    // A [`Share`]: a number or a percentage.
    fn share(&mut self, value: &DeValue<'_>) -> Option<Json> {
        let json = match value {
            DeValue::String(text) => json!(text),
            _ => json!(number(value)),
        };
        if serde_json::from_value::<Share>(json.clone()).is_ok() {
            return Some(json);
        }
        let message = match value {
            DeValue::String(text) => format!("\"{}\" is not a share", shown(text)),
            DeValue::Integer(_) => "the number is out of range".into(),
            _ => format!("expected a whole number or a percentage, found {}", value_in_words(value)),
        };
        self.say(message, "write a number, 1 or more, or a percentage from \"1%\" to \"100%\"");
        None
    }

    // A value that the schema does not restrict, because it is passed on to Kubernetes or containerd.
    fn free(&mut self, value: &DeValue<'_>) -> Option<Json> {
        let json = match value {
            DeValue::String(text) => json!(text),
            DeValue::Boolean(flag) => json!(flag),
            DeValue::Integer(_) => match number(value) {
                Some(n) => json!(n),
                None => return self.too_large(),
            },
            DeValue::Float(float) => match float.as_str().parse::<f64>() {
                Ok(f) if f.is_finite() => json!(f),
                _ => return self.too_large(),
            },
            DeValue::Datetime(when) => json!(when.to_string()),
            DeValue::Array(items) => items.iter().filter_map(|item| self.free(item.get_ref())).collect(),
            DeValue::Table(table) => table
                .iter()
                .filter_map(|(key, value)| Some((key.get_ref().to_string(), self.free(value.get_ref())?)))
                .collect::<Map<_, _>>()
                .into(),
        };
        Some(json)
    }

    fn too_large(&mut self) -> Option<Json> {
        self.say("the number cannot be passed on", "use a finite number of at most 64 bits, or a string");
        None
    }

    // Returns a placeholder that fits the schema.
    fn stand_in(&mut self, schema: &'s Json) -> Json {
        self.poisoned.push(self.path.clone());
        let schema = self.resolve(schema);
        if let Some(choices) = choices(schema) {
            return json!(choices.first());
        }
        match kind(schema) {
            Some("object") => {
                let mut out = Map::new();
                let required = schema.get("required").and_then(Json::as_array);
                for name in required.into_iter().flatten().filter_map(Json::as_str) {
                    if let Some(inner) = schema.get("properties").and_then(|p| p.get(name)) {
                        out.insert(name.to_owned(), self.stand_in(inner));
                    }
                }
                Json::Object(out)
            }
            Some("array") => json!([]),
            Some("integer") => json!(schema.get("minimum").and_then(Json::as_i64).unwrap_or(0)),
            Some("boolean") => json!(false),
            _ => match schema.get("format").and_then(Json::as_str) {
                Some(FORMAT_IP | FORMAT_HOST) => json!("192.0.2.1"),
                Some(FORMAT_CIDR) => json!("192.0.2.0/24"),
                _ => json!(""),
            },
        }
    }
}

fn has_format(schema: &Json, format: &str) -> bool {
    schema.get("format").and_then(Json::as_str) == Some(format)
}

fn number(value: &DeValue<'_>) -> Option<i64> {
    let integer = value.as_integer()?;
    i64::from_str_radix(integer.as_str(), integer.radix()).ok()
}

// The type that a schema allows in addition to null.
fn kind(schema: &Json) -> Option<&str> {
    match schema.get("type")? {
        Json::Array(kinds) => kinds.iter().filter_map(Json::as_str).find(|k| *k != "null"),
        one => one.as_str(),
    }
}

// The strings that an enumeration allows.
fn choices(schema: &Json) -> Option<Vec<&str>> {
    if let Some(all) = schema.get("enum").and_then(Json::as_array) {
        return Some(all.iter().filter_map(Json::as_str).collect());
    }
    let one_of = schema.get("oneOf")?.as_array()?;
    Some(
        one_of
            .iter()
            .flat_map(|s| match (s.get("const"), s.get("enum").and_then(Json::as_array)) {
                (Some(one), _) => one.as_str().into_iter().collect(),
                (None, Some(some)) => some.iter().filter_map(Json::as_str).collect(),
                (None, None) => Vec::new(),
            })
            .collect(),
    )
}

fn quoted(words: &[&str]) -> String {
    words.iter().map(|w| format!("\"{w}\"")).collect::<Vec<_>>().join(", ")
}

fn in_words(kind: &str) -> (&'static str, &'static str) {
    match kind {
        "object" => ("a table", "`[name]` or `{ key = ... }`"),
        "array" => ("a list", "[\"...\", \"...\"]"),
        "integer" => ("a whole number", "NUMBER"),
        "boolean" => ("true or false", "true"),
        _ => ("a string", "\"...\""),
    }
}

fn value_in_words(value: &DeValue<'_>) -> &'static str {
    match value {
        DeValue::String(_) => "a string",
        DeValue::Integer(_) => "a whole number",
        DeValue::Float(_) => "a number",
        DeValue::Boolean(_) => "true or false",
        DeValue::Datetime(_) => "a date",
        DeValue::Array(_) => "a list",
        DeValue::Table(_) => "a table",
    }
}
