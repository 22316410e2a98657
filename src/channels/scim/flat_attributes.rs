//! The attributes that a destination shows of a resource, in a form that can be compared with the wanted ones.

use serde_json::Value;

use super::body::normalize_number;

/// Ends a path and a value.
const TERMINATOR: char = '\0';

/// Each single value with its path, such as `name.givenname`. Lists add nothing to a path, so the values of a list
/// share one. It is one text, because a destination may put all its users on one page.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(super) struct FlatAttributes(String);

impl FlatAttributes {
    /// The form that `value` would have as the attribute `name`.
    pub(super) fn from_json(name: &str, value: &Value) -> Self {
        let mut attributes = Self::default();
        attributes.add_all(&mut vec![name], value);
        attributes
    }

    fn add_all<'a>(&mut self, path: &mut Vec<&'a str>, value: &'a Value) {
        match value {
            Value::Null => {}
            Value::Array(list) => list.iter().for_each(|value| self.add_all(path, value)),
            Value::Object(object) => {
                for (name, value) in object {
                    path.push(name);
                    self.add_all(path, value);
                    path.pop();
                }
            }
            Value::String(text) => _ = self.add(path, text),
            other => _ = self.add(path, &normalize_number(&other.to_string())),
        }
    }

    /// Adds a value, and returns the bytes that it takes. An empty text counts as no value. Names have no case (RFC
    /// 7643 2.1), and some destinations write booleans as `"True"`.
    pub(super) fn add(&mut self, path: &[impl AsRef<str>], text: &str) -> usize {
        let before = self.0.len();
        if !text.is_empty() {
            let path: Vec<&str> = path.iter().map(AsRef::as_ref).collect();
            let text = ["true", "false"].into_iter().find(|word| word.eq_ignore_ascii_case(text)).unwrap_or(text);
            for part in [&path.join(".").to_lowercase(), text] {
                self.0.extend(part.split(TERMINATOR));
                self.0.push(TERMINATOR);
            }
        }
        self.0.len() - before
    }

    /// The paths with their values.
    pub(super) fn iter(&self) -> impl Iterator<Item = (&str, &str)> {
        let mut parts = self.0.split_terminator(TERMINATOR);
        std::iter::from_fn(move || parts.next().zip(parts.next()))
    }

    /// The values at `path`, which is in lower case. They are sorted, and each comes once.
    pub(super) fn values_at(&self, path: &str) -> Vec<&str> {
        let mut values: Vec<&str> = self.iter().filter(|(of, _)| *of == path).map(|(_, value)| value).collect();
        values.sort_unstable();
        values.dedup();
        values
    }
}
