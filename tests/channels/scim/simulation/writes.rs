//! Works out what a POST, PUT or PATCH makes of a resource at the simulated destination.

use serde_json::Value;

use super::destination::Reply;
use super::quirks::Quirk::*;
use super::quirks::Quirks;
use super::store::{OWN_ATTRIBUTE, Resource};

/// The attributes that a destination with [`KnowsFewPaths`] can patch.
const FEW_PATHS: [&str; 3] = ["active", "userName", "emails"];

/// The resource after a POST or PUT.
pub fn replace(quirks: &Quirks, before: &Resource, body: &Value) -> Resource {
    let mut after = Resource { attributes: Default::default(), ..before.clone() };
    for (attribute, value) in body.as_object().unwrap() {
        set_attribute(quirks, &mut after, attribute, value);
    }
    set_members(quirks, &mut after, &body["members"]);
    after
}

/// The resource after a PATCH. One refused operation refuses all.
pub fn patch(quirks: &Quirks, before: &Resource, body: &Value) -> Result<Resource, Reply> {
    if quirks.has(HasNoPatch) {
        return Err(Reply::error(405, None));
    }

    let mut after = before.clone();
    for operation in body["Operations"].as_array().unwrap() {
        let op = operation["op"].as_str().unwrap();
        let path = operation["path"].as_str().unwrap_or_default();
        let is_known = if path == "members" { op != "replace" } else { op == "replace" && FEW_PATHS.contains(&path) };
        if quirks.has(KnowsFewPaths) && !is_known {
            return Err(Reply::error(501, None));
        }
        let names_addresses = path.starts_with("emails") || operation["value"].get("emails").is_some();
        if quirks.has(StoresNoAddresses) && names_addresses {
            return Err(Reply::error(400, Some("invalidPath")));
        }
        apply(quirks, &mut after, op, path, &operation["value"]);
    }
    Ok(after)
}

/// Whether the destination would have taken a PATCH with these differences.
pub fn can_patch(quirks: &Quirks, before: &Resource, after: &Resource) -> bool {
    let mut attributes = before.attributes.keys().chain(after.attributes.keys()).filter(|name| *name != OWN_ATTRIBUTE);
    let is_patchable = |attribute: &String| {
        let value = after.get(attribute);
        value == before.get(attribute) || (FEW_PATHS.contains(&attribute.as_str()) && !value.is_null())
    };
    !quirks.has(HasNoPatch) && (!quirks.has(KnowsFewPaths) || attributes.all(is_patchable))
}

fn apply(quirks: &Quirks, resource: &mut Resource, op: &str, path: &str, value: &Value) {
    match (op, path) {
        ("add", "members") => {
            for id in member_ids(value) {
                if quirks.has(ListsMembersTwice) || !resource.has_member(&id) {
                    resource.members.push(id);
                }
            }
        }
        ("remove", "members") if value.is_null() => set_members(quirks, resource, value),
        ("remove", "members") if quirks.has(RemovesAllMembers) => resource.members.clear(),
        ("remove", "members") => resource.members.retain(|id| !member_ids(value).contains(id)),
        ("remove", _) if path.starts_with("members[") => {
            resource.members.retain(|id| !path.contains(&format!("value eq \"{id}\"")));
        }
        (_, "members") => set_members(quirks, resource, value),
        (_, "") => {
            for (path, value) in value.as_object().unwrap() {
                apply(quirks, resource, op, path, value);
            }
        }
        _ => set_attribute(quirks, resource, path, value),
    }
}

fn set_attribute(quirks: &Quirks, resource: &mut Resource, attribute: &str, value: &Value) {
    let is_dropped = (attribute == "externalId" && quirks.has(HasNoExternalId))
        || (attribute == "emails" && quirks.has(StoresNoAddresses));
    if !is_dropped && !["schemas", "id", "members"].contains(&attribute) {
        resource.set(attribute, value.clone());
    }
}

fn set_members(quirks: &Quirks, resource: &mut Resource, list: &Value) {
    if !quirks.has(IgnoresMemberLists) {
        resource.members = member_ids(list);
    }
}

fn member_ids(list: &Value) -> Vec<String> {
    list.as_array().into_iter().flatten().map(|member| member["value"].as_str().unwrap().to_owned()).collect()
}
