//! Plays a story: the host, the operator and the destination's administrator take their steps, and Postrider sends.

use std::collections::BTreeSet;
use std::mem::take;
use std::sync::{Arc, Mutex, MutexGuard};

use postrider::channels::Scim;
use postrider::channels::scim::{Action, ChangeMethod, Comparison, Destinations, Gap, resend};
use postrider::identity::{DestinationId, ReferenceDirectory};
use postrider::internal::set_change_method;
use postrider::queue::{self, Operator};
use postrider::receivers;
use postrider_actors::DeliveryId;
use serde_json::{Value, json};

use super::clock::with_older_deliveries;
use super::destination::{Destination, Fault};
use super::host::{Change, Host, Subject};
use super::judge::{Allowances, Moment, OWN_DOMAIN, OWN_GROUP_STEM, Score, Violation};
use super::quirks::Quirk;
use super::reports::{Access, Reports};
use super::sender::Sender;
use super::stage::Stage;
use super::store::{OWN_MEMBER, Resource, Store};
use super::story::{Step, Story};
use crate::scim::front::{Behind, Request};

/// The time that Postrider gets after the last step.
const FINAL_SECONDS: u64 = 3600;
/// The judge also looks after each pause of this length, because a later change or sync can hide a fault.
const PAUSE_BEFORE_JUDGING: u64 = 300;

pub struct Played {
    pub score: Score,
    /// The subjects whose deliveries have failed or are retried at the end.
    pub in_trouble: BTreeSet<Subject>,
    /// Each step, request, outcome and violation.
    pub journal: String,
}

pub async fn play(stage: &mut Stage, story: &Story) -> Played {
    stage.clear().await;
    let stage = &*stage;
    let destination = Arc::new(Mutex::new(Destination::new(story.quirks.clone(), story.seed)));
    let served = Arc::clone(&destination);
    let script = Behind::Script(Arc::new(move |request: &Request| served.lock().unwrap().answer(request)));
    let front = stage.fixture.front(script).await;

    let id = stage.fixture.destination("app", &front.url()).await;
    if story.quirks.has(Quirk::IsPinnedToPatch) {
        set_change_method(&mut stage.fixture.pool().acquire().await.unwrap(), id, ChangeMethod::Patch).await.unwrap();
    }

    let mut world = World {
        stage,
        id,
        sender: Sender::new(stage, Arc::clone(&destination), story.seed),
        destination,
        host: Host::default(),
        backup: None,
        edits: 0,
        allowances: Allowances::default(),
        own_members: BTreeSet::new(),
        violations: Vec::new(),
    };
    world.destination().note(format!("seed {}: {:?}", story.seed, story.quirks));
    for step in story.steps.iter().chain(&[Step::Pass(FINAL_SECONDS)]) {
        world.take(*step).await;
    }
    world.end().await
}

struct World<'a> {
    stage: &'a Stage,
    id: DestinationId,
    destination: Arc<Mutex<Destination>>,
    sender: Sender<'a>,
    host: Host,
    backup: Option<Store>,
    /// Keeps the names apart that the administrator chooses.
    edits: u32,
    allowances: Allowances,
    /// The host's groups that must keep a user of the administrator's, each with the id of that user.
    own_members: BTreeSet<(Subject, String)>,
    violations: Vec<Violation>,
}

impl World<'_> {
    fn destination(&self) -> MutexGuard<'_, Destination> {
        self.destination.lock().unwrap()
    }

    async fn take(&mut self, step: Step) {
        self.destination().note(format!("{step:?}"));
        match step {
            Step::Host(change) => self.change(change).await,
            Step::Pass(seconds) => self.pass(seconds).await,
            Step::Outage(outage) => self.destination().outage = Some(outage),
            Step::Defect(defect) => self.destination().defect = Some(defect),
            Step::Interrupt(interruption, spared_writes) => self.sender.interrupt(interruption, spared_writes),
            Step::StopForADay => self.sender.stop_for_a_day().await,
            Step::CancelFailures => self.cancel_failures().await,
            Step::EndAccessAndCancel => {
                self.end_access_by_hand().await;
                self.cancel_failures().await;
            }
            Step::Sync => _ = self.stage.fixture.sync(self.id).await,
            Step::SyncAndRead => _ = self.sync_and_read().await,
            Step::BackUp => {
                let store = self.destination().store.clone();
                self.backup = Some(store);
            }
            Step::Restore => self.restore_by_the_manual().await,
            Step::RestoreInSecret => self.restore(),
            Step::EditAddressThere(who) => {
                let emails = self.new_emails();
                self.edit(who, "emails", &emails);
            }
            Step::RenameGroupThere(group) => {
                let name = self.new_name(OWN_GROUP_STEM);
                self.edit(group, "displayName", &json!(name));
            }
            Step::AddStrangers => self.add_strangers(),
            Step::AddNamesake(who) => _ = self.add_user(who),
            Step::AddGroupNamesake(group) => {
                let member_name = self.new_name("guest");
                self.add_group(group, &member_name);
            }
            Step::AddOwnMember(group) => self.add_own_member(group).await,
        }
    }

    async fn change(&mut self, change: Change) {
        let Some(calls) = self.host.apply(change) else { return };
        self.stage.fixture.database.execute(&calls).await;

        self.allowances.access.retain(|access| !access.is_wanted(&self.host));
        if let Change::Hire(subject) | Change::FoundGroup(subject) = change {
            self.allowances.subjects.remove(subject);
        }
        self.own_members.retain(|(group, _)| self.host.groups.contains_key(group));
    }

    async fn pass(&mut self, seconds: u64) {
        let run = self.sender.run_for(seconds).await;
        // A deletion that the operator has cancelled need not be tried again.
        self.allowances
            .subjects
            .retain(|subject| !run.attempted.contains(subject) || self.host.removed.contains(subject));

        // The host changes nothing meanwhile, so each attempt has read this state.
        let created = take(&mut self.destination().created);
        let leavers = created.into_iter().filter(|who| !self.host.is_active(who));
        let mut found: Vec<_> = leavers.map(Violation::CreatedLeaver).chain(run.violations).collect();

        if seconds >= PAUSE_BEFORE_JUDGING {
            let reports = with_older_deliveries(self.stage.fixture.pool(), seconds, self.read_reports()).await;
            found.extend(self.moment(&self.destination(), &reports).find_violations());
        }
        for violation in found {
            if !self.violations.contains(&violation) {
                self.destination().note(format!("VIOLATION {violation:?}"));
                self.violations.push(violation);
            }
        }
    }

    async fn read_reports(&self) -> Reports {
        let store = self.destination().store.clone();
        Reports::read(self.stage, &store).await
    }

    fn moment<'a>(&'a self, destination: &'a Destination, reports: &'a Reports) -> Moment<'a> {
        Moment { host: &self.host, destination, reports, allowances: &self.allowances, own_members: &self.own_members }
    }

    async fn cancel_failures(&mut self) {
        let reports = self.read_reports().await;
        let unwanted = self.moment(&self.destination(), &reports).find_unwanted_access();
        let operator = Operator::new("olga").unwrap();
        let connection = &mut *self.stage.fixture.pool().acquire().await.unwrap();

        for failure in reports.troubles.iter().filter(|trouble| trouble.has_failed) {
            queue::cancel(connection, DeliveryId::from_uuid(failure.id), &operator).await.unwrap();
            self.destination().note(format!("  the operator cancels {} of {}", failure.error, failure.subject));
            self.allowances.subjects.insert(failure.subject);
            self.allowances.access.extend(unwanted.iter().filter(|access| access.subject() == failure.subject));
        }
    }

    /// The operator follows the advice for `access_remains`, for each failed delivery.
    async fn end_access_by_hand(&self) {
        let reports = self.read_reports().await;
        let destination = &mut *self.destination();
        let unwanted = self.moment(destination, &reports).find_unwanted_access();
        let is_reported = |access: &Access| reports.names(*access, &self.host) && reports.has_failure(access.subject());

        for access in unwanted.into_iter().filter(is_reported) {
            let ids: Vec<String> = destination.store.resources_of(access.who).map(|(id, _)| id.clone()).collect();
            for there in destination.store.resources.values_mut().filter(|one| one.subject == Some(access.subject())) {
                if there.is_user {
                    there.set("active", json!(false));
                }
                there.members.retain(|id| !ids.contains(id));
            }
            destination.note(format!("  the operator ends {access:?} at the destination"));
        }
    }

    /// Returns `None` if the destination could not be read.
    async fn sync_and_read(&mut self) -> Option<Comparison> {
        // A comparison waits in real time after a 5xx, so the operator runs it when such an outage is over.
        self.destination().outage.take_if(|outage| matches!(outage.fault, Fault::Unavailable | Fault::LostAnswer));

        // The command is a process of its own, which knows nothing that the sender has learned.
        let command: Scim = self.stage.fixture.channel();
        let connection = &mut *self.stage.fixture.pool().acquire().await.unwrap();
        let comparison = command.compare(connection, self.id, None, &mut |_| ()).await;
        let comparison = comparison.inspect_err(|error| self.destination().note(format!("  {error}"))).ok()?;

        for difference in &comparison.differences {
            self.destination().note(format!("  {}", json!(difference)));
        }
        // The sync names such a group to the operator, who must take it over.
        let foreign = comparison.differences.iter().filter(|difference| difference.action == Action::Foreign);
        let names: Vec<&String> = foreign.map(|difference| &difference.name).collect();
        let named = self.host.groups.iter().filter(|(_, group)| names.contains(&&group.name));
        self.allowances.subjects.extend(named.map(|(subject, _)| *subject));

        for gap in &comparison.gaps {
            self.destination().note(format!("  not compared: {gap}"));
        }
        // The operator asks for the repair, which takes unmanaged users out of the host's groups.
        self.own_members.clear();
        command.repair(connection, &self.stage.fixture.recorder, &comparison, &mut |_| ()).await.unwrap();
        Some(comparison)
    }

    fn restore(&mut self) {
        let backup = self.backup.take().unwrap_or_default();
        self.destination().restore(backup);
        self.own_members.clear();
        self.add_strangers();
    }

    /// The steps of "After a restore of the destination" in docs/scim.md.
    async fn restore_by_the_manual(&mut self) {
        // A story that was shrunk may have lost its backup.
        if self.backup.is_none() {
            return;
        }

        let operator = Operator::new("olga").unwrap();
        let connection = &mut *self.stage.fixture.pool().acquire().await.unwrap();
        let receiver = receivers::get(&Destinations, connection, &self.id.to_string()).await.unwrap().unwrap();
        receivers::hold(connection, &receiver, &operator).await.unwrap();

        self.restore();
        let comparison = self.sync_and_read().await;
        if let Some(comparison) = &comparison {
            self.delete_returned(comparison);
            self.check_groups_by_hand(comparison);
        }

        let is_active = |gap: &Gap| matches!(gap, Gap::Attribute { attribute, .. } if attribute == "active");
        if comparison.is_none_or(|comparison| comparison.gaps.iter().any(is_active)) {
            resend(connection, &self.stage.fixture.recorder, &ReferenceDirectory, self.id, &mut |_| ()).await.unwrap();
        }
        receivers::release(&Destinations, connection, &receiver, &operator).await.unwrap();
        // The slow start after a hold goes by the real clock.
        self.stage.fixture.database.execute("delete from postrider.delivery_lanes").await;
    }

    /// The operator looks through the `unmanaged` lines, and deletes what the host has removed.
    fn delete_returned(&self, comparison: &Comparison) {
        let mut destination = self.destination();
        let unmanaged = comparison.differences.iter().filter(|difference| difference.action == Action::Unmanaged);

        for id in unmanaged.filter_map(|difference| difference.remote_id.as_ref()) {
            let subject = destination.store.resources.get(id).and_then(|resource| resource.subject);
            if let Some(subject) = subject.filter(|subject| self.host.removed.contains(subject)) {
                destination.store.remove(id);
                destination.note(format!("  the operator deletes {subject} at the destination"));
            }
        }
    }

    /// The operator takes former members out of the groups that the sync asks her to check.
    fn check_groups_by_hand(&self, comparison: &Comparison) {
        let mut destination = self.destination();
        let users = destination.store.resources.clone();

        for gap in &comparison.gaps {
            let Gap::FormerMembers { groups } = gap else { continue };
            for there in destination.store.resources.values_mut() {
                let here = there.subject.and_then(|group| self.host.groups.get(group));
                if let Some(here) = here.filter(|here| groups.contains(&here.name)) {
                    there.members.retain(|id| users[id].subject.is_some_and(|who| here.members.contains(who)));
                }
            }
        }
    }

    fn edit(&self, subject: Subject, attribute: &str, value: &Value) {
        let mut destination = self.destination();
        if let Some(resource) = destination.store.resources.values_mut().find(|one| one.subject == Some(subject)) {
            resource.set(attribute, value.clone());
        }
    }

    fn add_strangers(&mut self) {
        let user_name = self.new_name("guest");
        let name = self.new_name("club");
        self.add_group(&name, &user_name);
    }

    fn add_group(&mut self, name: &str, member_name: &str) {
        let mut group = Resource::new(false, None);
        group.members.extend(self.add_user(member_name));
        group.set("displayName", json!(name));
        self.destination().insert(group);
    }

    async fn add_own_member(&mut self, group: Subject) {
        // A repair that is under way replaces all members of a group that it cannot read.
        let marked = "select exists (select from postrider_identity.scim_links
                                      where 'members' = any (doubted_attributes) or unread_members is not null)";
        let is_being_repaired: bool = self.stage.fixture.database.scalar(marked).await;

        let name = self.new_name(OWN_MEMBER);
        let user = self.add_user(&name).unwrap();
        let mut destination = self.destination.lock().unwrap();
        let Some(there) = destination.store.resources.values_mut().find(|one| one.subject == Some(group)) else {
            return;
        };
        there.members.push(user.clone());

        // No client can keep a member whom no read shows yet.
        destination.catch_up();
        if self.host.groups.contains_key(group) && !is_being_repaired {
            self.own_members.insert((group, user));
        }
    }

    fn add_user(&mut self, name: &str) -> Option<String> {
        let mut user = Resource::new(true, None);
        user.set("userName", json!(name));
        user.set("active", json!(true));
        user.set("emails", self.new_emails());
        self.destination().insert(user)
    }

    fn new_emails(&mut self) -> Value {
        json!([{ "value": format!("{}{OWN_DOMAIN}", self.new_name("box")), "type": "work", "primary": true }])
    }

    fn new_name(&mut self, stem: &str) -> String {
        self.edits += 1;
        format!("{stem}{}", self.edits)
    }

    async fn end(self) -> Played {
        let reports = self.read_reports().await;
        let mut destination = self.destination();
        destination.note(format!("{reports:?}"));

        let costs = if destination.quirks.follows_rfc() { self.sender.revocation_costs() } else { Vec::new() };
        Played {
            score: self.moment(&destination, &reports).score(self.violations.clone(), costs),
            in_trouble: reports.troubles.iter().map(|trouble| trouble.subject).collect(),
            journal: destination.journal.join("\n"),
        }
    }
}
