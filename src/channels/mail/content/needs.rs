//! The shape that fields must have for an operator's templates: a single value, a list or an object.
//!
//! Replicas publish the shape as JSON, so that `postrider.unfit_field` can apply the same rule when a host records a mail. Null
//! fits every shape, and renders as nothing. Only the fields that a template uses have a shape, so other fields may have any value.

use std::collections::BTreeMap;

use serde::Serialize;
use serde_json::value::RawValue;
use serde_json::{Map, Value};

use super::fields::clean_tree;
use super::json_text::{children, tokens};
use super::lists::Packed;

/// The step from a list to its items, in the path of a field.
pub(super) const ITEM: &str = "";

/// The needs at one place in the fields, and below it.
#[derive(Debug, Clone, Default, Serialize)]
pub(super) struct Needs {
    /// `None` if the templates only test the value.
    #[serde(skip_serializing_if = "Option::is_none")]
    kind: Option<Kind>,
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    is_required: bool,
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    within: BTreeMap<String, Needs>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize)]
#[serde(rename_all = "snake_case")]
pub(super) enum Kind {
    /// A text, number or boolean.
    Value,
    List,
    Object,
}

impl Needs {
    /// Requires each field of the example.
    pub(super) fn of(example: &Map<String, Value>) -> Self {
        let required = |name: &String| (name.clone(), Self { is_required: true, ..Self::default() });
        Self { kind: Some(Kind::Object), is_required: false, within: example.keys().map(required).collect() }
    }

    /// Notes that a template uses the field at `path` as a `kind`, inside conditions on the fields at `conditions`.
    ///
    /// A member is optional under a condition on itself or on another member of its object, as `date` is in
    /// `{{#if paid}}{{date}}{{/if}}`. The call cannot evaluate conditions, because it does not see the values of sealed mail.
    pub(super) fn note(&mut self, path: &[String], kind: Option<Kind>, conditions: &[Vec<String>]) {
        let mut place = self;
        for (depth, step) in path.iter().enumerate() {
            place.kind = Some(if step == ITEM { Kind::List } else { Kind::Object });
            place = place.within.entry(step.clone()).or_default();
            let is_conditional = conditions.iter().any(|on| on.len() > depth && on.starts_with(&path[..depth]));
            place.is_required |= kind.is_some() && !is_conditional;
        }
        place.kind = kind.or(place.kind);
    }

    /// The part of `json` that the templates use, with clean texts and [packed](Packed) lists. `None` if it does not fit.
    pub(super) fn select(&self, json: &RawValue) -> Option<Value> {
        match (self.kind, json.get().as_bytes().first()?) {
            (_, b'n') => Some(Value::Null),
            (Some(Kind::Object), b'{') => self.select_members(json),
            (Some(Kind::List), b'[') => {
                let (mut list, unused) = (Packed::default(), Self::default());
                let of_item = self.within.get(ITEM).unwrap_or(&unused);
                children(json, |_, item| of_item.select(item).map(|item| list.push(&item)))?;
                Some(list.finish())
            }
            (None, b'{' | b'[') => Some(has_children(json).into()),
            (Some(Kind::Object | Kind::List), _) | (_, b'{' | b'[') => None,
            _ => clean_tree(json),
        }
    }

    fn select_members(&self, object: &RawValue) -> Option<Value> {
        let (mut given, mut members) = (BTreeMap::new(), Map::new());
        children(object, |name, value| {
            given.extend(self.within.contains_key(&name).then_some((name, value)));
            Some(())
        })?;
        for (name, needs) in &self.within {
            match given.get(name) {
                Some(value) => _ = members.insert(name.clone(), needs.select(value)?),
                None if needs.is_required => return None,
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
