//! Writes the body of a request that changes a linked resource (RFC 7644 3.5).

use serde_json::{Map, Value, json};

use super::content::{ACTIVE_ATTRIBUTE, DesiredResource, PASSWORD_ATTRIBUTE, is_empty, quote_filter_value};
use super::known::Known;
use super::remote_ids::RemoteIds;
use super::request::{Form, Request};
use super::tried::Tried;

pub(super) fn build_body(request: &Request, desired: &DesiredResource, known: &Known, tried: &Tried) -> String {
    let mut ours = desired.request_attributes(tried.primary_only.contains(&request.form));
    let members = |op: &str, ids: &RemoteIds| {
        let values: Value = ids.iter().map(|id| json!({ "value": id })).collect();
        vec![if ids.is_empty() { remove("members") } else { json!({ "op": op, "path": "members", "value": values }) }]
    };

    let operations = match request.form {
        Form::Delete => return String::new(),
        Form::Put => return build_put(request, ours, desired, known, tried),
        Form::Patch | Form::Active => {
            let set = |name: &String| match ours.remove(name).filter(|value| !is_empty(value)) {
                Some(value) => json!({ "op": "replace", "path": name, "value": value }),
                None => remove(name),
            };
            request.attributes.iter().map(set).collect()
        }
        Form::ActiveWithoutPath => vec![json!({ "op": "replace", "value": { ACTIVE_ATTRIBUTE: false } })],
        Form::Add => members("add", &request.ids),
        Form::MemberFilter => {
            request.ids.iter().map(|id| remove(&format!("members[value eq {}]", quote_filter_value(id)))).collect()
        }
        Form::MemberValue => members("remove", &request.ids),
        Form::MemberList => members("replace", &request.list),
    };
    json!({ "schemas": ["urn:ietf:params:scim:api:messages:2.0:PatchOp"], "Operations": operations }).to_string()
}

fn remove(path: &str) -> Value {
    json!({ "op": "remove", "path": path })
}

/// The resource as it was read, with our attributes. One whose change the request does not name stays as it is there,
/// so that its refusal cannot spoil this request.
fn build_put(
    request: &Request,
    ours: Map<String, Value>,
    desired: &DesiredResource,
    known: &Known,
    tried: &Tried,
) -> String {
    let copy = tried.copy.as_ref();
    let user = copy.and_then(|copy| copy.resource.as_ref());
    let keeps_name = user.is_some_and(|user| known.is_named_by_address(user, desired));
    let mut resource = copy.and_then(|copy| copy.attributes.clone()).unwrap_or_default();
    let dropped = request.attributes.iter().filter(|name| !ours.contains_key(*name)).map(String::as_str);
    for name in dropped.chain(["id", PASSWORD_ATTRIBUTE]) {
        take(&mut resource, name);
    }

    for (name, value) in ours {
        let is_ours = request.names(&name) || name == ACTIVE_ATTRIBUTE || known.has(desired, &name);
        let is_kept = !is_ours || (keeps_name && name == desired.subject.name_attribute());
        let value = match take(&mut resource, &name) {
            Some(theirs) if is_kept => theirs,
            Some(theirs) => merge(theirs, value),
            None if user.is_some() && !is_ours && !desired.manages(&name) => continue,
            None if user.is_some() && is_empty(&value) && !request.names(&name) => continue,
            // An empty list is sent, because some destinations keep what a request leaves out.
            None => value,
        };
        resource.insert(name, value);
    }

    take(&mut resource, "schemas");
    resource.retain(|_, value| !value.is_null());
    resource.insert("schemas".to_owned(), desired.schemas(&resource));
    resource.insert("id".to_owned(), known.remote_id().into());

    let mut text = Value::from(resource).to_string();
    if known.is_group() {
        // As a part of the `Value`, many members would need much memory.
        text.truncate(text.len() - 1);
        text.push_str(",\"members\":");
        request.list.write_json(&mut text);
        text.push('}');
    }
    text
}

/// Removes an attribute. Names have no case (RFC 7643 2.1).
fn take(attributes: &mut Map<String, Value>, name: &str) -> Option<Value> {
    let key = attributes.keys().find(|key| key.eq_ignore_ascii_case(name))?.clone();
    attributes.remove(&key).filter(|value| !value.is_null())
}

/// Keeps the parts of a complex attribute that are not ours, as a PATCH does. `formatted` is made of ours.
fn merge(theirs: Value, ours: Value) -> Value {
    match (theirs, ours) {
        (Value::Object(mut theirs), Value::Object(ours)) => {
            let is_same = ours.iter().all(|(name, value)| theirs.get(name) == Some(value));
            for name in ours.keys().map(String::as_str).chain((!is_same).then_some("formatted")) {
                take(&mut theirs, name);
            }
            theirs.extend(ours);
            theirs.into()
        }
        (_, ours) => ours,
    }
}
