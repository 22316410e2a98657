//! Plays the stories at a destination whose groups an operator keeps changing, also during outages.

use std::collections::BTreeSet;
use std::mem::take;
use std::sync::{Arc, Mutex};

use percent_encoding::percent_decode_str;
use postrider::identity::DestinationId;
use uuid::Uuid;

use super::destination::Destination;
use super::host::{Change, GROUPS, Host, PEOPLE, Subject, subject_named};
use super::judge::Violation;
use super::sender::Sender;
use super::stage::Stage;
use super::story::{Step, Story};
use crate::scim::front::{Behind, Front, Request};
use support::{SeededRng, sized};

/// The seeds of destinations that follow the RFC, behind outages or with interrupted attempts. At those, every change
/// must arrive in the end.
fn seeds() -> Vec<u64> {
    if let Ok(seed) = std::env::var("SCIM_SEEDS") {
        return vec![seed.parse().unwrap()];
    }
    (0..sized(4, 60)).flat_map(|round| [24 * round + 1, 24 * round + 10]).collect()
}

/// The host's side of a story, and the part of it that the destination may learn.
#[derive(Default)]
struct Tenant {
    host: Host,
    /// `None` stands for everyone.
    groups: Option<BTreeSet<Subject>>,
    /// The subjects that were included at some time.
    known: BTreeSet<Subject>,
    /// The names and addresses that subjects have had while they were included.
    known_words: BTreeSet<String>,
}

impl Tenant {
    fn includes(&self, subject: Subject) -> bool {
        let is_in = |group: &Subject| *group == subject || self.host.is_member(subject, group);
        let exists = self.host.people.contains_key(subject) || self.host.groups.contains_key(subject);
        exists && self.groups.as_ref().is_none_or(|groups| groups.iter().any(is_in))
    }

    fn note_included(&mut self) {
        let included = Vec::from_iter(PEOPLE.into_iter().chain(GROUPS).filter(|subject| self.includes(subject)));
        for subject in included {
            self.known.insert(subject);
            self.known_words.extend(self.host.groups.get(subject).map(|group| group.name.clone()));
            if let Some(person) = self.host.people.get(subject) {
                let address = person.address.as_deref().unwrap_or_default();
                self.known_words.extend(words(&format!("{} {} {address}", person.user_name, person.family_name)));
            }
        }
    }

    /// A search for a person whose creation may have worked can use her present name. A change never has it.
    fn find_leak(&self, request: &Request) -> Option<String> {
        let target = percent_decode_str(&request.target).decode_utf8_lossy().replace('+', " ");
        let is_about_stranger = |word: &String| {
            subject_named(word.trim_start_matches("id-")).is_some_and(|subject| !self.known.contains(subject))
        };
        let is_later_change = |word: &String| {
            (subject_named(word).is_some() || word.starts_with("Kern")) && !self.known_words.contains(word)
        };

        let body = words(&request.body.to_string());
        let stranger = words(&target).into_iter().chain(body.clone()).find(is_about_stranger);
        let leak = stranger.or_else(|| body.into_iter().find(is_later_change))?;
        Some(format!("{} has told of {leak}", request.line()))
    }

    fn find_wrong_access(&self, destination: &Destination) -> Vec<String> {
        let store = &destination.store;
        let mut wrong = Vec::new();
        for who in PEOPLE {
            let users = Vec::from_iter(store.resources_of(who).filter(|(_, user)| user.is_active_user()));
            if users.is_empty() == (self.includes(who) && self.host.is_active(who)) {
                wrong.push(format!("{who} has {} active users", users.len()));
            }

            for (group, (id, _)) in GROUPS.into_iter().flat_map(|group| users.iter().map(move |user| (group, user))) {
                let is_there = store.resources_of(group).any(|(_, there)| there.has_member(id));
                if is_there != (self.includes(group) && self.host.is_member(who, group)) {
                    wrong.push(format!("{who} is in {group}: {is_there}"));
                }
            }
        }
        wrong
    }
}

fn words(text: &str) -> Vec<String> {
    let words = text.split(|letter: char| !letter.is_alphanumeric() && letter != '-');
    words.filter(|word| Uuid::try_parse(word).is_err()).map(str::to_owned).collect()
}

struct World<'a> {
    stage: &'a Stage,
    id: DestinationId,
    front: Front,
    destination: Arc<Mutex<Destination>>,
    sender: Sender<'a>,
    tenant: Tenant,
    faults: Vec<String>,
}

impl World<'_> {
    async fn take(&mut self, step: Step) {
        self.destination.lock().unwrap().note(format!("{step:?}"));
        match step {
            Step::Host(change) => self.change(change).await,
            Step::Pass(seconds) => self.pass(seconds).await,
            Step::Outage(outage) => self.destination.lock().unwrap().outage = Some(outage),
            Step::Interrupt(interruption, spared_writes) => self.sender.interrupt(interruption, spared_writes),
            Step::Sync | Step::SyncAndRead => _ = self.stage.fixture.sync(self.id).await,
            // The other steps leave failures, which the main simulation judges.
            _ => {}
        }
        self.tenant.note_included();
    }

    async fn change(&mut self, change: Change) {
        let Some(calls) = self.tenant.host.apply(change) else { return };
        self.stage.fixture.database.execute(&calls).await;
        if let (Change::DeleteGroup(group), Some(groups)) = (change, &mut self.tenant.groups) {
            groups.remove(group);
        }
    }

    async fn assign(&mut self, rng: &mut SeededRng) {
        let existing = self.tenant.host.groups.keys().copied();
        let groups = BTreeSet::from_iter(existing.filter(|_| rng.percent_chance(50)));
        if groups.is_empty() && !rng.percent_chance(20) {
            return;
        }

        self.destination.lock().unwrap().note(format!("the operator assigns {groups:?}"));
        let ids = Vec::from_iter(groups.iter().map(|group| format!("id-{group}")));
        self.stage.fixture.assign(self.id, &Vec::from_iter(ids.iter().map(String::as_str))).await;
        self.tenant.groups = Some(groups).filter(|groups| !groups.is_empty());
        self.tenant.note_included();
    }

    async fn pass(&mut self, seconds: u64) {
        let run = self.sender.run_for(seconds).await;
        self.faults.extend(run.violations.iter().map(|violation| format!("{violation:?}")));
        self.faults.extend(self.front.requests().iter().filter_map(|request| self.tenant.find_leak(request)));

        let created = take(&mut self.destination.lock().unwrap().created);
        let unwanted = created.into_iter().filter(|who| !self.tenant.includes(who));
        self.faults.extend(unwanted.map(|who| format!("{:?}", Violation::CreatedLeaver(who))));
    }
}

/// Returns the faults, and the number of people who are disabled at the destination for lack of an assigned group.
async fn play(stage: &mut Stage, seed: u64) -> (Vec<String>, usize) {
    stage.clear().await;
    let stage = &*stage;
    let story = Story::from_seed(seed);
    let destination = Arc::new(Mutex::new(Destination::new(story.quirks.clone(), seed)));
    let served = Arc::clone(&destination);
    let script = Behind::Script(Arc::new(move |request: &Request| served.lock().unwrap().answer(request)));
    let front = stage.fixture.front(script).await;
    let id = stage.fixture.destination("app", &front.url()).await;

    let sender = Sender::new(stage, Arc::clone(&destination), seed);
    let mut world = World { stage, id, front, destination, sender, tenant: Tenant::default(), faults: Vec::new() };
    world.take(Step::Host(Change::FoundGroup(GROUPS[0]))).await;
    stage.fixture.assign(id, &[&format!("id-{}", GROUPS[0])]).await;
    world.tenant.groups = Some([GROUPS[0]].into());

    let mut rng = SeededRng::new(seed, 3);
    for step in story.steps {
        world.take(step).await;
        if rng.percent_chance(8) {
            world.assign(&mut rng).await;
        }
    }
    world.take(Step::Pass(3600)).await;

    let World { destination, tenant, mut faults, .. } = world;
    let destination = destination.lock().unwrap();
    faults.extend(tenant.find_wrong_access(&destination));
    if !faults.is_empty() {
        println!("seed {seed}:\n{}", destination.journal.join("\n"));
    }
    let is_excluded = |who: &Subject| tenant.host.is_active(who) && !tenant.includes(who);
    let is_there = |who: &Subject| destination.store.resources_of(who).next().is_some();
    (faults, PEOPLE.into_iter().filter(is_excluded).filter(is_there).count())
}

#[tokio::test]
#[ignore = "slow: make test-long"]
async fn access_follows_the_assigned_groups_and_no_request_tells_of_a_stranger() {
    let mut stage = Stage::new().await;
    let mut failed = Vec::new();
    let mut excluded = 0;
    for seed in seeds() {
        let (faults, disabled) = play(&mut stage, seed).await;
        failed.extend(faults.into_iter().map(|fault| format!("seed {seed}: {fault}")));
        excluded += disabled;
    }
    assert!(failed.is_empty(), "repeat a seed with SCIM_SEEDS: {failed:#?}");
    assert!(excluded > 0, "no story has excluded a person");
}
