//! Stops reading a list or an object at its limit. Millions of short items would take many times the memory of the body.

use std::collections::BTreeMap;
use std::fmt;

use serde::de::{Error, MapAccess, SeqAccess, Visitor};
use serde::{Deserialize, Deserializer};

/// A collection `C` of at most `MOST` items.
pub(super) struct AtMost<const MOST: usize, C>(pub(super) C);

fn check<E: Error>(count: usize, most: usize) -> Result<(), E> {
    if count > most { Err(E::custom(format!("there are too many; pass at most {most}"))) } else { Ok(()) }
}

impl<'de, const MOST: usize, T: Deserialize<'de>> Deserialize<'de> for AtMost<MOST, Vec<T>> {
    fn deserialize<D: Deserializer<'de>>(from: D) -> Result<Self, D::Error> {
        from.deserialize_seq(Self(Vec::new()))
    }
}

impl<'de, const MOST: usize, T: Deserialize<'de>> Visitor<'de> for AtMost<MOST, Vec<T>> {
    type Value = Self;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("a sequence")
    }

    fn visit_seq<A: SeqAccess<'de>>(mut self, mut items: A) -> Result<Self, A::Error> {
        while let Some(item) = items.next_element()? {
            self.0.push(item);
            check::<A::Error>(self.0.len(), MOST)?;
        }
        Ok(self)
    }
}

impl<'de, const MOST: usize> Deserialize<'de> for AtMost<MOST, BTreeMap<String, String>> {
    fn deserialize<D: Deserializer<'de>>(from: D) -> Result<Self, D::Error> {
        from.deserialize_map(Self(BTreeMap::new()))
    }
}

impl<'de, const MOST: usize> Visitor<'de> for AtMost<MOST, BTreeMap<String, String>> {
    type Value = Self;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("a map")
    }

    fn visit_map<A: MapAccess<'de>>(mut self, mut members: A) -> Result<Self, A::Error> {
        while let Some((name, value)) = members.next_entry()? {
            self.0.insert(name, value);
            check::<A::Error>(self.0.len(), MOST)?;
        }
        Ok(self)
    }
}
