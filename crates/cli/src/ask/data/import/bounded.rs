//! Bounded: reads the parts of a record that an import does not keep, with little memory.
//!
//! As a tree, JSON can take thirty times its size.

use std::collections::BTreeSet;
use std::fmt;
use std::ops::Deref;

use serde::de::{IgnoredAny, MapAccess, SeqAccess, Visitor};
use serde::{Deserialize, Deserializer};
use serde_json::Value;

/// More names than a record has, and than a warning shows.
const NAMES_MAX: usize = 64;

/// The first names of the fields of an object.
pub(super) struct Names(pub(super) BTreeSet<String>);

/// Any value. An array or an object loses its contents.
pub(super) struct Scalar(Value);

impl Deref for Scalar {
    type Target = Value;

    fn deref(&self) -> &Value {
        &self.0
    }
}

impl<'de> Deserialize<'de> for Names {
    fn deserialize<D: Deserializer<'de>>(from: D) -> Result<Self, D::Error> {
        from.deserialize_map(Self(BTreeSet::new()))
    }
}

impl<'de> Visitor<'de> for Names {
    type Value = Self;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("an object with a key and a value")
    }

    fn visit_map<A: MapAccess<'de>>(mut self, mut fields: A) -> Result<Self, A::Error> {
        while let Some((name, IgnoredAny)) = fields.next_entry()? {
            if self.0.len() < NAMES_MAX {
                self.0.insert(name);
            }
        }
        Ok(self)
    }
}

impl<'de> Deserialize<'de> for Scalar {
    fn deserialize<D: Deserializer<'de>>(from: D) -> Result<Self, D::Error> {
        from.deserialize_any(Shallow).map(Self)
    }
}

struct Shallow;

macro_rules! kept {
    ($($visit:ident $kind:ty),+) => {$(
        fn $visit<E>(self, it: $kind) -> Result<Value, E> {
            Ok(it.into())
        }
    )+};
}

impl<'de> Visitor<'de> for Shallow {
    type Value = Value;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("a value")
    }

    kept!(visit_bool bool, visit_i64 i64, visit_u64 u64, visit_f64 f64, visit_str &str);

    fn visit_seq<A: SeqAccess<'de>>(self, items: A) -> Result<Value, A::Error> {
        IgnoredAny
            .visit_seq(items)
            .map(|_| Value::Array(Vec::new()))
    }

    fn visit_map<A: MapAccess<'de>>(self, fields: A) -> Result<Value, A::Error> {
        IgnoredAny
            .visit_map(fields)
            .map(|_| Value::Object(serde_json::Map::new()))
    }
}
