//! A SCIM server that keeps to the rules of one receiver, as its public documentation has them.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex};

use percent_encoding::percent_decode_str;
use serde_json::{Map, Value, json};

use crate::scim::front::{Behind, Request};
use crate::scim::server::{Everything, TOKEN};

/// The rules of a receiver.
#[derive(Clone, Copy)]
pub struct Profile {
    /// The attributes that a new user must have, as JSON pointers.
    pub user_needs: &'static [&'static str],
    /// A user has at most so many addresses.
    pub most_emails: usize,
    /// Whether only one user may have an address.
    pub has_unique_emails: bool,
    /// Whether `Ada` and `ada` are the same name.
    pub ignores_case: bool,
    pub longest_user_name: usize,
    /// The attributes that a search can use.
    pub user_filters: &'static [&'static str],
    pub group_filters: &'static [&'static str],
    /// Whether a search may leave attributes out of the answer.
    pub excludes_attributes: bool,
    /// The status of a search without a result.
    pub nothing_found: &'static str,
    /// The answer to a question for the server's configuration: whether it takes PATCH. `None`: 404.
    pub declares_patch: Option<bool>,
    /// The methods that change a resource.
    pub methods: &'static [&'static str],
    /// The attribute that each member of a whole group needs besides its id.
    pub member_needs: Option<&'static str>,
    /// One PATCH adds, or removes, at most so many members.
    pub adds_at_once: usize,
    pub removes_at_once: usize,
    /// Whether a PATCH may add, remove and change attributes together.
    pub mixes_changes: bool,
    /// Whether a PATCH may set or remove all members.
    pub sets_members: bool,
    /// Whether a PATCH may add a member whom the group has already.
    pub adds_again: bool,
    /// The status of a PATCH that removes a user who is no member. Empty: it succeeds.
    pub no_member: &'static str,
    /// The status of a PATCH that adds a user who does not exist.
    pub no_user: &'static str,
    /// Whether several groups may have one name.
    pub shares_group_names: bool,
    /// Whether a user's id is made of her `externalId`, so that she gets it again.
    pub repeats_ids: bool,
    /// Whether new resources get UUIDs instead of numbers.
    pub gives_uuids: bool,
    /// The only Accept header that a DELETE may have.
    pub delete_accepts: &'static str,
    /// Whether a group shows its members.
    pub shows_members: bool,
    /// Whether a user who is disabled leaves all groups.
    pub strips_disabled: bool,
    /// Whether lists have cursors (RFC 9865) instead of `startIndex`. Without a cursor, the first page then looks complete.
    pub has_cursors: bool,
    /// The name of the list in an answer.
    pub list: &'static str,
    /// Every fifth write is answered with this head instead.
    pub too_many: &'static str,
    /// Whether PUT leaves what it does not mention as it was.
    pub keeps_what_is_left_out: bool,
    /// Whether a search returns all resources, whatever its filter.
    pub ignores_filters: bool,
    /// One page of a list has at most so many resources.
    pub page: usize,
    /// Changes each answer.
    pub rewrites: fn(&Request, &mut Answer),
}

/// A server that follows the RFCs.
pub const PLAIN: Profile = Profile {
    user_needs: &["/userName"],
    most_emails: usize::MAX,
    has_unique_emails: false,
    ignores_case: false,
    longest_user_name: usize::MAX,
    user_filters: &["userName", "externalId"],
    group_filters: &["displayName", "externalId"],
    excludes_attributes: true,
    nothing_found: "200 OK",
    declares_patch: Some(true),
    methods: &["PATCH", "PUT"],
    member_needs: None,
    adds_at_once: usize::MAX,
    removes_at_once: usize::MAX,
    mixes_changes: true,
    sets_members: true,
    adds_again: true,
    no_member: "",
    no_user: "400 Bad Request",
    shares_group_names: false,
    repeats_ids: false,
    gives_uuids: false,
    delete_accepts: "application/scim+json",
    shows_members: true,
    strips_disabled: false,
    has_cursors: false,
    list: "Resources",
    too_many: "",
    keeps_what_is_left_out: false,
    ignores_filters: false,
    page: usize::MAX,
    rewrites: |_, _| {},
};

#[derive(Clone, Default)]
struct State {
    /// By endpoint and id.
    resources: BTreeMap<(String, String), Map<String, Value>>,
    last_id: usize,
    writes: usize,
    /// The most members that one request changed.
    most_members: usize,
    accepted_puts: usize,
}

/// All resources, and the last id that was given out.
pub struct Backup(State);

#[derive(Clone)]
pub struct Mock {
    pub profile: Profile,
    state: Arc<Mutex<State>>,
    /// The value of the Authorization header that is accepted.
    token: Arc<Mutex<String>>,
}

/// The status line with header lines, and the body.
pub type Answer = (String, Value);

fn refused(detail: &str) -> Answer {
    let schemas = ["urn:ietf:params:scim:api:messages:2.0:Error"];
    ("400 Bad Request".into(), json!({ "schemas": schemas, "detail": detail, "status": "400" }))
}

fn is_set(value: Option<&Value>) -> bool {
    value.is_some_and(|value| !value.is_null() && value != "" && value.as_array().is_none_or(|list| !list.is_empty()))
}

impl Mock {
    pub fn new(profile: Profile) -> Self {
        let token = Arc::new(Mutex::new(format!("Bearer {TOKEN}")));
        Self { profile, state: Arc::default(), token }
    }

    pub fn behind(&self) -> Behind {
        let mock = self.clone();
        Behind::Script(Arc::new(move |request: &Request| {
            let mut answer = mock.answer(request);
            (mock.profile.rewrites)(request, &mut answer);
            let (head, body) = answer;
            (head, if body.is_null() { String::new() } else { body.to_string() })
        }))
    }

    /// Accepts only this value of the Authorization header from now on.
    pub fn accept(&self, token: &str) {
        token.clone_into(&mut self.token.lock().unwrap());
    }

    pub fn back_up(&self) -> Backup {
        Backup(self.state.lock().unwrap().clone())
    }

    /// The ids of later resources are given out again.
    pub fn restore(&self, Backup(state): Backup) {
        *self.state.lock().unwrap() = state;
    }

    /// Adds a user that was created before.
    pub fn add_user(&self, id: &str) {
        let user = Map::from_iter([("id".to_owned(), json!(id)), ("userName".to_owned(), json!(id))]);
        self.state.lock().unwrap().resources.insert(("Users".into(), id.into()), user);
    }

    /// Adds such a user with an address.
    pub fn add_user_with(&self, id: &str, address: &str) {
        self.add_user(id);
        let mut state = self.state.lock().unwrap();
        state
            .resources
            .get_mut(&("Users".into(), id.into()))
            .unwrap()
            .insert("emails".into(), json!([{ "value": address }]));
    }

    /// Stores a resource as an administrator of the destination would, whatever the rules. Returns its id.
    pub fn put(&self, endpoint: &str, resource: &Value) -> String {
        let (mut state, mut resource) = (self.state.lock().unwrap(), resource.as_object().unwrap().clone());
        state.last_id += 1;
        let id = resource.entry("id").or_insert(json!(state.last_id.to_string())).as_str().unwrap().to_owned();
        state.resources.insert((endpoint.into(), id.clone()), resource);
        self.strip(&mut state, endpoint, &id);
        id
    }

    /// Sets an attribute of the resource with this name.
    pub fn set(&self, name: &str, attribute: &str, value: Value) {
        let mut resource = self.named(name);
        resource[attribute] = value;
        self.put(if resource.get("userName").is_some() { "Users" } else { "Groups" }, &resource);
    }

    /// Deletes a resource as an administrator would. A user leaves her groups.
    pub fn delete(&self, endpoint: &str, id: &str) {
        let mut state = self.state.lock().unwrap();
        state.resources.remove(&(endpoint.into(), id.into()));
        leave_groups(&mut state, id);
    }

    pub fn resources(&self, endpoint: &str) -> Vec<Value> {
        let state = self.state.lock().unwrap();
        state.resources.iter().filter(|((of, _), _)| of == endpoint).map(|(_, one)| one.clone().into()).collect()
    }

    /// The names of a group's members, sorted.
    pub fn members(&self, group: &str) -> Vec<String> {
        let (group, state) = (self.named(group), self.state.lock().unwrap());
        let name = |member: &Value| {
            let user = state.resources.get(&("Users".to_owned(), member["value"].as_str().unwrap().to_owned()));
            user.map_or("deleted", |user| user["userName"].as_str().unwrap()).to_owned()
        };
        let mut names: Vec<String> = group["members"].as_array().into_iter().flatten().map(name).collect();
        names.sort();
        names
    }

    fn strip(&self, state: &mut State, endpoint: &str, id: &str) {
        let resource = &state.resources[&(endpoint.to_owned(), id.to_owned())];
        if self.profile.strips_disabled && resource.get("active") == Some(&json!(false)) {
            leave_groups(state, id);
        }
    }

    fn shown(&self, resource: &Map<String, Value>) -> Value {
        let mut shown = resource.clone();
        if let (Some(members), false) = (shown.get_mut("members"), self.profile.shows_members) {
            *members = json!([]);
        }
        shown.into()
    }

    /// The most members that one request changed.
    pub fn most_members(&self) -> usize {
        self.state.lock().unwrap().most_members
    }

    pub fn accepted_puts(&self) -> usize {
        self.state.lock().unwrap().accepted_puts
    }

    /// The resource with this name, or null.
    pub fn named(&self, name: &str) -> Value {
        let state = self.state.lock().unwrap();
        let is_it = |one: &&Map<String, Value>| {
            let named = |attribute| one.get(attribute).is_some_and(|value| value == name);
            named("userName") || (!one.contains_key("userName") && named("displayName"))
        };
        state.resources.values().find(is_it).cloned().map_or(Value::Null, Value::Object)
    }

    pub fn everything(&self) -> Everything {
        let state = self.state.lock().unwrap();
        let text = |one: &Map<String, Value>, name: &str| one.get(name).and_then(Value::as_str).unwrap().to_owned();
        let of = |endpoint: &'static str| {
            state.resources.iter().filter(move |((of, _), _)| of == endpoint).map(|(_, one)| one)
        };
        let list = |one: &Map<String, Value>, name: &str| -> Vec<Value> {
            one.get(name).and_then(Value::as_array).cloned().unwrap_or_default()
        };
        let value = |one: Value| one["value"].as_str().unwrap().to_owned();
        let users = of("Users").map(|user| {
            let emails = list(user, "emails").into_iter().map(value).collect();
            (text(user, "externalId"), (text(user, "userName"), user["active"] == true, emails))
        });
        let groups = of("Groups").map(|group| {
            let name = |member: Value| text(&state.resources[&("Users".to_owned(), value(member))], "userName");
            let mut members: Vec<String> = list(group, "members").into_iter().map(name).collect();
            members.sort();
            (text(group, "externalId"), (text(group, "displayName"), members))
        });
        Everything { users: users.collect(), groups: groups.collect() }
    }

    fn answer(&self, request: &Request) -> Answer {
        if request.header("authorization") != Some(&self.token.lock().unwrap()) {
            return ("401 Unauthorized".into(), Value::Null);
        }
        let (path, query) = request.target.split_once('?').unwrap_or((&request.target, ""));
        let mut parts = path.trim_start_matches("/v2/").split('/').map(str::to_owned);
        let (endpoint, id) = (parts.next().unwrap(), parts.next());
        if endpoint == "ServiceProviderConfig" {
            return match self.profile.declares_patch {
                Some(patches) => ("200 OK".into(), json!({ "patch": { "supported": patches } })),
                None => ("404 Not Found".into(), Value::Null),
            };
        }
        let mut state = self.state.lock().unwrap();
        if request.method == "GET" {
            return match id {
                Some(id) => match state.resources.get(&(endpoint, id)) {
                    Some(found) => ("200 OK".into(), self.shown(found)),
                    None => ("404 Not Found".into(), Value::Null),
                },
                None => self.search(&state, &endpoint, query),
            };
        }
        state.writes += 1;
        if !self.profile.too_many.is_empty() && state.writes.is_multiple_of(5) {
            return (self.profile.too_many.into(), Value::Null);
        }
        match (&*request.method, id) {
            ("POST", None) => self.create(&mut state, endpoint, &request.body),
            ("DELETE", _) if request.header("accept") != Some(self.profile.delete_accepts) => refused("accept"),
            ("DELETE", Some(id)) => match state.resources.remove(&(endpoint, id.clone())) {
                Some(_) => {
                    // Here only a search for users finds members, so no client could see one that outlasts her user.
                    if !self.profile.shows_members {
                        leave_groups(&mut state, &id);
                    }
                    ("204 No Content".into(), Value::Null)
                }
                None => ("404 Not Found".into(), Value::Null),
            },
            (method, Some(id)) if self.profile.methods.contains(&method) => {
                let key = (endpoint, id);
                if !state.resources.contains_key(&key) {
                    return ("404 Not Found".into(), Value::Null);
                }
                let answer = match method {
                    "PUT" => self.replace(&mut state, key.clone(), &request.body),
                    _ => self.patch(&mut state, key.clone(), &request.body),
                };
                self.strip(&mut state, &key.0, &key.1);
                answer
            }
            _ => ("405 Method Not Allowed".into(), Value::Null),
        }
    }

    fn search(&self, state: &State, endpoint: &str, query: &str) -> Answer {
        let query = percent_decode_str(query).decode_utf8().unwrap();
        let parameter = |name: &str| query.split('&').find_map(|one| one.strip_prefix(name)?.strip_prefix('='));
        if parameter("excludedAttributes").is_some() && !self.profile.excludes_attributes {
            return refused("excludedAttributes");
        }
        let all = state.resources.iter().filter(|((of, _), _)| of == endpoint).map(|(_, one)| one);
        let found: Vec<_> = match parameter("filter") {
            Some(filter) if !self.profile.ignores_filters => {
                let (attribute, value) = filter.split_once(" eq ").unwrap();
                let filters = if endpoint == "Users" { self.profile.user_filters } else { self.profile.group_filters };
                if !filters.contains(&attribute) {
                    return refused("filter");
                }
                let value: String = serde_json::from_str(value).unwrap();
                let members =
                    state.resources.get(&("Groups".to_owned(), value.clone())).and_then(|group| group.get("members"));
                let has = |one: &&Map<String, Value>| match attribute {
                    "groups.value" => values(members).any(|member| *member == one["id"]),
                    "emails.value" => values(one.get("emails")).any(|theirs| *theirs == *value),
                    _ => self.is_same(one.get(attribute), Some(&json!(value))),
                };
                all.filter(has).collect()
            }
            _ => all.collect(),
        };
        let head = if found.is_empty() { self.profile.nothing_found } else { "200 OK" };
        let number = |name: &str| parameter(name).map(|number| number.parse::<usize>().unwrap());
        let first = number(if self.profile.has_cursors { "cursor" } else { "startIndex" }).unwrap_or(1);
        let size = self.profile.page.min(number("count").unwrap_or(usize::MAX));
        let page: Vec<_> = found.iter().skip(first - 1).take(size).map(|one| self.shown(one)).collect();
        let next = Some(first + page.len()).filter(|next| *next <= found.len()).map(|next| next.to_string());
        let mut body = match (self.profile.has_cursors, query.split('&').any(|one| one.starts_with("cursor"))) {
            (false, _) => json!({ "totalResults": found.len() }),
            (true, false) => json!({ "totalResults": page.len(), "itemsPerPage": page.len(), "startIndex": 1 }),
            (true, true) => json!({ "itemsPerPage": page.len(), "nextCursor": next }),
        };
        body[self.profile.list] = page.into();
        (head.into(), body)
    }

    /// Whether `user` keeps others from having these `emails`.
    fn has_any(&self, user: &Map<String, Value>, emails: Option<&Value>) -> bool {
        let is_wanted = |theirs| values(emails).any(|wanted| wanted == theirs);
        self.profile.has_unique_emails && values(user.get("emails")).any(is_wanted)
    }

    fn is_same(&self, one: Option<&Value>, other: Option<&Value>) -> bool {
        match (one.and_then(Value::as_str), other.and_then(Value::as_str)) {
            (Some(one), Some(other)) if self.profile.ignores_case => one.eq_ignore_ascii_case(other),
            _ => one == other,
        }
    }

    fn has_unique_names(&self, endpoint: &str) -> bool {
        endpoint == "Users" || !self.profile.shares_group_names
    }

    /// The reason to refuse a whole resource.
    fn fault(&self, state: &State, (endpoint, id): (&str, &str), body: &Value) -> Option<Answer> {
        if !is_set(body.get("schemas")) {
            return Some(refused("schemas"));
        }
        let name = if endpoint == "Users" { "userName" } else { "displayName" };
        let is_taken = |((of, other), one): (&(String, String), &Map<String, Value>)| {
            of == endpoint
                && other != id
                && (self.is_same(one.get(name), body.get(name)) || self.has_any(one, body.get("emails")))
        };
        if self.has_unique_names(endpoint) && state.resources.iter().any(is_taken) {
            return Some(("409 Conflict".into(), Value::Null));
        }
        let needs: &[&str] = if endpoint == "Users" { self.profile.user_needs } else { &["/displayName"] };
        if let Some(need) = needs.iter().find(|need| !is_set(body.pointer(need))) {
            return Some(refused(need));
        }
        let emails = body["emails"].as_array().map_or(0, Vec::len);
        let user_name = body["userName"].as_str().unwrap_or_default().len();
        if emails > self.profile.most_emails || user_name > self.profile.longest_user_name {
            return Some(refused("too much"));
        }
        let members = body["members"].as_array().map_or(&[][..], Vec::as_slice);
        let lacks = |member: &Value| self.profile.member_needs.is_some_and(|need| !is_set(member.get(need)));
        if members.iter().any(lacks) || members.iter().any(|member| !is_user(state, member)) {
            return Some(refused("members"));
        }
        None
    }

    fn create(&self, state: &mut State, endpoint: String, body: &Value) -> Answer {
        assert!(body.get("id").is_none() && body.get("meta").is_none(), "{body}");
        if let Some(fault) = self.fault(state, (&endpoint, ""), body) {
            return fault;
        }
        state.last_id += 1;
        let repeated = body["externalId"].as_str().filter(|_| self.profile.repeats_ids && endpoint == "Users");
        let id = match repeated {
            Some(id) => id.replace('-', ""),
            None if self.profile.gives_uuids => uuid::Uuid::now_v7().to_string(),
            None => state.last_id.to_string(),
        };
        let mut created = body.as_object().unwrap().clone();
        assert!(!is_set(created.remove("password").as_ref()) || endpoint == "Users");
        created.insert("id".into(), json!(id));
        state.resources.insert((endpoint, id), created.clone());
        ("201 Created".into(), created.into())
    }

    fn replace(&self, state: &mut State, key: (String, String), body: &Value) -> Answer {
        // A password is needed only once.
        if let Some(fault) = self.fault(state, (&key.0, &key.1), body) {
            return fault;
        }
        state.accepted_puts += 1;
        let there = state.resources.get_mut(&key).unwrap();
        if !self.profile.keeps_what_is_left_out {
            there.clear();
        }
        there.extend(body.as_object().unwrap().clone());
        ("200 OK".into(), there.clone().into())
    }

    fn patch(&self, state: &mut State, key: (String, String), body: &Value) -> Answer {
        let operations = body["Operations"].as_array().unwrap();
        let mut changed = state.resources[&key].clone();
        let (mut added, mut removed, mut others) = (0, 0, 0);
        for operation in operations {
            let value = operation.get("value").cloned().unwrap_or_default();
            let Some(path) = operation["path"].as_str() else {
                changed.extend(value.as_object().unwrap().clone());
                continue;
            };
            let op = operation["op"].as_str().unwrap();
            let mut members: Vec<Value> = changed.get("members").and_then(Value::as_array).cloned().unwrap_or_default();
            match (op, path) {
                ("add", "members") => {
                    let joined = value.as_array().unwrap();
                    if joined.iter().any(|member| !is_user(state, member)) {
                        return (self.profile.no_user.into(), Value::Null);
                    }
                    if !self.profile.adds_again && joined.iter().any(|one| members.contains(one)) {
                        return ("409 Conflict".into(), json!({ "scimType": "uniqueness" }));
                    }
                    added += joined.len();
                    members.extend(joined.iter().filter(|one| !members.contains(one)).cloned().collect::<Vec<_>>());
                    changed.insert("members".into(), members.into());
                }
                ("remove", path) if path.starts_with("members[") => {
                    let id = path.strip_prefix("members[value eq ").unwrap().strip_suffix(']').unwrap();
                    let id: String = serde_json::from_str(id).unwrap();
                    if !self.profile.no_member.is_empty() && members.iter().all(|member| member["value"] != *id) {
                        return (self.profile.no_member.into(), Value::Null);
                    }
                    removed += 1;
                    members.retain(|member| member["value"] != *id);
                    changed.insert("members".into(), members.into());
                }
                (_, "members") if !self.profile.sets_members => return refused("all members"),
                ("remove", "members") if !value.is_null() => return refused("members by value"),
                ("remove", path) => {
                    others += 1;
                    changed.remove(path);
                }
                (_, path) => {
                    others += 1;
                    changed.insert(path.into(), value);
                }
            }
        }
        let kinds = [added, removed, others].iter().filter(|count| **count > 0).count();
        let mixes = kinds > 1 && !self.profile.mixes_changes;
        if mixes || added > self.profile.adds_at_once || removed > self.profile.removes_at_once {
            return refused("too many changes");
        }
        let emails = changed.get("emails").and_then(Value::as_array).map_or(0, Vec::len);
        if emails > self.profile.most_emails {
            return refused("emails");
        }
        let name = if key.0 == "Users" { "userName" } else { "displayName" };
        let is_taken = |((of, other), one): (&(String, String), &Map<String, Value>)| {
            *of == key.0
                && *other != key.1
                && (self.is_same(one.get(name), changed.get(name)) || self.has_any(one, changed.get("emails")))
        };
        if self.has_unique_names(&key.0) && state.resources.iter().any(is_taken) {
            return ("409 Conflict".into(), Value::Null);
        }
        state.most_members = state.most_members.max(added + removed);
        state.resources.insert(key, changed);
        ("204 No Content".into(), Value::Null)
    }
}

fn leave_groups(state: &mut State, user: &str) {
    for members in state.resources.values_mut().filter_map(|group| group.get_mut("members")?.as_array_mut()) {
        members.retain(|member| member["value"] != user);
    }
}

/// The values of a list, such as that of addresses.
fn values(list: Option<&Value>) -> impl Iterator<Item = &Value> {
    list.and_then(Value::as_array).into_iter().flatten().map(|one| &one["value"])
}

fn is_user(state: &State, member: &Value) -> bool {
    member["value"].as_str().is_some_and(|id| state.resources.contains_key(&("Users".to_owned(), id.to_owned())))
}
