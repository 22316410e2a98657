//! The names that a template can use at some point in it.

use std::collections::BTreeMap;

use serde_json::{Map, Value};

use crate::channels::mail::content::field_schema::LIST_ITEM_SEGMENT;
use crate::channels::mail::content::render::LETTERHEAD_VARIABLE;
use crate::channels::mail::content::variables::{TemplateFormat, TemplateVariable, TemplateVariables, VariableKind};

/// A value that a template can name.
#[derive(Debug, Clone)]
pub(super) struct Binding {
    pub(super) shape: BindingShape,
    /// The variable that counts as shown if this value is shown. A partial's argument and a list item have the variable
    /// that they come from.
    pub(super) variable: String,
    /// Whether the value may be missing.
    pub(super) optional: bool,
    /// The value's path in an example of fields. Empty for any other value.
    pub(super) path: Vec<String>,
}

#[derive(Debug, Clone)]
pub(super) enum BindingShape {
    /// A single value, which can be shown.
    Scalar { is_link: bool },
    /// A list of values.
    List(Box<Binding>),
    /// Further names, such as `letter.home` in `letter`.
    Object(BTreeMap<String, Binding>),
}

impl Binding {
    /// The outermost scope of a template.
    pub(super) fn root(variables: &TemplateVariables, format: TemplateFormat) -> Self {
        let mut fields: BTreeMap<_, _> = variables
            .iter()
            .map(|variable| (variable.name.to_owned(), Self::from_variable(variable, format)))
            .collect();
        let mut letter = BTreeMap::from([
            ("service".to_owned(), Self::scalar("letter.service")),
            ("home".to_owned(), Self::link("letter.home", false)),
        ]);
        if format == TemplateFormat::Html {
            letter.insert("subject".to_owned(), Self::scalar("letter.subject"));
        }
        fields.insert(LETTERHEAD_VARIABLE.to_owned(), Self::object(LETTERHEAD_VARIABLE, letter));
        Self::object("this", fields)
    }

    /// This scope with the names of made-up values added, as far as it lacks them.
    pub(super) fn with_sample_fields(mut self, sample: &Map<String, Value>) -> Self {
        if let BindingShape::Object(fields) = &mut self.shape {
            for (name, value) in sample {
                fields.entry(name.clone()).or_insert_with(|| Self::from_sample(name, &self.path, name, value));
            }
        }
        self
    }

    /// A field like the made-up `value`, which stands one `step` below `parent`.
    fn from_sample(variable: &str, parent: &[String], step: &str, value: &Value) -> Self {
        let path = [parent, &[step.to_owned()]].concat();
        match value {
            Value::Object(sample) => {
                Self { path, ..Self::object(variable, BTreeMap::new()) }.with_sample_fields(sample)
            }
            Value::Array(items) => {
                let item = Self::from_sample(variable, &path, LIST_ITEM_SEGMENT, items.first().unwrap_or(&Value::Null));
                Self { path, ..Self::list(item) }
            }
            _ => Self { path, ..Self::scalar(variable) },
        }
    }

    fn from_variable(variable: &TemplateVariable, format: TemplateFormat) -> Self {
        let scalar = Self::scalar(variable.name);
        match (variable.kind, format) {
            (VariableKind::Link, _) => Self::link(variable.name, variable.optional),
            (VariableKind::Lines, _) => Self::list(scalar),
            (VariableKind::Text, TemplateFormat::Html) => {
                let link = Self::link(&format!("{}.link", variable.name), true);
                let run = BTreeMap::from([("text".to_owned(), scalar), ("link".to_owned(), link)]);
                Self::list(Self::list(Self::list(Self::object(variable.name, run))))
            }
            (VariableKind::Line | VariableKind::Text, _) => scalar,
        }
    }

    fn new(variable: &str, shape: BindingShape) -> Self {
        Self { shape, variable: variable.to_owned(), optional: false, path: Vec::new() }
    }

    pub(super) fn scalar(variable: &str) -> Self {
        Self::new(variable, BindingShape::Scalar { is_link: false })
    }

    fn link(variable: &str, optional: bool) -> Self {
        Self { optional, ..Self::new(variable, BindingShape::Scalar { is_link: true }) }
    }

    fn list(item: Self) -> Self {
        Self::new(&item.variable.clone(), BindingShape::List(Box::new(item)))
    }

    fn object(variable: &str, fields: BTreeMap<String, Self>) -> Self {
        Self::new(variable, BindingShape::Object(fields))
    }

    /// The value that a path such as `letter.home` or `this` names.
    pub(super) fn find(&self, path: &str) -> Option<&Self> {
        if path == "this" {
            return Some(self);
        }
        path.split('.').try_fold(self, |field, name| match &field.shape {
            BindingShape::Object(fields) => fields.get(name),
            _ => None,
        })
    }

    /// This scope with a partial's arguments added. `None` if an argument would hide another name.
    pub(super) fn with_arguments(&self, arguments: Vec<(String, Self)>) -> Option<Self> {
        let BindingShape::Object(mut fields) = self.shape.clone() else { return None };
        for (name, argument) in arguments {
            // The runs of a text have these two names themselves, and an argument of that name would hide them.
            if matches!(name.as_str(), "text" | "link") || fields.insert(name, argument).is_some() {
                return None;
            }
        }
        Some(Self { shape: BindingShape::Object(fields), ..self.clone() })
    }
}
