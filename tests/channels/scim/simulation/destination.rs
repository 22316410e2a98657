//! A SCIM server behind a proxy, on the simulation's clock. It notes what each request really did.

use std::collections::BTreeSet;
use std::sync::Arc;

use percent_encoding::percent_decode_str;
use serde_json::{Value, json};
use tokio::sync::Notify;

use super::host::{PEOPLE, Subject, subject_named};
use super::quirks::Quirk::*;
use super::quirks::Quirks;
use super::store::{OWN_ATTRIBUTE, OWN_MEMBER, Resource, Store};
use super::{reads, writes};
use crate::scim::front::Request;
use support::SeededRng;

/// The person whom some destinations keep.
const OWNER: Subject = PEOPLE[0];

pub struct Reply {
    status: u16,
    media_type: Option<&'static str>,
    body: String,
}

impl Reply {
    pub fn json(status: u16, body: &Value) -> Self {
        Self { status, media_type: Some("application/scim+json"), body: body.to_string() }
    }

    pub fn error(status: u16, kind: Option<&str>) -> Self {
        let mut body =
            json!({ "schemas": ["urn:ietf:params:scim:api:messages:2.0:Error"], "status": status.to_string() });
        if let Some(kind) = kind {
            body["scimType"] = json!(kind);
        }
        Self::json(status, &body)
    }

    fn empty(status: u16) -> Self {
        Self { status, media_type: None, body: String::new() }
    }

    fn page(status: u16, text: &str) -> Self {
        Self { status, media_type: Some("text/html"), body: format!("<!doctype html><title>{text}</title>") }
    }
}

/// The proxy's behaviour during an outage.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Fault {
    Unavailable,
    Empty200,
    FrontPage,
    NotFound,
    /// The request is carried out, and the proxy answers 504.
    LostAnswer,
}

impl Fault {
    pub const ALL: [Self; 5] = [Self::Unavailable, Self::Empty200, Self::FrontPage, Self::NotFound, Self::LostAnswer];
}

#[derive(Debug, Clone, Copy)]
pub struct Outage {
    pub fault: Fault,
    /// It begins after so many requests, so that it can begin within an attempt.
    pub spared_requests: u64,
    /// It ends early after so many, which can be within an attempt too.
    pub max_requests: Option<u64>,
    pub seconds: u64,
}

/// Each write to one user or group gets 500, and so does its creation.
#[derive(Debug, Clone, Copy)]
pub struct Defect {
    pub subject: Subject,
    /// A request that only gives or takes access still works.
    pub spares_access: bool,
    pub seconds: u64,
}

/// The requests of one delivery.
#[derive(Default)]
pub struct Traffic {
    pub requests: usize,
    pub took_access: bool,
    /// Whether a request changed something else, or met an outage.
    pub is_mixed: bool,
}

/// The harm that requests have done, even if a later request has undone it.
#[derive(Default)]
pub struct Harm {
    pub changed_strangers: BTreeSet<String>,
    pub listed_twice: usize,
    pub needless_puts: usize,
    /// The subjects whose resources have lost the destination's own attribute.
    pub erased_attributes: BTreeSet<Subject>,
}

pub struct Destination {
    pub quirks: Quirks,
    pub store: Store,
    pub outage: Option<Outage>,
    pub defect: Option<Defect>,
    /// `interruption` is notified when a write is carried out after so many others.
    pub writes_before_interruption: Option<u64>,
    pub interruption: Arc<Notify>,
    /// The people for whom users were created, until the judge takes them.
    pub created: Vec<Subject>,
    pub traffic: Traffic,
    pub harm: Harm,
    pub journal: Vec<String>,
    now: u64,
    /// The earlier states that reads may still show, each with the time at which it ended.
    past: Vec<(u64, Store)>,
    rng: SeededRng,
}

impl Destination {
    pub fn new(quirks: Quirks, seed: u64) -> Self {
        Self {
            quirks,
            store: Store::default(),
            outage: None,
            defect: None,
            writes_before_interruption: None,
            interruption: Arc::default(),
            created: Vec::new(),
            traffic: Traffic::default(),
            harm: Harm::default(),
            journal: Vec::new(),
            now: 0,
            past: Vec::new(),
            rng: SeededRng::new(seed, 1),
        }
    }

    pub fn now(&self) -> u64 {
        self.now
    }

    pub fn advance_to(&mut self, time: u64) {
        if let Some(outage) = &mut self.outage {
            outage.seconds = outage.seconds.saturating_sub(time - self.now);
        }
        self.outage.take_if(|outage| outage.seconds == 0);

        if let Some(defect) = &mut self.defect {
            defect.seconds = defect.seconds.saturating_sub(time - self.now);
        }
        self.defect.take_if(|defect| defect.seconds == 0);

        let lag = self.quirks.lag().unwrap_or_default();
        self.past.retain(|(ended, _)| ended + lag >= time);
        self.now = time;
    }

    /// Lets reads show the present state.
    pub fn catch_up(&mut self) {
        self.past.clear();
    }

    pub fn note(&mut self, line: impl std::fmt::Display) {
        self.journal.push(format!("{:>5} s  {line}", self.now));
    }

    pub fn restore(&mut self, backup: Store) {
        self.store = backup;
        self.outage = None;
        self.catch_up();
    }

    /// Stores a new resource. Returns its id, or `None` if its name is taken.
    pub fn insert(&mut self, resource: Resource) -> Option<String> {
        if self.store.is_name_taken(&resource, "") {
            return None;
        }
        let id = if self.quirks.has(NumbersIds) {
            self.store.next_number(resource.is_user).to_string()
        } else {
            let bytes = std::array::from_fn(|_| self.rng.next_u64() as u8);
            uuid::Builder::from_random_bytes(bytes).into_uuid().to_string()
        };
        self.store.resources.insert(id.clone(), resource);
        Some(id)
    }

    /// Returns the status line with header lines, and the body.
    pub fn answer(&mut self, request: &Request) -> (String, String) {
        let fault = self.next_fault();
        let reply = match fault {
            None => self.serve(request),
            Some(Fault::Unavailable) => Reply::page(503, "Service unavailable"),
            Some(Fault::Empty200) => Reply::empty(200),
            Some(Fault::FrontPage) => Reply::page(200, "Welcome"),
            Some(Fault::NotFound) => Reply::page(404, "No such route"),
            Some(Fault::LostAnswer) => {
                self.serve(request);
                Reply::page(504, "Gateway timeout")
            }
        };

        // The configuration is read once for all deliveries.
        self.traffic.requests += usize::from(!request.target.ends_with("ServiceProviderConfig"));
        self.traffic.is_mixed |= fault.is_some();
        self.note_request(request, &reply, fault);

        let header = reply.media_type.map(|media_type| format!("\r\ncontent-type: {media_type}")).unwrap_or_default();
        (format!("{} Status{header}", reply.status), reply.body)
    }

    fn note_request(&mut self, request: &Request, reply: &Reply, fault: Option<Fault>) {
        let line = percent_decode_str(&request.line()).decode_utf8_lossy().into_owned();
        let body = request.body.get("Operations").unwrap_or(&request.body);
        let body = if body.is_null() { String::new() } else { format!(" {body}") };
        let cause = fault.map(|fault| format!(" ({fault:?})")).unwrap_or_default();
        self.note(format!("    {line}{body} -> {}{cause}", reply.status));
    }

    fn next_fault(&mut self) -> Option<Fault> {
        let outage = self.outage.as_mut()?;
        if outage.spared_requests > 0 {
            outage.spared_requests -= 1;
            return None;
        }
        if let Some(left) = &mut outage.max_requests {
            *left = left.checked_sub(1)?;
        }
        Some(outage.fault)
    }

    fn serve(&mut self, request: &Request) -> Reply {
        let target = request.target.trim_start_matches("/v2/");
        let (path, query) = target.split_once('?').unwrap_or((target, ""));
        let (endpoint, id) = path.split_once('/').unwrap_or((path, ""));
        let is_user = endpoint == "Users";

        // Reads show only the oldest state, so one state for each moment is enough.
        let is_write = request.method != "GET";
        if is_write && self.quirks.lag().is_some() && self.past.last().is_none_or(|(ended, _)| *ended < self.now) {
            self.past.push((self.now, self.store.clone()));
        }
        let visible = self.past.first().map_or(&self.store, |(_, store)| store);

        let reply = match request.method.as_str() {
            _ if endpoint == "ServiceProviderConfig" => reads::read_config(&self.quirks),
            "GET" if self.quirks.has(IsWriteOnly) => Reply::error(405, None),
            "GET" if id.is_empty() => reads::search(&self.quirks, visible, is_user, query),
            "GET" => reads::read_one(&self.quirks, visible, id, query),
            "POST" => self.create(is_user, &request.body).unwrap_or_else(|refusal| refusal),
            _ => self.change(id, request, query).unwrap_or_else(|refusal| refusal),
        };
        if is_write && reply.status < 300 {
            self.count_write();
        }
        reply
    }

    fn count_write(&mut self) {
        let Some(left) = self.writes_before_interruption else { return };
        self.writes_before_interruption = left.checked_sub(1);
        if left == 0 {
            self.traffic.is_mixed = true;
            self.interruption.notify_one();
        }
    }

    fn check_defect(&mut self, subject: Option<Subject>, changes_only_access: bool) -> Result<(), Reply> {
        let defect = self.defect.filter(|defect| Some(defect.subject) == subject);
        if defect.is_some_and(|defect| !(defect.spares_access && changes_only_access)) {
            self.traffic.is_mixed = true;
            return Err(Reply::error(500, None));
        }
        Ok(())
    }

    fn create(&mut self, is_user: bool, body: &Value) -> Result<Reply, Reply> {
        let mut resource = writes::replace(&self.quirks, &Resource::new(is_user, None), body);
        resource.subject = subject_named(resource.name());
        resource.set(OWN_ATTRIBUTE, json!("4100"));
        if is_user && self.quirks.has(DisablingDeletes) {
            resource.set("active", json!(true));
        }
        self.traffic.is_mixed = true;

        let subject = resource.subject;
        let changes_only_access = false;
        self.check_defect(subject, changes_only_access)?;
        let id = self.insert(resource).ok_or(Reply::error(409, Some("uniqueness")))?;
        self.created.extend(subject.filter(|_| is_user));
        Ok(Reply::json(201, &reads::show(&self.quirks, &id, &self.store.resources[&id], "")))
    }

    /// Carries out a PUT, PATCH or DELETE.
    fn change(&mut self, id: &str, request: &Request, query: &str) -> Result<Reply, Reply> {
        let before = self.store.resources.get(id).cloned().ok_or(Reply::error(404, None))?;
        let method = request.method.as_str();
        let mut after = match method {
            "PUT" => writes::replace(&self.quirks, &before, &request.body),
            "PATCH" => writes::patch(&self.quirks, &before, &request.body)?,
            _ => without_access(&before),
        };
        self.check_defect(before.subject, without_access(&before) == without_access(&after))?;
        self.validate(id, &before, &after)?;

        let is_group_deletion = method == "DELETE" && !before.is_user;
        let has_kept_owner = !is_group_deletion && self.keep_owner(&before, &mut after)?;
        if method == "PUT" && !has_kept_owner && writes::can_patch(&self.quirks, &before, &after) {
            self.harm.needless_puts += 1;
        }
        self.note_effects(&before, &after);

        let shown = reads::show(&self.quirks, id, &after, query);
        let outlasts_deletion = has_kept_owner || (before.is_user && self.quirks.has(DeletionOnlyDisables));
        let is_deleted_as_disabled = after.is_user && !after.is_active_user() && self.quirks.has(DisablingDeletes);
        if (method == "DELETE" && !outlasts_deletion) || is_deleted_as_disabled {
            self.store.remove(id);
        } else {
            self.store.resources.insert(id.to_owned(), after);
        }

        Ok(match method {
            _ if self.quirks.has(ConfirmsWithEmpty200) => Reply::empty(200),
            "PATCH" if self.quirks.has(ConfirmsWith204) => Reply::empty(204),
            "DELETE" => Reply::empty(204),
            _ => Reply::json(200, &shown),
        })
    }

    fn validate(&self, id: &str, before: &Resource, after: &Resource) -> Result<(), Reply> {
        if self.store.is_name_taken(after, id) {
            return Err(Reply::error(409, Some("uniqueness")));
        }
        if self.quirks.has(RefusesNewNames) && before.name() != after.name() {
            return Err(Reply::error(400, Some("mutability")));
        }
        let loses_address = before.address().is_some() && after.address().is_none();
        let has_unknown_member = after.members.iter().any(|member| !self.store.resources.contains_key(member));
        if has_unknown_member || (loses_address && self.quirks.has(NeedsAddress)) {
            return Err(Reply::error(400, Some("invalidValue")));
        }
        Ok(())
    }

    /// Refuses or undoes the part of a change that takes access from the owner. Returns whether there was one.
    fn keep_owner(&self, before: &Resource, after: &mut Resource) -> Result<bool, Reply> {
        let is_disabled = before.subject == Some(OWNER) && !after.is_active_user();
        let mut owners = self.store.resources_of(OWNER).map(|(id, _)| id);
        let removed = owners.find(|id| before.has_member(id) && !after.has_member(id));
        let loses_access = is_disabled || removed.is_some();

        if loses_access && self.quirks.has(RefusesToDropOwner) {
            return Err(Reply::error(400, Some("mutability")));
        }
        if !loses_access || !self.quirks.has(SilentlyKeepsOwner) {
            return Ok(false);
        }

        after.members.extend(removed.cloned());
        if is_disabled {
            after.set("active", json!(true));
        }
        Ok(true)
    }

    fn note_effects(&mut self, before: &Resource, after: &Resource) {
        let joiners: Vec<_> = after.members.iter().filter(|id| !before.has_member(id)).collect();
        let has_leavers = before.members.iter().any(|id| !after.has_member(id));
        self.traffic.took_access |= has_leavers || (before.is_active_user() && !after.is_active_user());
        self.traffic.is_mixed |= !joiners.is_empty() || without_access(before) != without_access(after);

        // A stranger whose id is put into a group gets access that was meant for another.
        let added =
            joiners.iter().map(|id| &self.store.resources[*id]).filter(|user| !user.name().starts_with(OWN_MEMBER));
        let changed = added.chain((before != after).then_some(before));
        let strangers = changed.filter(|resource| resource.subject.is_none());
        self.harm.changed_strangers.extend(strangers.map(|stranger| stranger.name().to_owned()));

        // No client can keep an attribute that it cannot read, if a refused PATCH leaves only a PUT.
        let refuses_patches =
            [HasNoPatch, KnowsFewPaths, StoresNoAddresses].into_iter().any(|quirk| self.quirks.has(quirk));
        let is_unavoidable = self.quirks.has(IsWriteOnly) && refuses_patches;
        if before.get(OWN_ATTRIBUTE) != after.get(OWN_ATTRIBUTE) && !is_unavoidable {
            self.harm.erased_attributes.extend(before.subject);
        }

        let repeats = |group: &Resource| group.members.len() - BTreeSet::from_iter(&group.members).len();
        self.harm.listed_twice += repeats(after).saturating_sub(repeats(before));
    }
}

fn without_access(resource: &Resource) -> Resource {
    let mut resource = Resource { members: Vec::new(), ..resource.clone() };
    resource.set("active", json!(false));
    resource
}
