//! Answers a GET at the simulated destination.

use percent_encoding::percent_decode_str;
use serde_json::{Value, json};

use super::destination::Reply;
use super::quirks::Quirk::*;
use super::quirks::Quirks;
use super::store::{Resource, Store};

pub fn read_config(quirks: &Quirks) -> Reply {
    if quirks.has(HasNoConfig) {
        return Reply::error(404, None);
    }
    let schemas = ["urn:ietf:params:scim:schemas:core:2.0:ServiceProviderConfig"];
    Reply::json(200, &json!({ "schemas": schemas, "patch": { "supported": !quirks.has(HasNoPatch) } }))
}

pub fn read_one(quirks: &Quirks, store: &Store, id: &str, query: &str) -> Reply {
    if quirks.has(RefusesReads) {
        return Reply::error(403, None);
    }
    match store.resources.get(id) {
        Some(resource) => Reply::json(200, &show(quirks, id, resource, query)),
        None => Reply::error(404, None),
    }
}

pub fn search(quirks: &Quirks, store: &Store, is_user: bool, query: &str) -> Reply {
    let mut found: Vec<_> = store.resources.iter().filter(|(_, resource)| resource.is_user == is_user).collect();

    if let Some(filter) = parameter(query, "filter") {
        let (attribute, value) = filter.split_once(" eq ").unwrap_or_default();
        let value: String = serde_json::from_str(value).unwrap_or_default();
        match attribute {
            "userName" | "displayName" => found.retain(|(_, resource)| *resource.get(attribute) == *value),
            "externalId" if !quirks.has(HasNoExternalId) => {
                found.retain(|(_, resource)| *resource.get(attribute) == *value);
            }
            "emails.value" => found.retain(|(_, resource)| resource.address() == Some(&value)),
            "groups.value" => {
                let group = store.resources.get(&value).filter(|_| !quirks.has(HidesMembers));
                found.retain(|(id, _)| group.is_some_and(|group| group.has_member(id)));
            }
            _ => return Reply::error(400, Some("invalidFilter")),
        }
    }

    let number = |name| parameter(query, name).map(|number| number.parse::<usize>().unwrap());
    let first = number("startIndex").unwrap_or(1);
    let page = found.iter().skip(first - 1).take(number("count").unwrap_or(usize::MAX));
    let page: Vec<Value> = page.map(|(id, resource)| show(quirks, id, resource, query)).collect();
    let list = json!({
        "schemas": ["urn:ietf:params:scim:api:messages:2.0:ListResponse"],
        "totalResults": found.len(), "startIndex": first, "itemsPerPage": page.len(), "Resources": page,
    });
    Reply::json(200, &list)
}

/// The resource as an answer has it.
pub fn show(quirks: &Quirks, id: &str, resource: &Resource, query: &str) -> Value {
    let mut attributes = resource.attributes.clone();
    if quirks.has(HidesActive) {
        attributes.remove("active");
    }

    let mut shown = Value::from(attributes);
    let kind = if resource.is_user { "User" } else { "Group" };
    shown["schemas"] = json!([format!("urn:ietf:params:scim:schemas:core:2.0:{kind}")]);
    shown["id"] = json!(id);

    if !resource.is_user && parameter(query, "excludedAttributes").as_deref() != Some("members") {
        let members = resource.members.iter().filter(|_| !quirks.has(HidesMembers));
        shown["members"] = members.map(|member| json!({ "value": member })).collect();
    }
    shown
}

fn parameter(query: &str, name: &str) -> Option<String> {
    let value = query.split('&').find_map(|pair| pair.strip_prefix(name)?.strip_prefix('='))?;
    Some(percent_decode_str(value).decode_utf8_lossy().into_owned())
}
