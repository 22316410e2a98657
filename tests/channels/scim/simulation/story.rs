//! Draws a destination's quirks and a list of events from a seed.

use super::destination::{Defect, Fault, Outage};
use super::host::{Change, GROUPS, Host, PEOPLE, Subject};
use super::quirks::Quirk::{self, *};
use super::quirks::{ALL, CONFORMING, Quirks};
use super::sender::Interruption;
use support::SeededRng;

const ROUNDS: u64 = 7;

#[derive(Debug, Clone, Copy)]
pub enum Step {
    Host(Change),
    /// Postrider sends its due deliveries for so many seconds.
    Pass(u64),
    Outage(Outage),
    Defect(Defect),
    /// Interrupts the attempt whose write is carried out after so many others.
    Interrupt(Interruption, u64),
    /// No replica runs for over a day, so the waiting deliveries expire.
    StopForADay,
    /// The operator cancels all failed deliveries, and so accepts what they have left undone.
    CancelFailures,
    /// She first ends the access that Postrider names, at the destination.
    EndAccessAndCancel,
    /// `scim sync`.
    Sync,
    /// `scim sync --read`.
    SyncAndRead,
    BackUp,
    /// The destination returns to its backup, and its administrator adds a user and a group. The operator follows the
    /// manual.
    Restore,
    /// The same, but the operator is not told. No seed draws this, because no client could notice it in time.
    RestoreInSecret,
    EditAddressThere(Subject),
    RenameGroupThere(Subject),
    /// The administrator adds a user and a group of her own.
    AddStrangers,
    /// She adds a user with this name, who is another person than the host's.
    AddNamesake(Subject),
    /// She adds a group with this name, and with a user of her own.
    AddGroupNamesake(Subject),
    /// She puts a user of her own into the host's group.
    AddOwnMember(Subject),
}

/// A row of the scorecard.
pub struct Kind {
    pub name: &'static str,
    always: &'static [Quirk],
    /// Each of these has the chance `percent`.
    maybe: &'static [Quirk],
    percent: u64,
    /// Whether the destination and Postrider have faults.
    has_outages: bool,
    /// The chance of an interrupted attempt in each round.
    interruption_percent: u64,
    has_large_group: bool,
    /// Whether the destination is edited and restored.
    drifts: bool,
}

impl Kind {
    const fn new(name: &'static str, always: &'static [Quirk], maybe: &'static [Quirk]) -> Self {
        Self {
            name,
            always,
            maybe,
            percent: 50,
            has_outages: true,
            interruption_percent: 15,
            has_large_group: false,
            drifts: false,
        }
    }

    /// The last kind gets the most seeds.
    pub fn of(seed: u64) -> &'static Self {
        &KINDS[(seed as usize % 24).min(KINDS.len() - 1)]
    }
}

pub static KINDS: [Kind; 16] = [
    Kind { has_outages: false, ..Kind::new("follows the RFC", &[], &CONFORMING) },
    Kind::new("follows the RFC, with outages", &[], &CONFORMING),
    Kind { drifts: true, ..Kind::new("follows the RFC, is edited and restored", &[], &CONFORMING) },
    Kind::new("501 to most paths, ignores lists of members", &[KnowsFewPaths, IgnoresMemberLists], &[IsPinnedToPatch]),
    Kind::new("declares nothing, hides and ignores lists", &[HasNoConfig, HidesMembers, IgnoresMemberLists], &[]),
    Kind::new("has no PATCH", &[HasNoPatch], &[HasNoConfig, ConfirmsWithEmpty200]),
    Kind::new("shows little", &[], &[HidesMembers, HidesActive, RefusesReads, ConfirmsWithEmpty200, ConfirmsWith204]),
    Kind::new("keeps its owner and addresses", &[NeedsAddress], &[SilentlyKeepsOwner, RefusesToDropOwner]),
    Kind::new(
        "lags, and lists members twice",
        &[ReadsLag(5), ListsMembersTwice, ConfirmsWith204],
        &[DeletionOnlyDisables],
    ),
    Kind { drifts: true, ..Kind::new("has no externalId, is edited and restored", &[HasNoExternalId], &[NumbersIds]) },
    Kind { interruption_percent: 70, ..Kind::new("follows the RFC, and attempts are interrupted", &[], &CONFORMING) },
    Kind {
        interruption_percent: 70,
        has_large_group: true,
        ..Kind::new("the same, with a group of over 100", &[], &CONFORMING)
    },
    Kind::new(
        "lags by up to a minute, empties a group at a bare remove",
        &[ReadsLag(15), RemovesAllMembers, ConfirmsWith204],
        &[ReadsLag(35), ReadsLag(60)],
    ),
    Kind::new("stores no addresses, may refuse new names", &[StoresNoAddresses], &[RefusesNewNames]),
    Kind::new("disabling deletes, and creating invites", &[DisablingDeletes], &[ConfirmsWith204, NumbersIds]),
    Kind { drifts: true, percent: 17, ..Kind::new("random quirks and events", &[], &ALL) },
];

#[derive(Debug, Clone)]
pub struct Story {
    pub seed: u64,
    pub quirks: Quirks,
    pub steps: Vec<Step>,
}

impl Story {
    pub fn from_seed(seed: u64) -> Self {
        let kind = Kind::of(seed);
        let mut rng = SeededRng::new(seed, 0);

        let mut quirks = Quirks(kind.always.iter().copied().collect());
        let mut candidates = kind.maybe.to_vec();
        rng.shuffle(&mut candidates);
        for quirk in candidates {
            if rng.percent_chance(kind.percent) {
                quirks.add_if_fair(quirk);
            }
        }

        let mut author = Author { kind, quirks, rng, host: Host::default(), steps: Vec::new() };
        author.populate();
        author.write_rounds();
        Self { seed, quirks: author.quirks, steps: author.steps }
    }
}

struct Author {
    kind: &'static Kind,
    quirks: Quirks,
    rng: SeededRng,
    host: Host,
    steps: Vec<Step>,
}

impl Author {
    fn populate(&mut self) {
        for group in &GROUPS[..2] {
            self.try_change(Change::FoundGroup(group));
        }
        for who in &PEOPLE[..5] {
            self.try_change(Change::Hire(who));
            for group in &GROUPS[..2] {
                if self.rng.percent_chance(70) {
                    self.try_change(Change::Join(who, group));
                }
            }
        }
        if self.kind.has_large_group {
            self.try_change(Change::HireCrowd(GROUPS[0]));
        }

        self.maybe_add_outage();
        self.maybe_add_interruption();
        self.steps.push(Step::Pass(120));
    }

    fn write_rounds(&mut self) {
        // A restore brings back removed users. No client could find them at a destination that lists nothing.
        let is_restored = self.kind.drifts && !self.quirks.has(IsWriteOnly) && self.rng.percent_chance(60);
        let backup_round = self.rng.below(ROUNDS - 2);
        let restore_round = backup_round + 1 + self.rng.below(ROUNDS - 1 - backup_round);

        for round in 0..ROUNDS {
            if is_restored && round == backup_round {
                self.steps.push(Step::BackUp);
            }
            if is_restored && round == restore_round {
                self.steps.push(Step::Restore);
            }
            if self.kind.drifts && self.rng.percent_chance(50) {
                self.add_edit();
            }
            if self.rng.percent_chance(25) {
                self.steps.push(self.rng.choose(&[Step::Sync, Step::SyncAndRead, Step::SyncAndRead]));
            }

            self.maybe_add_outage();
            self.maybe_add_defect();
            self.maybe_add_interruption();
            self.add_changes();
            if self.kind.has_outages && self.rng.percent_chance(3) {
                let first_attempts = self.rng.percent_chance(50).then_some(Step::Pass(0));
                self.steps.extend(first_attempts.into_iter().chain([Step::StopForADay]));
            }

            self.steps.push(Step::Pass(self.rng.choose(&[0, 15, 60, 300, 300])));
            if self.kind.has_outages && self.rng.percent_chance(10) {
                self.steps.push(self.rng.choose(&[Step::CancelFailures, Step::EndAccessAndCancel]));
            }
        }
    }

    /// The host often undoes a change soon: within the lag of reads, a backoff or a lease.
    fn add_changes(&mut self) {
        let opposite = self.add_change();
        if self.rng.percent_chance(55) {
            self.steps.push(Step::Pass(self.rng.choose(&[0, 0, 0, 5, 10, 30])));
            for change in opposite {
                self.try_change(change);
            }
        }
        for _ in 0..self.rng.below(3) {
            self.add_change();
        }
    }

    /// Returns the changes that would undo it.
    fn add_change(&mut self) -> Vec<Change> {
        loop {
            let who = self.rng.choose(&PEOPLE);
            let is_large = self.kind.has_large_group && self.rng.percent_chance(50);
            let group = if is_large { GROUPS[0] } else { self.rng.choose(&GROUPS) };
            let change = match self.rng.below(28) {
                0 | 24 | 25 => Change::Hire(who),
                1 => Change::NewUserName(who),
                2 => Change::NewFamilyName(who),
                3 => Change::NewAddress(who),
                4 | 5 => Change::Disable(who),
                6 => Change::DisableWithoutAddress(who),
                7 | 26 | 27 => Change::Enable(who),
                8 | 9 => Change::Delete(who),
                10 => Change::RenameGroup(group),
                11 => self.rng.choose(&[Change::FoundGroup(group), Change::DeleteGroup(group)]),
                12..=16 => Change::Join(who, group),
                _ => Change::Leave(who, group),
            };
            let opposite = self.host.opposite(change);
            if self.try_change(change) {
                return opposite;
            }
        }
    }

    fn try_change(&mut self, change: Change) -> bool {
        let applies = self.host.apply(change).is_some();
        if applies {
            self.steps.push(Step::Host(change));
        }
        applies
    }

    fn add_edit(&mut self) {
        let who = self.rng.choose(&PEOPLE);
        let edit = match self.rng.below(6) {
            0 => Step::AddStrangers,
            1 => Step::RenameGroupThere(self.rng.choose(&GROUPS[..2])),
            // No client can keep a hidden member in a whole list.
            2 if !self.quirks.needs_blind_member_lists() => Step::AddOwnMember(self.rng.choose(&GROUPS[..2])),
            // No client can tell a group with hidden members from an empty one, which may be linked by its name.
            3 if !self.quirks.has(HidesMembers) && !self.host.has_known(GROUPS[2]) => {
                self.steps.push(Step::AddGroupNamesake(GROUPS[2]));
                self.try_change(Change::FoundGroup(GROUPS[2]));
                return;
            }
            _ if self.host.has_known(who) => Step::EditAddressThere(who),
            _ => Step::AddNamesake(who),
        };
        self.steps.push(edit);
    }

    fn maybe_add_interruption(&mut self) {
        if self.kind.has_outages && self.rng.percent_chance(self.kind.interruption_percent) {
            self.steps.push(Step::Interrupt(self.rng.choose(&Interruption::ALL), self.rng.choose(&[0, 0, 0, 0, 1, 2])));
        }
    }

    /// The host changes the subject too, so that the defect shows.
    fn maybe_add_defect(&mut self) {
        if !self.kind.has_outages || !self.rng.percent_chance(12) {
            return;
        }
        let (who, group) = (self.rng.choose(&PEOPLE), self.rng.choose(&GROUPS[..2]));
        let is_of_group = self.rng.percent_chance(25);
        let subject = if is_of_group { group } else { who };
        let seconds = self.rng.choose(&[25, 400, u64::MAX]);
        self.steps.push(Step::Defect(Defect { subject, spares_access: self.rng.percent_chance(50), seconds }));

        let changes = if is_of_group {
            vec![Change::RenameGroup(group)]
        } else {
            vec![Change::Hire(who), Change::NewFamilyName(who), Change::Join(who, group)]
        };
        for change in changes {
            self.try_change(change);
        }
        self.steps.push(Step::Pass(self.rng.choose(&[0, 30, 150])));
    }

    fn maybe_add_outage(&mut self) {
        if !self.kind.has_outages || !self.rng.percent_chance(35) {
            return;
        }
        let fault = self.rng.choose(&Fault::ALL);
        let spared_requests = self.rng.choose(&[0, 0, 0, 1, 2, 5]);
        let seconds = self.rng.choose(&[5, 25, 100]);

        // If the destination itself confirms with an empty 200 and hides the result, only a proxy that stays broken
        // for the next request can be told from it.
        let looks_like_success =
            fault == Fault::Empty200 && self.quirks.has(ConfirmsWithEmpty200) && self.quirks.hides_results();
        let is_brief = self.rng.percent_chance(35) && !looks_like_success;
        let max_requests = is_brief.then(|| 1 + self.rng.below(2));
        self.steps.push(Step::Outage(Outage { fault, spared_requests, max_requests, seconds }));
    }
}
