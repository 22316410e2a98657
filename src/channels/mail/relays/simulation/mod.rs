//! Checks that Postrider is never worse than the plain rule, which only attempts each due mail and retries after the usual
//! backoff. Both meet the same seeded world, on a simulated clock.
//!
//! `RELAY_SEEDS=0..10000` chooses other seeds.
#![allow(clippy::unwrap_used, clippy::expect_used)]

mod newsletters;
mod ordinary_days;
mod outages;
mod queue;
mod relay_load;
mod relays;
mod replicas;
mod scorecard;
mod world;

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use postrider_actors::Outcome;

use self::queue::{AttemptTrace, RunResult};
pub(super) use self::relays::connect;
use self::world::{
    InjectedFault, KNOWN_LIMIT_REPLIES, MailFate, MailKind, MailSpec, RelayAction, RelaySpec, SessionStep, World,
};
use crate::model::seeded_rng::SeededRng;

/// A reset may arrive so much later than under the plain rule.
const LATENESS_TOLERANCE: Duration = Duration::from_secs(5);
/// An attempt may share the failure of a connection that was begun this long before it.
const SHARED_FAILURE_WINDOW: Duration = Duration::from_secs(10);
/// A relay that never answers gets so many copies at most.
const MAX_COPIES: usize = 9;
const MAX_LOGIN_BACKOFF: Duration = Duration::from_secs(120);

impl World {
    fn has_fault(&self, from: Duration, until: Duration, is_it: impl Fn(&InjectedFault) -> bool) -> bool {
        let mut faults = self.relays.iter().flat_map(|relay| &relay.faults);
        faults.any(|fault| fault.during.start <= until && fault.during.end >= from && is_it(fault))
    }

    /// Whether the plain rule could have failed at this time too.
    fn was_hindered(&self, attempt: &AttemptTrace) -> bool {
        // A limit that names the sender concerns all mail, at whichever step it comes.
        let is_of_all = |step, action| {
            step <= SessionStep::Mail || KNOWN_LIMIT_REPLIES.iter().any(|reply| action == RelayAction::Refuse(reply))
        };
        let mut rates = self.relays.iter().filter_map(|relay| relay.rate);
        let for_all = rates.any(|(_, step, reply)| is_of_all(step, RelayAction::Refuse(reply)));
        attempt.was_hindered
            || self.has_fault(attempt.began.saturating_sub(SHARED_FAILURE_WINDOW), attempt.ended, |fault| {
                is_of_all(fault.step, fault.action)
            })
            || (for_all && attempt.outcome != Outcome::Succeeded)
    }

    fn was_in_login_backoff(&self, attempt: &AttemptTrace) -> bool {
        let is_it =
            |fault: &InjectedFault| fault.step == SessionStep::Login && matches!(fault.action, RelayAction::Refuse(_));
        self.has_fault(attempt.began.saturating_sub(MAX_LOGIN_BACKOFF), attempt.ended, is_it)
    }

    /// The time at which a mail is due at the latest, if the plain rule delivers it at `plain`. Chance decides which
    /// attempts meet a fault, so each that did may be followed by a whole backoff.
    fn latest_allowed_arrival(&self, mail: &MailSpec, attempts: &[AttemptTrace], plain: Duration) -> Duration {
        let (mut unanswered, greeting) = (0, self.relays.iter().map(|relay| relay.greets_after).max().unwrap());
        let after = |attempt: &AttemptTrace| {
            unanswered += u32::from(attempt.was_unanswered);
            match attempt.outcome {
                _ if attempt.was_unanswered && unanswered > 1 => mail.recorded + mail.max_age,
                Outcome::Deferred { wait, .. } if self.was_in_login_backoff(attempt) => {
                    attempt.ended + wait + greeting * 2
                }
                _ if !self.was_hindered(attempt) => Duration::ZERO,
                Outcome::Succeeded => {
                    attempt.ended.min(attempt.began + SHARED_FAILURE_WINDOW * (self.relays.len() as u32 + 1) + greeting)
                }
                // A deferral does not lengthen the backoff, but the plain rule's attempts would have.
                _ => attempt.ended + attempt.backoff.max((attempt.ended - mail.recorded) / 4) + greeting,
            }
        };
        // Postrider moves on to the spare sooner than the plain rule, and cannot know that it is slow to greet.
        attempts
            .iter()
            .map(after)
            .fold(plain + self.relays.get(1).map_or(Duration::ZERO, |spare| spare.greets_after), Duration::max)
    }

    /// The promise that Postrider has broken for this mail.
    fn find_violation(&self, index: usize, ours: &RunResult, plain: &RunResult) -> Option<&'static str> {
        let (mail, attempts, seen) = (&self.mails[index], &ours.attempts[index], &ours.observed[index]);
        let last = attempts.last().unwrap();
        let last_word = || {
            self.has_fault(
                last.began,
                last.ended,
                |fault| matches!(fault.action, RelayAction::Refuse(reply) if reply.starts_with('5')),
            )
        };
        match (seen.arrived, plain.observed[index].arrived) {
            (None, _) if last.outcome == Outcome::Succeeded => Some("a mail succeeds although no relay has it"),
            _ if attempts.iter().filter(|attempt| attempt.was_unanswered).count() > MAX_COPIES => {
                Some("a mail is repeated too often")
            }
            _ if self.has_lost_quota_to_newsletter(index, ours) => {
                Some("a newsletter takes the share of a waiting reset")
            }
            // Chance also decides which mail meets a 5xx before there is evidence. `count_failed_and_allowed` bounds their number.
            (None, Some(_)) if matches!(last.outcome, Outcome::Failed { .. }) && last_word() => None,
            // And whether an attempt hits a short gap between two faults, when the second outlasts the mail.
            (None, Some(_))
                if self.was_hindered(last)
                    && last.ended + SHARED_FAILURE_WINDOW + LATENESS_TOLERANCE >= mail.recorded + mail.max_age =>
            {
                None
            }
            (None, Some(_)) => Some("a mail is lost"),
            (Some(at), Some(plain)) if at > self.latest_allowed_arrival(mail, attempts, plain) + LATENESS_TOLERANCE => {
                match mail.kind {
                    MailKind::Reset => Some("a reset is late"),
                    _ if mail.fate != MailFate::Welcome || !self.has_no_faults_or_limits(mail.recorded, at) => None,
                    MailKind::Batch => Some("a burst is slowed although the relay would accept it"),
                    MailKind::Newsletter => (at > plain + SHARED_FAILURE_WINDOW + LATENESS_TOLERANCE)
                        .then_some("a newsletter is slowed although the relay would accept it"),
                }
            }
            _ => None,
        }
    }

    /// Whether the only relay, which has no fault and names its limit, accepted bulk mail while this reset waited.
    fn has_lost_quota_to_newsletter(&self, index: usize, ours: &RunResult) -> bool {
        let [relay] = &self.relays[..] else { return false };
        let mail = self.mails[index];
        let reply = relay.quota.map(|quota| quota.reply).or(relay.rate.map(|(.., reply)| reply));
        let is_named = reply.is_some_and(|reply| KNOWN_LIMIT_REPLIES.contains(&reply));
        if !is_named || !relay.faults.is_empty() || mail.kind != MailKind::Reset || mail.fate != MailFate::Welcome {
            return false;
        }
        let end = ours.observed[index].arrived.unwrap_or(mail.recorded + mail.max_age);
        let waited = ours.attempts[index][0].ended + LATENESS_TOLERANCE..end.saturating_sub(LATENESS_TOLERANCE);
        let mut accepted = ours.logs[0].iter().filter(|offer| offer.action == RelayAction::Accept);
        accepted.any(|offer| self.mails[offer.mail].kind == MailKind::Newsletter && waited.contains(&offer.at))
    }

    fn has_no_faults_or_limits(&self, from: Duration, until: Duration) -> bool {
        !self.has_fault(from, until, |_| true)
            && self
                .relays
                .iter()
                .all(|relay| relay.rate.is_none() && relay.quota.is_none() && relay.greets_after.is_zero())
    }

    /// Counts the calls whose welcome mail failed for good. Each refusal of all mail may cost two, before it is known as that.
    fn count_failed_and_allowed(&self, ours: &RunResult) -> (usize, usize) {
        let has_failed = |(mail, attempts): &(&MailSpec, &Vec<AttemptTrace>)| {
            !matches!(mail.fate, MailFate::Unwanted(..))
                && matches!(attempts.last().unwrap().outcome, Outcome::Failed { .. })
        };
        let faults = self.relays.iter().flat_map(|relay| &relay.faults);
        let for_good =
            faults.filter(|fault| matches!(fault.action, RelayAction::Refuse(reply) if reply.starts_with('5')));
        let failed = self.mails.iter().zip(&ours.attempts).enumerate().filter(|(_, entry)| has_failed(entry));
        let calls: BTreeSet<_> = failed
            .map(|(index, (mail, _))| if mail.kind == MailKind::Batch { self.call_id(index) } else { index })
            .collect();
        // An accepted mail to the relay's own domain starts the count again.
        let restarts = self.mails.iter().filter(|mail| mail.fate == MailFate::Local).count();
        (calls.len(), for_good.map(|fault| 2 + if fault.denies_relaying() { 2 * restarts } else { 0 }).sum())
    }
}

/// Checks the worlds, prints what both rules lost, and fails with an example of each broken promise.
fn check_worlds(worlds: impl Iterator<Item = World>) {
    let mut broken = BTreeMap::<&str, (Vec<u64>, String)>::new();
    let (mut mails, mut missed, mut unlucky) = (0, [0, 0], 0);
    // Chance excuses a single late reset, but not their number.
    let (mut resets, mut later, mut sooner) = (0, 0, 0);
    for world in worlds {
        let (ours, plain) = (queue::run(&world, false), queue::run(&world, true));
        let mut note = |promise, example: &dyn Fn() -> String| {
            let (seeds, _) = broken.entry(promise).or_insert_with(|| (Vec::new(), example()));
            seeds.extend((seeds.last() != Some(&world.seed)).then_some(world.seed));
        };
        for (index, mail) in world.mails.iter().enumerate() {
            let arrived = [&ours, &plain].map(|run| run.observed[index].arrived);
            if let Some(promise) = world.find_violation(index, &ours, &plain) {
                let attempts: String =
                    ours.attempts[index].iter().take(30).map(|attempt| format!("{attempt:?}\n")).collect();
                note(promise, &|| format!("{:?}\n{mail:?} arrived {arrived:?}\n{attempts}", world.relays));
            }
            if let (MailKind::Reset, [Some(ours), Some(plain)]) = (mail.kind, arrived) {
                resets += 1;
                later += u32::from(ours > plain + LATENESS_TOLERANCE);
                sooner += u32::from(plain > ours + LATENESS_TOLERANCE);
            }
            if !matches!(mail.fate, MailFate::Unwanted(..)) {
                mails += 1;
                missed = [0, 1].map(|rule| missed[rule] + u32::from(arrived[rule].is_none()));
                unlucky += u32::from(matches!(arrived, [None, Some(_)]));
            }
        }
        if let Some((promise, detail)) = world.find_load_violation(&ours, &plain) {
            note(promise, &|| format!("{:?}\n{detail}", world.relays));
        }
        let (failed, allowed) = world.count_failed_and_allowed(&ours);
        if failed > allowed {
            note("a refusal of all mail fails the queue", &|| format!("{:?}\n{failed} failed", world.relays));
        }
    }
    println!(
        "Of {mails} mails, the plain rule missed {} and Postrider {}; {unlucky} only Postrider.",
        missed[1], missed[0]
    );
    println!(
        "Of {resets} resets, {later} came over 5 s later than under the plain rule, and {sooner} over 5 s sooner."
    );
    let describe = |(promise, (seeds, example)): (&&str, &(Vec<u64>, String))| {
        format!("{promise} in {} worlds: {:?}\n{example}\n", seeds.len(), &seeds[..seeds.len().min(40)])
    };
    assert!(broken.is_empty(), "{}", broken.iter().map(describe).collect::<String>());
    assert!(missed[0] <= missed[1] && unlucky * 500 <= mails, "that is more than chance");
    // About one reset in twenty is late, because the two rules meet a fault at different moments.
    assert!(later <= resets / 14 + 3, "resets are late more often than chance explains");
}

#[test]
fn no_world_makes_postrider_worse_than_the_plain_rule() {
    check_worlds(SeededRng::seeds_from_env("RELAY_SEEDS", 0..support::sized(10, 60)).map(World::from_seed));
}

#[test]
fn a_waiting_reset_gets_the_next_share_of_a_minute_or_a_day() {
    check_worlds(
        [scorecard::thirty_a_minute(0, KNOWN_LIMIT_REPLIES[0]), scorecard::rolling_quota(1, KNOWN_LIMIT_REPLIES[1])]
            .into_iter(),
    );
}

/// A code meets a relay that hangs up before it answers, and one that is short of disk space for a moment.
#[test]
fn a_short_fault_costs_no_code() {
    let world = |(step, action)| {
        let faults = vec![InjectedFault { during: Duration::ZERO..Duration::from_secs(1), step, action }];
        let code = MailSpec {
            recorded: Duration::ZERO,
            max_age: Duration::from_secs(600),
            kind: MailKind::Reset,
            fate: MailFate::Welcome,
            shares_call: false,
        };
        World { seed: step as u64, relays: vec![RelaySpec { faults, ..RelaySpec::default() }], mails: vec![code] }
    };
    check_worlds(
        [
            (SessionStep::EndOfData, RelayAction::HangUp),
            (SessionStep::Mail, RelayAction::Refuse("452 4.3.1 Insufficient system storage")),
        ]
        .into_iter()
        .map(world),
    );
}

/// A burst and a reset, after two short throttles have met a trickle of mail. Few seeds draw that.
#[test]
fn a_throttle_that_has_ended_slows_no_burst() {
    let seconds = Duration::from_secs;
    let mail = |at, kind| MailSpec {
        recorded: seconds(at),
        max_age: seconds(3600),
        kind,
        fate: MailFate::Welcome,
        shares_call: false,
    };
    let action = RelayAction::Refuse("454 Throttling failure: Maximum sending rate exceeded");
    let world = |(length, kind)| {
        let throttle = |from| InjectedFault {
            during: seconds(from)..seconds(from + length),
            step: SessionStep::EndOfData,
            action,
        };
        let (relay, end) =
            (RelaySpec { faults: vec![throttle(6), throttle(12 + length)], ..RelaySpec::default() }, 14 + 2 * length);
        let trickle = (0..end / 2).map(|nth| mail(2 * nth, MailKind::Reset));
        let burst = std::iter::repeat_n(mail(end + 6, kind), 300).chain([mail(end + 11, MailKind::Reset)]);
        World { seed: length, relays: vec![relay], mails: trickle.chain(burst).collect() }
    };
    check_worlds([(4, MailKind::Batch), (14, MailKind::Batch), (14, MailKind::Newsletter)].into_iter().map(world));
}

#[test]
fn a_newsletter_that_has_waited_through_two_throttles_goes_out_at_full_speed() {
    let seconds = Duration::from_secs;
    let mail = |at, kind| MailSpec {
        recorded: seconds(at),
        max_age: seconds(3600),
        kind,
        fate: MailFate::Welcome,
        shares_call: false,
    };
    let action = RelayAction::Refuse("454 Throttling failure: Maximum sending rate exceeded");
    let faults = [10, 30]
        .map(|from| InjectedFault { during: seconds(from)..seconds(from + 14), step: SessionStep::EndOfData, action })
        .to_vec();
    let mails = (0..5).map(|nth| mail(2 * nth, MailKind::Reset)).chain([mail(11, MailKind::Newsletter); 300]).collect();
    let ours = queue::run(&World { seed: 0, relays: vec![RelaySpec { faults, ..RelaySpec::default() }], mails }, false);
    let last = ours.observed.iter().map(|seen| seen.arrived.unwrap()).max().unwrap();
    assert!(last < seconds(90), "{last:?}");
}

#[test]
fn a_relay_that_never_answers_gets_few_copies() {
    let faults = vec![InjectedFault {
        during: Duration::ZERO..Duration::MAX,
        step: SessionStep::EndOfData,
        action: RelayAction::HangUp,
    }];
    let mail = |seconds| MailSpec {
        recorded: Duration::ZERO,
        max_age: Duration::from_secs(seconds),
        kind: MailKind::Reset,
        fate: MailFate::Welcome,
        shares_call: false,
    };
    check_worlds(
        [World {
            seed: 0,
            relays: vec![RelaySpec { faults, ..RelaySpec::default() }],
            mails: vec![mail(600), mail(86_400)],
        }]
        .into_iter(),
    );
}

fn one_time_code_mail(recorded: u64) -> MailSpec {
    let (recorded, max_age) = (Duration::from_secs(recorded), Duration::from_secs(600));
    MailSpec { recorded, max_age, kind: MailKind::Reset, fate: MailFate::Welcome, shares_call: false }
}

fn refusal_fault(seconds: std::ops::Range<u64>, step: SessionStep, reply: &'static str) -> InjectedFault {
    InjectedFault {
        during: Duration::from_secs(seconds.start)..Duration::from_secs(seconds.end),
        step,
        action: RelayAction::Refuse(reply),
    }
}

/// The mails that never arrive through relays with these faults.
fn count_lost_mails(faults: Vec<Vec<InjectedFault>>, mails: Vec<MailSpec>) -> usize {
    let relays = faults.into_iter().map(|faults| RelaySpec { faults, ..RelaySpec::default() }).collect();
    queue::run(&World { seed: 0, relays, mails }, false).observed.iter().filter(|seen| seen.arrived.is_none()).count()
}

#[test]
fn a_spare_that_refuses_every_address_fails_no_mail_that_the_first_relay_deferred() {
    let faults = [
        refusal_fault(0..5, SessionStep::EndOfData, "421 Not now"),
        refusal_fault(0..9999, SessionStep::Rcpt, "550 Invalid recipient"),
    ];
    assert_eq!(count_lost_mails(faults.map(|fault| vec![fault]).to_vec(), vec![one_time_code_mail(0)]), 0);
}

#[test]
fn a_code_arrives_if_logins_work_again_shortly_before_it_expires() {
    for end in [530, 560, 585] {
        assert_eq!(
            count_lost_mails(
                vec![vec![refusal_fault(0..end, SessionStep::Login, "454 The directory is away")]],
                vec![one_time_code_mail(0)]
            ),
            0,
            "{end}"
        );
    }
}

#[test]
fn a_limit_that_lets_single_messages_through_fails_only_the_first_two() {
    let faults =
        (0..5).map(|nth| refusal_fault(10 * nth..10 * nth + 8, SessionStep::EndOfData, "554 That is enough")).collect();
    assert_eq!(count_lost_mails(vec![faults], (0..25).map(|nth| one_time_code_mail(2 * nth)).collect()), 2);
}

/// Each mail's attempts and the spare's transactions, if the first relay refuses these mails and accepts a code after 30 s.
fn run_with_spare_relay(refused: Vec<MailSpec>) -> (Vec<usize>, usize) {
    let mails = refused.into_iter().chain([one_time_code_mail(30)]).collect();
    let ours = queue::run(&World { seed: 0, relays: vec![RelaySpec::default(); 2], mails }, false);
    (ours.attempts.iter().map(Vec::len).collect(), ours.logs[1].len())
}

#[test]
fn the_refused_recipients_of_one_call_do_not_blame_the_relay() {
    let spam = MailSpec {
        fate: MailFate::Unwanted(SessionStep::EndOfData, "550 No such attachments"),
        shares_call: true,
        ..one_time_code_mail(0)
    };
    assert_eq!(run_with_spare_relay(vec![spam; 10]), (vec![1; 11], 0));
}

#[test]
fn the_retries_of_three_bad_addresses_do_not_blame_the_relay() {
    let bad = |at| MailSpec {
        fate: MailFate::Unwanted(SessionStep::Rcpt, "451 Cannot look the domain up"),
        ..one_time_code_mail(at)
    };
    assert_eq!(run_with_spare_relay(vec![bad(0), bad(1), bad(31)]).1, 0);
}

#[test]
fn a_quota_that_is_named_for_one_recipient_after_another_sends_a_newsletter_to_the_spare() {
    let news = MailSpec { kind: MailKind::Newsletter, shares_call: true, ..one_time_code_mail(0) };
    let faults = vec![refusal_fault(0..9999, SessionStep::Rcpt, "550 5.4.5 Daily sending quota exceeded")];
    let relays = vec![RelaySpec { faults, ..RelaySpec::default() }, RelaySpec::default()];
    let ours = queue::run(&World { seed: 0, relays, mails: vec![news; 100] }, false);
    let soon = ours.observed.iter().filter(|seen| seen.arrived.is_some_and(|at| at < Duration::from_secs(60)));
    assert_eq!(soon.count(), 98);
}

#[test]
fn a_spare_that_defers_a_code_does_not_keep_it_from_the_first_relay() {
    let faults = [
        refusal_fault(0..1, SessionStep::Greeting, "421 Restarting"),
        refusal_fault(0..9999, SessionStep::Rcpt, "451 Not now"),
    ];
    let relays = faults.map(|fault| RelaySpec { faults: vec![fault], ..RelaySpec::default() }).to_vec();
    let ours = queue::run(&World { seed: 0, relays, mails: vec![one_time_code_mail(0), one_time_code_mail(5)] }, false);
    assert_eq!(ours.attempts[1].len(), 1, "{:?}", ours.attempts[1]);
}

#[test]
fn the_retries_of_one_mailbox_with_a_quota_do_not_blame_the_relay() {
    let full = MailSpec {
        fate: MailFate::Unwanted(SessionStep::Rcpt, "452 This mailbox has reached its daily quota"),
        ..one_time_code_mail(0)
    };
    assert_eq!(run_with_spare_relay(vec![full]).1, 0);
}

#[test]
fn a_newsletter_outlasts_an_hourly_limit_in_unknown_words() {
    let news = MailSpec { kind: MailKind::Newsletter, shares_call: true, ..one_time_code_mail(0) };
    assert_eq!(
        count_lost_mails(
            vec![vec![refusal_fault(0..60, SessionStep::EndOfData, "554 That is enough")]],
            vec![news; 20]
        ),
        2
    );
}
