//! The shape that fields must have for an operator's templates: a single value, a list or an object.
//!
//! Replicas publish the shape as JSON, so that `postrider.unfit_field` can apply the same rule when a host records a
//! mail. Null fits every shape, and renders as nothing. Only the fields that a template uses have a shape, so other
//! fields may have any value.

use std::collections::BTreeMap;

use serde::Serialize;
use serde_json::value::RawValue;
use serde_json::{Map, Value};

use super::fields::parse_sanitized_tree;
use super::json_text::{for_each_child, tokens};
use super::lists::PackedList;

/// The step from a list to its items, in the path of a field.
pub(super) const LIST_ITEM_SEGMENT: &str = "";

/// The required shape of one field, and of the fields below it.
#[derive(Debug, Clone, Default, Serialize)]
pub(super) struct FieldSchema {
    /// `None` if the templates only test the value.
    #[serde(skip_serializing_if = "Option::is_none")]
    kind: Option<FieldKind>,
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    is_required: bool,
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    within: BTreeMap<String, FieldSchema>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize)]
#[serde(rename_all = "snake_case")]
pub(super) enum FieldKind {
    /// A text, number or boolean.
    Value,
    List,
    Object,
}

impl FieldSchema {
    /// Requires each field of the example.
    pub(super) fn from_sample(example: &Map<String, Value>) -> Self {
        let required = |name: &String| (name.clone(), Self { is_required: true, ..Self::default() });
        Self { kind: Some(FieldKind::Object), is_required: false, within: example.keys().map(required).collect() }
    }

    /// Notes that a template uses the field at `path` as a `kind`, inside conditions on the fields at `conditions`.
    ///
    /// A member is optional under a condition on itself or on another member of its object, as `date` is in
    /// `{{#if paid}}{{date}}{{/if}}`. The call cannot evaluate conditions, because it does not see the values of sealed
    /// mail.
    pub(super) fn note_use(&mut self, path: &[String], kind: Option<FieldKind>, conditions: &[Vec<String>]) {
        let mut node = self;
        for (depth, step) in path.iter().enumerate() {
            node.kind = Some(if step == LIST_ITEM_SEGMENT { FieldKind::List } else { FieldKind::Object });
            node = node.within.entry(step.clone()).or_default();
            let is_conditional = conditions.iter().any(|on| on.len() > depth && on.starts_with(&path[..depth]));
            node.is_required |= kind.is_some() && !is_conditional;
        }
        node.kind = kind.or(node.kind);
    }

    /// The part of `json` that the templates use, with clean texts and [packed](PackedList) lists. `None` if it does
    /// not fit.
    pub(super) fn extract_used_fields(&self, json: &RawValue) -> Option<Value> {
        match (self.kind, json.get().as_bytes().first()?) {
            (_, b'n') => Some(Value::Null),
            (Some(FieldKind::Object), b'{') => self.extract_used_members(json),
            (Some(FieldKind::List), b'[') => {
                let mut list = PackedList::default();
                let unused = Self::default();
                let item_schema = self.within.get(LIST_ITEM_SEGMENT).unwrap_or(&unused);
                for_each_child(json, |_, item| item_schema.extract_used_fields(item).map(|item| list.push(&item)))?;
                Some(list.finish())
            }
            (None, b'{' | b'[') => Some(has_children(json).into()),
            (Some(FieldKind::Object | FieldKind::List), _) | (_, b'{' | b'[') => None,
            _ => parse_sanitized_tree(json),
        }
    }

    fn extract_used_members(&self, object: &RawValue) -> Option<Value> {
        let mut given = BTreeMap::new();
        let mut members = Map::new();
        for_each_child(object, |name, value| {
            given.extend(self.within.contains_key(&name).then_some((name, value)));
            Some(())
        })?;
        for (name, schema) in &self.within {
            match given.get(name) {
                Some(value) => _ = members.insert(name.clone(), schema.extract_used_fields(value)?),
                None if schema.is_required => return None,
                None => {}
            }
        }
        // A condition holds for an object with any member.
        if members.is_empty() && has_children(object) {
            members.insert(String::new(), Value::Null);
        }
        Some(members.into())
    }
}

fn has_children(list_or_object: &RawValue) -> bool {
    tokens(list_or_object.get()).nth(2).is_some()
}
