//! Stops reading a list or an object at its limit. Millions of short items would take many times the memory of the
//! body.

use std::collections::BTreeMap;
use std::fmt;

use serde::de::{Error, MapAccess, SeqAccess, Visitor};
use serde::{Deserialize, Deserializer};

/// A collection `C` of at most `MAX` items.
pub(super) struct Bounded<const MAX: usize, C>(pub(super) C);

fn check_len<E: Error>(count: usize, max: usize) -> Result<(), E> {
    if count > max { Err(E::custom(format!("there are too many; pass at most {max}"))) } else { Ok(()) }
}

impl<'de, const MAX: usize, T: Deserialize<'de>> Deserialize<'de> for Bounded<MAX, Vec<T>> {
    fn deserialize<D: Deserializer<'de>>(from: D) -> Result<Self, D::Error> {
        from.deserialize_seq(Self(Vec::new()))
    }
}

impl<'de, const MAX: usize, T: Deserialize<'de>> Visitor<'de> for Bounded<MAX, Vec<T>> {
    type Value = Self;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("a sequence")
    }

    fn visit_seq<A: SeqAccess<'de>>(mut self, mut items: A) -> Result<Self, A::Error> {
        while let Some(item) = items.next_element()? {
            self.0.push(item);
            check_len::<A::Error>(self.0.len(), MAX)?;
        }
        Ok(self)
    }
}

impl<'de, const MAX: usize> Deserialize<'de> for Bounded<MAX, BTreeMap<String, String>> {
    fn deserialize<D: Deserializer<'de>>(from: D) -> Result<Self, D::Error> {
        from.deserialize_map(Self(BTreeMap::new()))
    }
}

impl<'de, const MAX: usize> Visitor<'de> for Bounded<MAX, BTreeMap<String, String>> {
    type Value = Self;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("a map")
    }

    fn visit_map<A: MapAccess<'de>>(mut self, mut members: A) -> Result<Self, A::Error> {
        while let Some((name, value)) = members.next_entry()? {
            self.0.insert(name, value);
            check_len::<A::Error>(self.0.len(), MAX)?;
        }
        Ok(self)
    }
}
