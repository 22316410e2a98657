//! Plays a story: the host, the operator and the destination's administrator take their steps, and Postrider sends.

use std::sync::{Arc, Mutex, MutexGuard};

use postrider::channels::Scim;
use postrider::channels::scim::{Action, ChangeMethod, Comparison, Destinations, Gap, resend, set_change_method};
use postrider::identity::{DestinationId, ReferenceDirectory};
use postrider::queue::Operator;
use postrider::receivers;
use serde_json::{Value, json};

use super::destination::{Destination, Fault};
use super::host::{Host, Subject};
use super::judge::{Ending, Score};
use super::quirks::Quirk;
use super::sender::Sender;
use super::store::{Resource, Store};
use super::story::{Step, Story};
use crate::scim::fixture::ScimFixture;
use crate::scim::front::{Behind, Request};

/// The time that Postrider gets after the last step.
const FINAL_SECONDS: u64 = 3600;

pub struct Played {
    pub score: Score,
    /// Each step, request and outcome, and then the text of `summary`.
    pub journal: String,
}

pub async fn play(story: &Story) -> Played {
    let fixture = ScimFixture::new().await;
    let destination = Arc::new(Mutex::new(Destination::new(story.quirks.clone(), story.seed)));
    let served = Arc::clone(&destination);
    let script = Behind::Script(Arc::new(move |request: &Request| served.lock().unwrap().answer(request)));
    let front = fixture.front(script).await;

    let id = fixture.destination("app", &front.url()).await;
    if story.quirks.has(Quirk::IsPinnedToPatch) {
        set_change_method(&mut fixture.pool().acquire().await.unwrap(), id, ChangeMethod::Patch).await.unwrap();
    }

    let sender = Sender::new(&fixture, &fixture.channel(), Arc::clone(&destination), story.seed).await;
    let mut world = World { fixture, id, destination, sender, host: Host::default(), backup: None, edits: 0 };
    world.destination().note(format!("seed {}: {:?}", story.seed, story.quirks));
    for step in story.steps.iter().chain(&[Step::Pass(FINAL_SECONDS)]) {
        world.take(*step).await;
    }
    world.end().await
}

struct World {
    fixture: ScimFixture,
    id: DestinationId,
    destination: Arc<Mutex<Destination>>,
    sender: Sender,
    host: Host,
    backup: Option<Store>,
    /// Keeps the names apart that the administrator chooses.
    edits: u32,
}

impl World {
    fn destination(&self) -> MutexGuard<'_, Destination> {
        self.destination.lock().unwrap()
    }

    async fn take(&mut self, step: Step) {
        self.destination().note(format!("{step:?}"));
        match step {
            Step::Host(change) => {
                if let Some(call) = self.host.apply(change) {
                    self.fixture.database.execute(&format!("select postrider.{call}")).await;
                }
            }
            Step::Pass(seconds) => self.sender.run_for(seconds).await,
            Step::Outage(outage) => self.destination().outage = Some(outage),
            Step::Sync => _ = self.fixture.sync(self.id).await,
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
                let name = self.new_name("team");
                self.edit(group, "displayName", &json!(name));
            }
            Step::AddStrangers => self.add_strangers(),
            Step::AddNamesake(who) => _ = self.add_user(who),
        }
    }

    /// Returns `None` if the destination could not be read.
    async fn sync_and_read(&self) -> Option<Comparison> {
        // A comparison waits in real time after a 5xx, so the operator runs it when such an outage is over.
        self.destination().outage.take_if(|outage| matches!(outage.fault, Fault::Unavailable | Fault::LostAnswer));

        // The command is a process of its own, which knows nothing that the sender has learned.
        let command: Scim = self.fixture.channel();
        let connection = &mut *self.fixture.pool().acquire().await.unwrap();
        let comparison = command.compare(connection, self.id, None, &mut |_| ()).await;
        let comparison = comparison.inspect_err(|error| self.destination().note(format!("  {error}"))).ok()?;

        for difference in &comparison.differences {
            self.destination().note(format!("  {}", json!(difference)));
        }
        for gap in &comparison.gaps {
            self.destination().note(format!("  not compared: {gap}"));
        }
        command.repair(connection, &self.fixture.recorder, &comparison, &mut |_| ()).await.unwrap();
        Some(comparison)
    }

    fn restore(&mut self) {
        let backup = self.backup.take().unwrap_or_default();
        self.destination().restore(backup);
        self.add_strangers();
    }

    /// The steps of "After a restore of the destination" in docs/scim.md.
    async fn restore_by_the_manual(&mut self) {
        // A story that was shrunk may have lost its backup.
        if self.backup.is_none() {
            return;
        }

        let operator = Operator::new("olga").unwrap();
        let connection = &mut *self.fixture.pool().acquire().await.unwrap();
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
            resend(connection, &self.fixture.recorder, &ReferenceDirectory, self.id, &mut |_| ()).await.unwrap();
        }
        receivers::release(&Destinations, connection, &receiver, &operator).await.unwrap();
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
        let mut group = Resource::new(false, None);
        group.members.extend(self.add_user(&user_name));
        group.set("displayName", json!(self.new_name("club")));
        self.destination().insert(group);
    }

    fn add_user(&mut self, name: &str) -> Option<String> {
        let mut user = Resource::new(true, None);
        user.set("userName", json!(name));
        user.set("active", json!(true));
        user.set("emails", self.new_emails());
        self.destination().insert(user)
    }

    fn new_emails(&mut self) -> Value {
        json!([{ "value": format!("{}@app.example", self.new_name("box")), "type": "work", "primary": true }])
    }

    fn new_name(&mut self, stem: &str) -> String {
        self.edits += 1;
        format!("{stem}{}", self.edits)
    }

    async fn end(self) -> Played {
        let url = self.fixture.database.url();
        let summary = support::program::run(&["deliveries", "summary", "--database-url", &url]).await.ok();
        let in_trouble = self.sender.subjects_in_trouble().await;
        self.sender.close().await;

        let destination = self.destination();
        let ending = Ending { host: &self.host, store: &destination.store, summary: &summary, in_trouble: &in_trouble };
        let costs = if destination.quirks.follows_rfc() { self.sender.revocation_costs() } else { Vec::new() };
        Played {
            score: ending.judge(&destination.harm, costs),
            journal: format!("{}\nsummary:\n{summary}", destination.journal.join("\n")),
        }
    }
}
