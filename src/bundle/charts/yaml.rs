//! A YAML parser that keeps whole numbers as text and limits its use of memory.

use std::cell::Cell;
use std::fmt;

use serde::de::{
    Deserialize, DeserializeSeed, Deserializer, EnumAccess, Error, MapAccess, SeqAccess, VariantAccess as _, Visitor,
};

use crate::core::limits::{self, NESTING, YAML_ALIASES};

/// The maximum depth of an object. No real object is nested as deeply, and deeper ones could overflow the stack.
pub(super) const MAX_DEPTH: usize = NESTING.most as usize;
/// The memory for one document, in bytes. Without a limit, 100,000 aliases of one long text would need gigabytes.
const MAX_DOCUMENT: usize = YAML_ALIASES.most as usize;

/// The memory for the documents of `text` when they are parsed `times` times, in bytes: 64 MiB in addition to what the
/// text itself needs.
pub(super) fn budget(text: &str, times: usize) -> Cell<usize> {
    // Nodes need up to four times the memory of their text.
    Cell::new(MAX_DOCUMENT + 4 * times * text.len())
}

/// Parses the documents of a text. Returns an error when they need more than `left` bytes; `left` is 0 then.
pub(super) fn documents(text: &str, left: &Cell<usize>) -> impl Iterator<Item = Result<Node, yaml_serde::Error>> {
    let parser = limits::yaml::documents(text);
    let exceeded = parser.as_ref().err().copied();
    if exceeded.is_some_and(|exceeded| exceeded.limit == YAML_ALIASES) {
        left.set(0);
    }
    let parsed = parser.into_iter().flatten().map(move |document| NodeVisitor { left }.deserialize(document));
    exceeded.map(|exceeded| Err(yaml_serde::Error::custom(exceeded))).into_iter().chain(parsed)
}

/// A YAML value. `yaml_serde::Value` refuses duplicate keys, but kubectl and helm accept them.
pub(super) enum Node {
    Map(Vec<(Node, Node)>),
    List(Vec<Node>),
    Text(String),
    /// A whole number, as its digits.
    Number(String),
    Fraction(f64),
    Flag(bool),
    Other,
}

impl Node {
    /// Whether it is one of these strings.
    pub(super) fn is(&self, words: &[&str]) -> bool {
        self.text().is_some_and(|text| words.contains(&text))
    }

    /// The string; `None` for other types.
    pub(super) fn text(&self) -> Option<&str> {
        if let Self::Text(text) = self { Some(text) } else { None }
    }

    /// The string, or the digits of a whole number; `None` for other types.
    pub(super) fn scalar(&self) -> Option<&str> {
        if let Self::Text(text) | Self::Number(text) = self { Some(text) } else { None }
    }

    /// The value of a key in a map.
    pub(super) fn get(&self, key: &str) -> Option<&Self> {
        let Self::Map(entries) = self else { return None };
        entries.iter().find(|(k, _)| k.text() == Some(key)).map(|(_, value)| value)
    }
}

impl<'de> Deserialize<'de> for Node {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        NodeVisitor { left: &Cell::new(MAX_DOCUMENT) }.deserialize(deserializer)
    }
}

/// Parses a node with all its children.
#[derive(Clone, Copy)]
struct NodeVisitor<'a> {
    /// Bytes that the parser may still use.
    left: &'a Cell<usize>,
}

impl NodeVisitor<'_> {
    fn take<E: Error>(self, text: usize) -> Result<(), E> {
        let left = self.left.get().checked_sub(size_of::<Node>() + text);
        self.left.set(left.unwrap_or(0));
        if left.is_some() { Ok(()) } else { Err(E::custom(YAML_ALIASES.exceeded())) }
    }
}

impl<'de> DeserializeSeed<'de> for NodeVisitor<'_> {
    type Value = Node;

    fn deserialize<D: Deserializer<'de>>(self, deserializer: D) -> Result<Node, D::Error> {
        self.take::<D::Error>(0)?;
        deserializer.deserialize_any(self)
    }
}

impl<'de> Visitor<'de> for NodeVisitor<'_> {
    type Value = Node;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("YAML")
    }
    fn visit_str<E: Error>(self, text: &str) -> Result<Node, E> {
        self.take::<E>(text.len())?;
        Ok(Node::Text(text.to_owned()))
    }
    fn visit_bool<E>(self, v: bool) -> Result<Node, E> {
        Ok(Node::Flag(v))
    }
    fn visit_i64<E>(self, v: i64) -> Result<Node, E> {
        Ok(Node::Number(v.to_string()))
    }
    fn visit_i128<E>(self, _: i128) -> Result<Node, E> {
        Ok(Node::Other)
    }
    fn visit_u64<E>(self, v: u64) -> Result<Node, E> {
        Ok(Node::Number(v.to_string()))
    }
    fn visit_u128<E>(self, _: u128) -> Result<Node, E> {
        Ok(Node::Other)
    }
    fn visit_f64<E>(self, number: f64) -> Result<Node, E> {
        Ok(Node::Fraction(number))
    }
    fn visit_unit<E>(self) -> Result<Node, E> {
        Ok(Node::Other)
    }
    fn visit_none<E>(self) -> Result<Node, E> {
        Ok(Node::Other)
    }
    fn visit_some<D: Deserializer<'de>>(self, deserializer: D) -> Result<Node, D::Error> {
        self.deserialize(deserializer)
    }
    fn visit_seq<A: SeqAccess<'de>>(self, mut seq: A) -> Result<Node, A::Error> {
        let mut items = Vec::new();
        while let Some(item) = seq.next_element_seed(self)? {
            items.push(item);
        }
        Ok(Node::List(items))
    }
    fn visit_map<A: MapAccess<'de>>(self, mut map: A) -> Result<Node, A::Error> {
        let mut entries = Vec::new();
        while let Some(entry) = map.next_entry_seed(self, self)? {
            entries.push(entry);
        }
        Ok(Node::Map(entries))
    }
    // A value with a tag, like `!!binary`.
    fn visit_enum<A: EnumAccess<'de>>(self, data: A) -> Result<Node, A::Error> {
        let (_, variant) = data.variant_seed(self)?;
        variant.newtype_variant_seed(self)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn check_yaml(text: &str) -> Result<(), yaml_serde::Error> {
        documents(text, &budget(text, 1)).try_for_each(|document| document.map(drop))
    }

    #[test]
    fn yaml_that_expands_beyond_the_size_limit_by_aliases_is_refused() {
        let long = "x".repeat(500 << 10);
        let text = |aliases: usize| format!("a: &a {long}\nb: [{}]\n", "*a,".repeat(aliases));
        assert!(check_yaml(&text(10)).is_ok());
        let said = check_yaml(&text(100_000)).map_err(|e| e.to_string()).err().unwrap_or_default();
        assert!(said.contains("too large once its aliases are replaced"), "{said}");
        // Many small nodes in place of a long text.
        let list = format!("a: &a [{}]\nb: [{}]\n", "1,".repeat(10_000), "*a,".repeat(10_000));
        assert!(check_yaml(&list).is_err());
        // Many documents, each of which is small enough.
        assert!(check_yaml(&format!("---\n{}", text(30)).repeat(10)).is_err());
    }
}
