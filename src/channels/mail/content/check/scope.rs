//! The names that a template can use at some point in it.

use std::collections::BTreeMap;

use serde_json::{Map, Value};

use crate::channels::mail::content::facts::{Fact, FactKind, Facts, Twin};
use crate::channels::mail::content::needs::ITEM;
use crate::channels::mail::content::render::LETTER;

/// A value that a template can name.
#[derive(Debug, Clone)]
pub(super) struct Field {
    pub(super) shape: Shape,
    /// The fact that counts as shown if this value is shown. A partial's argument and a list item have the fact that
    /// they come from.
    pub(super) fact: String,
    /// Whether the value may be missing.
    pub(super) optional: bool,
    /// The value's place in an example of fields. Empty for any other value.
    pub(super) path: Vec<String>,
}

#[derive(Debug, Clone)]
pub(super) enum Shape {
    /// A single value, which can be shown.
    Said { is_link: bool },
    /// A list of values.
    List(Box<Field>),
    /// Further names, such as `letter.home` in `letter`.
    Fields(BTreeMap<String, Field>),
}

impl Field {
    /// The outermost scope of a template.
    pub(super) fn root(facts: &Facts, twin: Twin) -> Self {
        let mut fields: BTreeMap<_, _> =
            facts.iter().map(|fact| (fact.name.to_owned(), Self::of(fact, twin))).collect();
        let mut letter = BTreeMap::from([
            ("service".to_owned(), Self::said("letter.service")),
            ("home".to_owned(), Self::link("letter.home", false)),
        ]);
        if twin == Twin::Html {
            letter.insert("subject".to_owned(), Self::said("letter.subject"));
        }
        fields.insert(LETTER.to_owned(), Self::fields(LETTER, letter));
        Self::fields("this", fields)
    }

    /// This scope with the names of made-up values added, as far as it lacks them.
    pub(super) fn and_like(mut self, sample: &Map<String, Value>) -> Self {
        if let Shape::Fields(fields) = &mut self.shape {
            for (name, value) in sample {
                fields.entry(name.clone()).or_insert_with(|| Self::like(name, &self.path, name, value));
            }
        }
        self
    }

    /// A field like the made-up `value`, which stands one `step` below `parent`.
    fn like(fact: &str, parent: &[String], step: &str, value: &Value) -> Self {
        let path = [parent, &[step.to_owned()]].concat();
        match value {
            Value::Object(sample) => Self { path, ..Self::fields(fact, BTreeMap::new()) }.and_like(sample),
            Value::Array(items) => {
                let item = Self::like(fact, &path, ITEM, items.first().unwrap_or(&Value::Null));
                Self { path, ..Self::list(item) }
            }
            _ => Self { path, ..Self::said(fact) },
        }
    }

    fn of(fact: &Fact, twin: Twin) -> Self {
        let said = Self::said(fact.name);
        match (fact.kind, twin) {
            (FactKind::Link, _) => Self::link(fact.name, fact.optional),
            (FactKind::Words, _) => Self::list(said),
            (FactKind::Text, Twin::Html) => {
                let link = Self::link(&format!("{}.link", fact.name), true);
                let run = BTreeMap::from([("text".to_owned(), said), ("link".to_owned(), link)]);
                Self::list(Self::list(Self::list(Self::fields(fact.name, run))))
            }
            (FactKind::Word | FactKind::Text, _) => said,
        }
    }

    fn new(fact: &str, shape: Shape) -> Self {
        Self { shape, fact: fact.to_owned(), optional: false, path: Vec::new() }
    }

    pub(super) fn said(fact: &str) -> Self {
        Self::new(fact, Shape::Said { is_link: false })
    }

    fn link(fact: &str, optional: bool) -> Self {
        Self { optional, ..Self::new(fact, Shape::Said { is_link: true }) }
    }

    fn list(item: Self) -> Self {
        Self::new(&item.fact.clone(), Shape::List(Box::new(item)))
    }

    fn fields(fact: &str, fields: BTreeMap<String, Self>) -> Self {
        Self::new(fact, Shape::Fields(fields))
    }

    /// The value that a path such as `letter.home` or `this` names.
    pub(super) fn find(&self, path: &str) -> Option<&Self> {
        if path == "this" {
            return Some(self);
        }
        path.split('.').try_fold(self, |field, name| match &field.shape {
            Shape::Fields(fields) => fields.get(name),
            _ => None,
        })
    }

    /// This scope with a partial's arguments added. `None` if an argument would hide another name.
    pub(super) fn with(&self, arguments: Vec<(String, Self)>) -> Option<Self> {
        let Shape::Fields(mut fields) = self.shape.clone() else { return None };
        for (name, argument) in arguments {
            // The runs of a text have these two names themselves, and an argument of that name would hide them.
            if matches!(name.as_str(), "text" | "link") || fields.insert(name, argument).is_some() {
                return None;
            }
        }
        Some(Self { shape: Shape::Fields(fields), ..self.clone() })
    }
}
