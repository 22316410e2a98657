//! Stops reading a list or an object at its limit. Millions of short items would take many times the memory of the body.

use std::collections::BTreeMap;
use std::fmt;
use std::marker::PhantomData;

use serde::de::{Error, MapAccess, SeqAccess, Visitor};
use serde::{Deserialize, Deserializer};

/// A collection `C` of at most `MOST` items.
pub(super) struct AtMost<const MOST: usize, C>(pub(super) C);

struct Reader<const MOST: usize, C>(PhantomData<C>);

fn check<E: Error>(count: usize, most: usize) -> Result<(), E> {
    if count > most { Err(E::custom(format!("there are too many; pass at most {most}"))) } else { Ok(()) }
}

impl<'de, const MOST: usize, T: Deserialize<'de>> Deserialize<'de> for AtMost<MOST, Vec<T>> {
    fn deserialize<D: Deserializer<'de>>(from: D) -> Result<Self, D::Error> {
        from.deserialize_seq(Reader::<MOST, Vec<T>>(PhantomData)).map(Self)
    }
}

impl<'de, const MOST: usize, T: Deserialize<'de>> Visitor<'de> for Reader<MOST, Vec<T>> {
    type Value = Vec<T>;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("a sequence")
    }

    fn visit_seq<A: SeqAccess<'de>>(self, mut items: A) -> Result<Self::Value, A::Error> {
        let mut all = Vec::new();
        while let Some(item) = items.next_element()? {
            all.push(item);
            check::<A::Error>(all.len(), MOST)?;
        }
        Ok(all)
    }
}

impl<'de, const MOST: usize> Deserialize<'de> for AtMost<MOST, BTreeMap<String, String>> {
    fn deserialize<D: Deserializer<'de>>(from: D) -> Result<Self, D::Error> {
        from.deserialize_map(Reader::<MOST, BTreeMap<String, String>>(PhantomData)).map(Self)
    }
}

impl<'de, const MOST: usize> Visitor<'de> for Reader<MOST, BTreeMap<String, String>> {
    type Value = BTreeMap<String, String>;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("a map")
    }

    fn visit_map<A: MapAccess<'de>>(self, mut members: A) -> Result<Self::Value, A::Error> {
        let mut all = BTreeMap::new();
        while let Some((name, value)) = members.next_entry()? {
            all.insert(name, value);
            check::<A::Error>(all.len(), MOST)?;
        }
        Ok(all)
    }
}
