//! Goes through valid JSON without building its tree.

use std::fmt;

use serde::Deserializer;
use serde::de::{Error, MapAccess, SeqAccess, Visitor};
use serde_json::value::RawValue;

/// Calls `visit` with each member of an object, or with each item of a list and an empty name. Returns `None` for any
/// other value, and as soon as `visit` does.
pub(super) fn for_each_child<'a>(
    json: &'a RawValue,
    visit: impl FnMut(String, &'a RawValue) -> Option<()>,
) -> Option<()> {
    json.deserialize_any(ChildVisitor(visit)).ok()
}

struct ChildVisitor<F>(F);

impl<'a, F: FnMut(String, &'a RawValue) -> Option<()>> Visitor<'a> for ChildVisitor<F> {
    type Value = ();

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("an object or a list")
    }

    fn visit_seq<A: SeqAccess<'a>>(mut self, mut items: A) -> Result<(), A::Error> {
        while let Some(item) = items.next_element()? {
            self.0(String::new(), item).ok_or_else(|| A::Error::custom("stopped"))?;
        }
        Ok(())
    }

    fn visit_map<A: MapAccess<'a>>(mut self, mut members: A) -> Result<(), A::Error> {
        while let Some((name, value)) = members.next_entry()? {
            self.0(name, value).ok_or_else(|| A::Error::custom("stopped"))?;
        }
        Ok(())
    }
}

/// The strings with their quotes, numbers, words and signs of `json`, without the white space between them.
pub(crate) fn tokens(json: &str) -> impl Iterator<Item = &str> {
    let mut rest = json;
    std::iter::from_fn(move || {
        rest = rest.trim_ascii_start();
        let bytes = rest.as_bytes();
        let mut end = 1;
        match bytes.first()? {
            b'{' | b'}' | b'[' | b']' | b',' | b':' => {}
            b'"' => {
                while end < bytes.len() && bytes[end] != b'"' {
                    end += if bytes[end] == b'\\' { 2 } else { 1 };
                }
                end += 1;
            }
            _ => {
                while end < bytes.len() && !matches!(bytes[end], b'}' | b']' | b',' | ..=b' ') {
                    end += 1;
                }
            }
        }
        let (token, after) = rest.split_at_checked(end)?;
        rest = after;
        Some(token)
    })
}
