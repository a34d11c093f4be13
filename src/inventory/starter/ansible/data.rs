//! Parses YAML as Ansible does: with merge keys, with `!vault`, and with the last value of a repeated key.

use std::cell::{Cell, RefCell};
use std::collections::{BTreeMap, BTreeSet};
use std::fmt;

use serde::de::{self, DeserializeSeed, Deserializer, EnumAccess, MapAccess, SeqAccess, VariantAccess as _, Visitor};

use crate::core::error::{Error, Result};
use crate::core::limits;

/// How those messages of the parser begin that quote nothing of the text.
const PLAIN_MESSAGES: [&str; 6] =
    ["found ", "did not find ", "could not find ", "mapping values ", "block sequence ", "unknown anchor"];

/// A value. It may be a password, so it cannot be printed.
pub(super) enum Data {
    Null,
    /// A string, or a number or boolean as Ansible prints it.
    Text(String),
    /// A value of Ansible Vault.
    Encrypted(String),
    List(Vec<Data>),
    Map(Vec<Entry>),
}

pub(super) struct Entry {
    pub(super) key: String,
    /// The position of the key among all keys of its document, for [`line_of_key`].
    pub(super) number: usize,
    pub(super) value: Data,
}

pub(super) struct Document {
    pub(super) root: Data,
    /// The keys that a mapping has twice.
    pub(super) repeated_keys: BTreeSet<String>,
}

/// Parses the text of the file `name`.
///
/// Errors (`Invalid`): it is not YAML, or is beyond a limit. They quote no line, which may have a password.
pub(super) fn parse(name: &str, text: &str) -> Result<Document> {
    let parser = limits::yaml::documents(text).map_err(|exceeded| Error::beyond(name, exceeded))?;
    let progress = Progress::default();
    let root = ValueReader(&progress).deserialize(parser).map_err(|error| malformed(name, &error))?;

    Ok(Document { root, repeated_keys: progress.repeated_keys.into_inner() })
}

/// The line of the key with this number. Only errors of the parser have a line, so this parses again and fails there.
pub(super) fn line_of_key(text: &str, number: usize) -> Option<usize> {
    let progress = Progress { fail_at_key: Some(number), ..Progress::default() };
    let error = ValueReader(&progress).deserialize(limits::yaml::documents(text).ok()?).err()?;
    error.location().map(|location| location.line())
}

fn malformed(name: &str, error: &yaml_serde::Error) -> Error {
    let line = error.location().map_or(1, |location| location.line());
    let message = error.to_string();
    let is_plain = PLAIN_MESSAGES.iter().any(|start| message.starts_with(start));
    let detail = if is_plain { format!(": {message}") } else { String::new() };

    Error::invalid(format!("{name}:{line}: this is not one valid document of YAML{detail}"))
        .hint("correct the line: indent with spaces, and put a value that begins with {{ into quotes")
}

#[derive(Default)]
struct Progress {
    keys_read: Cell<usize>,
    fail_at_key: Option<usize>,
    repeated_keys: RefCell<BTreeSet<String>>,
}

#[derive(Clone, Copy)]
struct ValueReader<'a>(&'a Progress);

impl<'de> DeserializeSeed<'de> for ValueReader<'_> {
    type Value = Data;

    fn deserialize<D: Deserializer<'de>>(self, deserializer: D) -> Result<Data, D::Error> {
        deserializer.deserialize_any(self)
    }
}

macro_rules! numbers_as_text {
    ($($visit:ident($kind:ty))*) => {
        $(fn $visit<E>(self, number: $kind) -> Result<Data, E> {
            Ok(Data::Text(format!("{number:?}")))
        })*
    };
}

impl<'de> Visitor<'de> for ValueReader<'_> {
    type Value = Data;

    numbers_as_text! { visit_i64(i64) visit_i128(i128) visit_u64(u64) visit_u128(u128) visit_f64(f64) }

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("YAML")
    }

    fn visit_unit<E>(self) -> Result<Data, E> {
        Ok(Data::Null)
    }

    fn visit_none<E>(self) -> Result<Data, E> {
        Ok(Data::Null)
    }

    fn visit_bool<E>(self, value: bool) -> Result<Data, E> {
        Ok(Data::Text(if value { "True" } else { "False" }.into()))
    }

    fn visit_str<E>(self, text: &str) -> Result<Data, E> {
        Ok(Data::Text(text.into()))
    }

    fn visit_seq<A: SeqAccess<'de>>(self, mut sequence: A) -> Result<Data, A::Error> {
        let mut items = Vec::new();
        while let Some(item) = sequence.next_element_seed(self)? {
            items.push(item);
        }
        Ok(Data::List(items))
    }

    fn visit_map<A: MapAccess<'de>>(self, mut map: A) -> Result<Data, A::Error> {
        let mut entries: Vec<Entry> = Vec::new();
        let mut positions = BTreeMap::new();
        let mut merged = Vec::new();

        while let Some(key) = map.next_key_seed(KeyReader(self.0))? {
            let number = self.0.keys_read.get();
            let value = map.next_value_seed(self)?;

            if key == "<<" {
                merged.extend(entries_to_merge(value).ok_or_else(|| de::Error::custom("only mappings are merged"))?);
            } else if let Some(earlier) = positions.get(&key).and_then(|position| entries.get_mut::<usize>(*position)) {
                self.0.repeated_keys.borrow_mut().insert(key.clone());
                *earlier = Entry { key, number, value };
            } else {
                positions.insert(key.clone(), entries.len());
                entries.push(Entry { key, number, value });
            }
        }

        let mut keys: BTreeSet<String> = positions.into_keys().collect();
        entries.extend(merged.into_iter().filter(|entry| keys.insert(entry.key.clone())));
        Ok(Data::Map(entries))
    }

    // A value with a tag.
    fn visit_enum<A: EnumAccess<'de>>(self, tagged: A) -> Result<Data, A::Error> {
        let (tag, content) = tagged.variant::<String>()?;
        Ok(match content.newtype_variant_seed(self)? {
            Data::Text(text) if tag.starts_with("vault") => Data::Encrypted(text),
            other => other,
        })
    }
}

/// The entries of a mapping or of a list of mappings. Of equal keys, the first counts (<https://yaml.org/type/merge.html>).
fn entries_to_merge(value: Data) -> Option<Vec<Entry>> {
    match value {
        Data::Map(entries) => Some(entries),
        Data::List(maps) => {
            let lists: Option<Vec<_>> = maps.into_iter().map(entries_to_merge).collect();
            Some(lists?.into_iter().flatten().collect())
        }
        Data::Null | Data::Text(_) | Data::Encrypted(_) => None,
    }
}

struct KeyReader<'a>(&'a Progress);

impl<'de> DeserializeSeed<'de> for KeyReader<'_> {
    type Value = String;

    fn deserialize<D: Deserializer<'de>>(self, deserializer: D) -> Result<String, D::Error> {
        deserializer.deserialize_str(self)
    }
}

impl Visitor<'_> for KeyReader<'_> {
    type Value = String;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("a name")
    }

    fn visit_str<E: de::Error>(self, key: &str) -> Result<String, E> {
        let number = self.0.keys_read.get() + 1;
        self.0.keys_read.set(number);

        if self.0.fail_at_key == Some(number) { Err(E::custom("this is the key")) } else { Ok(key.into()) }
    }
}
