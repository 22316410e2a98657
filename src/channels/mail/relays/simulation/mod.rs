//! Checks that Postrider is never worse than the plain rule, which only attempts each due mail and retries after the usual
//! backoff. Both meet the same seeded world, on a simulated clock.
//!
//! `RELAY_SEEDS=0..10000` chooses other seeds.
#![allow(clippy::unwrap_used, clippy::expect_used)]

mod burden;
mod ordinary_days;
mod outages;
mod queue;
mod relays;
mod replicas;
mod scorecard;
mod world;

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use postrider_actors::Outcome;

use self::queue::{Run, Tried};
pub(super) use self::relays::connect;
use self::world::{Act, Fate, Fault, KNOWN, Kind, Mail, Relay, Step, World};
use crate::model::seeded_rng::SeededRng;

/// A reset may arrive so much later than under the plain rule.
const LATER: Duration = Duration::from_secs(5);
/// An attempt may share the failure of a connection that was begun this long before it.
const SHARED: Duration = Duration::from_secs(10);
/// A relay that never answers gets so many copies at most.
const MOST_COPIES: usize = 9;
const LONGEST_PAUSE_OF_LOGINS: Duration = Duration::from_secs(120);

impl World {
    fn has_fault(&self, from: Duration, until: Duration, is_it: impl Fn(&Fault) -> bool) -> bool {
        let mut faults = self.relays.iter().flat_map(|relay| &relay.faults);
        faults.any(|fault| fault.during.start <= until && fault.during.end >= from && is_it(fault))
    }

    /// Whether the plain rule could have failed at this time too.
    fn hindered(&self, tried: &Tried) -> bool {
        // A limit that names the sender concerns all mail, at whichever step it comes.
        let is_of_all = |step, act| step <= Step::Mail || KNOWN.iter().any(|reply| act == Act::Refuse(reply));
        let mut rates = self.relays.iter().filter_map(|relay| relay.rate);
        let for_all = rates.any(|(_, step, reply)| is_of_all(step, Act::Refuse(reply)));
        tried.was_hindered
            || self.has_fault(tried.began.saturating_sub(SHARED), tried.ended, |fault| is_of_all(fault.step, fault.act))
            || (for_all && tried.outcome != Outcome::Succeeded)
    }

    fn paused_logins(&self, tried: &Tried) -> bool {
        let is_it = |fault: &Fault| fault.step == Step::Login && matches!(fault.act, Act::Refuse(_));
        self.has_fault(tried.began.saturating_sub(LONGEST_PAUSE_OF_LOGINS), tried.ended, is_it)
    }

    /// The time at which a mail is due at the latest, if the plain rule delivers it at `plain`. Chance decides which
    /// attempts meet a fault, so each that did may be followed by a whole backoff.
    fn due(&self, mail: &Mail, attempts: &[Tried], plain: Duration) -> Duration {
        let (mut unanswered, greeting) = (0, self.relays.iter().map(|relay| relay.greets_after).max().unwrap());
        let after = |tried: &Tried| {
            unanswered += u32::from(tried.was_unanswered);
            match tried.outcome {
                _ if tried.was_unanswered && unanswered > 1 => mail.recorded + mail.max_age,
                Outcome::Deferred { wait, .. } if self.paused_logins(tried) => tried.ended + wait + greeting * 2,
                _ if !self.hindered(tried) => Duration::ZERO,
                Outcome::Succeeded => tried.ended.min(tried.began + SHARED * (self.relays.len() as u32 + 1) + greeting),
                // A deferral does not lengthen the backoff, but the plain rule's attempts would have.
                _ => tried.ended + tried.backoff.max((tried.ended - mail.recorded) / 4) + greeting,
            }
        };
        // Postrider moves on to the spare sooner than the plain rule, and cannot know that it is slow to greet.
        attempts
            .iter()
            .map(after)
            .fold(plain + self.relays.get(1).map_or(Duration::ZERO, |spare| spare.greets_after), Duration::max)
    }

    /// The promise that Postrider has broken for this mail.
    fn violation(&self, index: usize, ours: &Run, plain: &Run) -> Option<&'static str> {
        let (mail, attempts, seen) = (&self.mails[index], &ours.attempts[index], &ours.seen[index]);
        let last = attempts.last().unwrap();
        let last_word = || {
            self.has_fault(
                last.began,
                last.ended,
                |fault| matches!(fault.act, Act::Refuse(reply) if reply.starts_with('5')),
            )
        };
        match (seen.arrived, plain.seen[index].arrived) {
            _ if attempts.iter().filter(|tried| tried.was_unanswered).count() > MOST_COPIES => {
                Some("a mail is repeated too often")
            }
            _ if self.lost_share_to_newsletter(index, ours) => Some("a newsletter takes the share of a waiting reset"),
            // Chance also decides which mail meets a 5xx before there is evidence. `refused_for_all` bounds their number.
            (None, Some(_)) if matches!(last.outcome, Outcome::Failed { .. }) && last_word() => None,
            // And whether an attempt hits a short gap between two faults, when the second outlasts the mail.
            (None, Some(_)) if self.hindered(last) && last.ended + SHARED + LATER >= mail.recorded + mail.max_age => {
                None
            }
            (None, Some(_)) => Some("a mail is lost"),
            (Some(at), Some(plain)) if at > self.due(mail, attempts, plain) + LATER => match mail.kind {
                Kind::Reset => Some("a reset is late"),
                _ if mail.fate != Fate::Welcome || !self.is_free(mail.recorded, at) => None,
                Kind::Batch => Some("a burst is slowed although the relay would accept it"),
                Kind::Newsletter => {
                    (at > plain + SHARED + LATER).then_some("a newsletter is slowed although the relay would accept it")
                }
            },
            _ => None,
        }
    }

    /// Whether the only relay, which has no fault and names its limit, accepted bulk mail while this reset waited.
    fn lost_share_to_newsletter(&self, index: usize, ours: &Run) -> bool {
        let [relay] = &self.relays[..] else { return false };
        let mail = self.mails[index];
        let reply = relay.share.map(|share| share.reply).or(relay.rate.map(|(.., reply)| reply));
        let is_named = reply.is_some_and(|reply| KNOWN.contains(&reply));
        if !is_named || !relay.faults.is_empty() || mail.kind != Kind::Reset || mail.fate != Fate::Welcome {
            return false;
        }
        let end = ours.seen[index].arrived.unwrap_or(mail.recorded + mail.max_age);
        let waited = ours.attempts[index][0].ended + LATER..end.saturating_sub(LATER);
        let mut accepted = ours.logs[0].iter().filter(|offer| offer.act == Act::Accept);
        accepted.any(|offer| self.mails[offer.mail].kind == Kind::Newsletter && waited.contains(&offer.at))
    }

    fn is_free(&self, from: Duration, until: Duration) -> bool {
        !self.has_fault(from, until, |_| true)
            && self
                .relays
                .iter()
                .all(|relay| relay.rate.is_none() && relay.share.is_none() && relay.greets_after.is_zero())
    }

    /// Counts the calls whose welcome mail failed for good. Each refusal of all mail may cost two, before it is known as that.
    fn refused_for_all(&self, ours: &Run) -> (usize, usize) {
        let has_failed = |(mail, attempts): &(&Mail, &Vec<Tried>)| {
            !matches!(mail.fate, Fate::Unwanted(..))
                && matches!(attempts.last().unwrap().outcome, Outcome::Failed { .. })
        };
        let faults = self.relays.iter().flat_map(|relay| &relay.faults);
        let for_good = faults.filter(|fault| matches!(fault.act, Act::Refuse(reply) if reply.starts_with('5')));
        let failed = self.mails.iter().zip(&ours.attempts).enumerate().filter(|(_, one)| has_failed(one));
        let calls: BTreeSet<_> = failed
            .map(|(index, (mail, _))| if mail.kind == Kind::Batch { self.call_of(index) } else { index })
            .collect();
        // An accepted mail to the relay's own domain starts the count again.
        let restarts = self.mails.iter().filter(|mail| mail.fate == Fate::Local).count();
        (calls.len(), for_good.map(|fault| 2 + if fault.denies_relaying() { 2 * restarts } else { 0 }).sum())
    }
}

/// Checks the worlds, prints what both rules lost, and fails with an example of each broken promise.
fn check(worlds: impl Iterator<Item = World>) {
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
            let arrived = [&ours, &plain].map(|run| run.seen[index].arrived);
            if let Some(promise) = world.violation(index, &ours, &plain) {
                let attempts: String =
                    ours.attempts[index].iter().take(30).map(|tried| format!("{tried:?}\n")).collect();
                note(promise, &|| format!("{:?}\n{mail:?} arrived {arrived:?}\n{attempts}", world.relays));
            }
            if let (Kind::Reset, [Some(ours), Some(plain)]) = (mail.kind, arrived) {
                resets += 1;
                later += u32::from(ours > plain + LATER);
                sooner += u32::from(plain > ours + LATER);
            }
            if !matches!(mail.fate, Fate::Unwanted(..)) {
                mails += 1;
                missed = [0, 1].map(|rule| missed[rule] + u32::from(arrived[rule].is_none()));
                unlucky += u32::from(matches!(arrived, [None, Some(_)]));
            }
        }
        if let Some((promise, detail)) = world.burden(&ours, &plain) {
            note(promise, &|| format!("{:?}\n{detail}", world.relays));
        }
        let (failed, most) = world.refused_for_all(&ours);
        if failed > most {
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
    let told = |(promise, (seeds, example)): (&&str, &(Vec<u64>, String))| {
        format!("{promise} in {} worlds: {:?}\n{example}\n", seeds.len(), &seeds[..seeds.len().min(40)])
    };
    assert!(broken.is_empty(), "{}", broken.iter().map(told).collect::<String>());
    assert!(missed[0] <= missed[1] && unlucky * 500 <= mails, "that is more than chance");
    // About one reset in twenty is late, because the two rules meet a fault at different moments.
    assert!(later <= resets / 14 + 3, "resets are late more often than chance explains");
}

#[test]
fn no_world_makes_postrider_worse_than_the_plain_rule() {
    check(SeededRng::seeds_from_env("RELAY_SEEDS", 0..support::sized(10, 60)).map(World::of));
}

#[test]
fn a_waiting_reset_gets_the_next_share_of_a_minute_or_a_day() {
    check([scorecard::thirty_a_minute(0, KNOWN[0]), scorecard::rolling_quota(1, KNOWN[1])].into_iter());
}

/// A code meets a relay that hangs up before it answers, and one that is short of disk space for a moment.
#[test]
fn a_short_fault_costs_no_code() {
    let world = |(step, act)| {
        let faults = vec![Fault { during: Duration::ZERO..Duration::from_secs(1), step, act }];
        let code = Mail {
            recorded: Duration::ZERO,
            max_age: Duration::from_secs(600),
            kind: Kind::Reset,
            fate: Fate::Welcome,
            shares_call: false,
        };
        World { seed: step as u64, relays: vec![Relay { faults, ..Relay::default() }], mails: vec![code] }
    };
    check(
        [(Step::Dot, Act::HangUp), (Step::Mail, Act::Refuse("452 4.3.1 Insufficient system storage"))]
            .into_iter()
            .map(world),
    );
}

/// A burst and a reset, after two short throttles have met a trickle of mail. Few seeds draw that.
#[test]
fn a_throttle_that_has_ended_slows_no_burst() {
    let seconds = Duration::from_secs;
    let mail = |at, kind| Mail {
        recorded: seconds(at),
        max_age: seconds(3600),
        kind,
        fate: Fate::Welcome,
        shares_call: false,
    };
    let act = Act::Refuse("454 Throttling failure: Maximum sending rate exceeded");
    let world = |(length, kind)| {
        let throttle = |from| Fault { during: seconds(from)..seconds(from + length), step: Step::Dot, act };
        let (relay, end) =
            (Relay { faults: vec![throttle(6), throttle(12 + length)], ..Relay::default() }, 14 + 2 * length);
        let trickle = (0..end / 2).map(|nth| mail(2 * nth, Kind::Reset));
        let burst = std::iter::repeat_n(mail(end + 6, kind), 300).chain([mail(end + 11, Kind::Reset)]);
        World { seed: length, relays: vec![relay], mails: trickle.chain(burst).collect() }
    };
    check([(4, Kind::Batch), (14, Kind::Batch), (14, Kind::Newsletter)].into_iter().map(world));
}

#[test]
fn a_newsletter_that_has_waited_through_two_throttles_goes_out_at_full_speed() {
    let seconds = Duration::from_secs;
    let mail = |at, kind| Mail {
        recorded: seconds(at),
        max_age: seconds(3600),
        kind,
        fate: Fate::Welcome,
        shares_call: false,
    };
    let act = Act::Refuse("454 Throttling failure: Maximum sending rate exceeded");
    let faults =
        [10, 30].map(|from| Fault { during: seconds(from)..seconds(from + 14), step: Step::Dot, act }).to_vec();
    let mails = (0..5).map(|nth| mail(2 * nth, Kind::Reset)).chain([mail(11, Kind::Newsletter); 300]).collect();
    let ours = queue::run(&World { seed: 0, relays: vec![Relay { faults, ..Relay::default() }], mails }, false);
    let last = ours.seen.iter().map(|seen| seen.arrived.unwrap()).max().unwrap();
    assert!(last < seconds(90), "{last:?}");
}

#[test]
fn a_relay_that_never_answers_gets_few_copies() {
    let faults = vec![Fault { during: Duration::ZERO..Duration::MAX, step: Step::Dot, act: Act::HangUp }];
    let mail = |seconds| Mail {
        recorded: Duration::ZERO,
        max_age: Duration::from_secs(seconds),
        kind: Kind::Reset,
        fate: Fate::Welcome,
        shares_call: false,
    };
    check(
        [World { seed: 0, relays: vec![Relay { faults, ..Relay::default() }], mails: vec![mail(600), mail(86_400)] }]
            .into_iter(),
    );
}

fn code(recorded: u64) -> Mail {
    let (recorded, max_age) = (Duration::from_secs(recorded), Duration::from_secs(600));
    Mail { recorded, max_age, kind: Kind::Reset, fate: Fate::Welcome, shares_call: false }
}

fn refusing(seconds: std::ops::Range<u64>, step: Step, reply: &'static str) -> Fault {
    Fault {
        during: Duration::from_secs(seconds.start)..Duration::from_secs(seconds.end),
        step,
        act: Act::Refuse(reply),
    }
}

/// The mails that never arrive through relays with these faults.
fn lost(faults: Vec<Vec<Fault>>, mails: Vec<Mail>) -> usize {
    let relays = faults.into_iter().map(|faults| Relay { faults, ..Relay::default() }).collect();
    queue::run(&World { seed: 0, relays, mails }, false).seen.iter().filter(|seen| seen.arrived.is_none()).count()
}

#[test]
fn a_spare_that_refuses_every_address_fails_no_mail_that_the_first_relay_put_off() {
    let faults = [refusing(0..5, Step::Dot, "421 Not now"), refusing(0..9999, Step::Rcpt, "550 Invalid recipient")];
    assert_eq!(lost(faults.map(|fault| vec![fault]).to_vec(), vec![code(0)]), 0);
}

#[test]
fn a_code_arrives_if_logins_work_again_shortly_before_it_expires() {
    for end in [530, 560, 585] {
        assert_eq!(
            lost(vec![vec![refusing(0..end, Step::Login, "454 The directory is away")]], vec![code(0)]),
            0,
            "{end}"
        );
    }
}

#[test]
fn a_limit_that_lets_single_messages_through_fails_only_the_first_two() {
    let faults = (0..5).map(|nth| refusing(10 * nth..10 * nth + 8, Step::Dot, "554 That is enough")).collect();
    assert_eq!(lost(vec![faults], (0..25).map(|nth| code(2 * nth)).collect()), 2);
}

/// Each mail's attempts and the spare's transactions, if the first relay refuses these mails and accepts a code after 30 s.
fn beside_a_spare(refused: Vec<Mail>) -> (Vec<usize>, usize) {
    let mails = refused.into_iter().chain([code(30)]).collect();
    let ours = queue::run(&World { seed: 0, relays: vec![Relay::default(); 2], mails }, false);
    (ours.attempts.iter().map(Vec::len).collect(), ours.logs[1].len())
}

#[test]
fn one_refused_call_is_one_witness() {
    let spam = Mail { fate: Fate::Unwanted(Step::Dot, "550 No such attachments"), shares_call: true, ..code(0) };
    assert_eq!(beside_a_spare(vec![spam; 10]), (vec![1; 11], 0));
}

#[test]
fn the_retries_of_three_bad_addresses_do_not_blame_the_relay() {
    let bad = |at| Mail { fate: Fate::Unwanted(Step::Rcpt, "451 Cannot look the domain up"), ..code(at) };
    assert_eq!(beside_a_spare(vec![bad(0), bad(1), bad(31)]).1, 0);
}

#[test]
fn a_quota_that_is_named_for_one_recipient_after_another_sends_a_newsletter_to_the_spare() {
    let news = Mail { kind: Kind::Newsletter, shares_call: true, ..code(0) };
    let faults = vec![refusing(0..9999, Step::Rcpt, "550 5.4.5 Daily sending quota exceeded")];
    let relays = vec![Relay { faults, ..Relay::default() }, Relay::default()];
    let ours = queue::run(&World { seed: 0, relays, mails: vec![news; 100] }, false);
    let soon = ours.seen.iter().filter(|seen| seen.arrived.is_some_and(|at| at < Duration::from_secs(60)));
    assert_eq!(soon.count(), 98);
}

#[test]
fn a_spare_that_puts_a_code_off_does_not_keep_it_from_the_first_relay() {
    let faults = [refusing(0..1, Step::Greeting, "421 Restarting"), refusing(0..9999, Step::Rcpt, "451 Not now")];
    let relays = faults.map(|fault| Relay { faults: vec![fault], ..Relay::default() }).to_vec();
    let ours = queue::run(&World { seed: 0, relays, mails: vec![code(0), code(5)] }, false);
    assert_eq!(ours.attempts[1].len(), 1, "{:?}", ours.attempts[1]);
}

#[test]
fn the_retries_of_one_mailbox_with_a_quota_do_not_blame_the_relay() {
    let full = Mail { fate: Fate::Unwanted(Step::Rcpt, "452 This mailbox has reached its daily quota"), ..code(0) };
    assert_eq!(beside_a_spare(vec![full]).1, 0);
}

#[test]
fn a_newsletter_outlasts_an_hourly_limit_in_unknown_words() {
    let news = Mail { kind: Kind::Newsletter, shares_call: true, ..code(0) };
    assert_eq!(lost(vec![vec![refusing(0..60, Step::Dot, "554 That is enough")]], vec![news; 20]), 2);
}
