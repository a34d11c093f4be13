//! Parses YAML within the limits of nesting, tokens and aliases.

use std::cell::Cell;
use std::fmt;

use serde::de::{
    DeserializeOwned, DeserializeSeed, Deserializer, EnumAccess, Error, MapAccess, SeqAccess, VariantAccess as _,
    Visitor,
};

use super::yaml_tokens::count;
use super::{Exceeded, NESTING, YAML_ALIASES};

/// The bytes that a value counts as, in addition to its text.
const VALUE: u64 = 32;

/// Parses a text with one document.
///
/// Errors: invalid YAML, another type, or as [`check`].
pub fn from_str<T: DeserializeOwned>(text: &str) -> Result<T, yaml_serde::Error> {
    T::deserialize(documents(text).map_err(yaml_serde::Error::custom)?)
}

/// The parser of a text, which is an iterator of its documents.
///
/// Errors: as [`check`].
pub fn documents(text: &str) -> Result<yaml_serde::Deserializer<'_>, Exceeded> {
    check(text).map(|()| yaml_serde::Deserializer::from_str(text))
}

/// Checks a text for a parser, which may be another program. Errors of syntax are left to that parser.
///
/// Errors: the text is beyond a limit.
pub fn check(text: &str) -> Result<(), Exceeded> {
    let counted = count(text)?;
    if !counted.has_alias && 2 * counted.depth < NESTING.most {
        return Ok(());
    }
    // A token is at most one value and one empty value.
    let left = Cell::new(YAML_ALIASES.most + text.len() as u64 + 2 * VALUE * counted.tokens);
    let exceeded = Cell::new(None);
    let walk = Walk { left: &left, exceeded: &exceeded, depth: 0 };
    match yaml_serde::Deserializer::from_str(text).try_for_each(|document| walk.deserialize(document)) {
        // The parser's own limit: it has followed 100 aliases for each value of the text.
        Err(error) if error.to_string().starts_with("repetition limit exceeded") => Err(YAML_ALIASES.exceeded()),
        _ => exceeded.get().map_or(Ok(()), Err),
    }
}

/// Visits all values with their aliases replaced, and stores none.
#[derive(Clone, Copy)]
struct Walk<'a> {
    /// The bytes that values may still have.
    left: &'a Cell<u64>,
    exceeded: &'a Cell<Option<Exceeded>>,
    depth: u64,
}

impl Walk<'_> {
    fn stop<E: Error>(self, exceeded: Exceeded) -> E {
        self.exceeded.set(Some(exceeded));
        E::custom(exceeded)
    }

    fn spend<E: Error>(self, bytes: u64) -> Result<(), E> {
        let left = self.left.get().checked_sub(bytes);
        left.map(|left| self.left.set(left)).ok_or_else(|| self.stop(YAML_ALIASES.exceeded()))
    }

    fn below<E: Error>(self) -> Result<Self, E> {
        let depth = self.depth + 1;
        NESTING.check(depth).map(|()| Self { depth, ..self }).map_err(|exceeded| self.stop(exceeded))
    }
}

impl<'de> DeserializeSeed<'de> for Walk<'_> {
    type Value = ();

    fn deserialize<D: Deserializer<'de>>(self, deserializer: D) -> Result<(), D::Error> {
        self.spend::<D::Error>(VALUE)?;
        deserializer.deserialize_any(self)
    }
}

macro_rules! accept {
    ($($visit:ident($($kind:ty)?))*) => {
        $(fn $visit<E>(self $(, _: $kind)?) -> Result<(), E> {
            Ok(())
        })*
    };
}

impl<'de> Visitor<'de> for Walk<'_> {
    type Value = ();

    accept! { visit_bool(bool) visit_i64(i64) visit_i128(i128) visit_u64(u64) visit_u128(u128) visit_f64(f64) }
    accept! { visit_unit() visit_none() }

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("YAML")
    }
    fn visit_str<E: Error>(self, text: &str) -> Result<(), E> {
        self.spend(text.len() as u64)
    }
    fn visit_seq<A: SeqAccess<'de>>(self, mut seq: A) -> Result<(), A::Error> {
        let below = self.below::<A::Error>()?;
        while seq.next_element_seed(below)?.is_some() {}
        Ok(())
    }
    fn visit_map<A: MapAccess<'de>>(self, mut map: A) -> Result<(), A::Error> {
        let below = self.below::<A::Error>()?;
        while map.next_entry_seed(below, below)?.is_some() {}
        Ok(())
    }
    // A value with a tag.
    fn visit_enum<A: EnumAccess<'de>>(self, data: A) -> Result<(), A::Error> {
        let ((), variant) = data.variant_seed(self)?;
        variant.newtype_variant_seed(self)
    }
}
