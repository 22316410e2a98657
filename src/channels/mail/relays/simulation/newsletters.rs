//! A newsletter borrows connections from a relay that has room, and only from such a relay.

use std::time::Duration;

use postrider_actors::Outcome;

use super::queue::{self, RunResult};
use super::scorecard::rate_above_four_connections;
use super::world::{MailFate, MailKind, RelayAction, SessionStep, World};

/// A relay that takes so many milliseconds for each mail. The simulated round trip is 50 of them.
fn relay_that_takes(milliseconds: u64) -> World {
    let delay = RelayAction::AcceptAfter(Duration::from_millis(milliseconds - 50));
    World::empty(0).with_outage(60, SessionStep::EndOfData, delay)
}

fn last_arrival(run: &RunResult) -> Duration {
    run.observed.iter().map(|seen| seen.arrived.unwrap()).max().unwrap()
}

fn was_any_deferred(run: &RunResult) -> bool {
    run.attempts.iter().flatten().any(|attempt| attempt.outcome != Outcome::Succeeded)
}

#[test]
fn a_newsletter_gets_over_120_a_second_at_a_relay_that_takes_100_ms_and_delays_no_reset() {
    let world = relay_that_takes(100).with_newsletter(1800).with_resets(12, 0..12);
    let ours = queue::run(&world, false);
    assert!(last_arrival(&ours) < Duration::from_secs(14), "{:?}", last_arrival(&ours));
    assert!(!was_any_deferred(&ours));

    // A reset needs no more than its claim, a new connection and its own 100 ms.
    for (mail, seen) in world.mails.iter().zip(&ours.observed).filter(|(mail, _)| mail.kind == MailKind::Reset) {
        assert!(seen.arrived.unwrap() - mail.recorded <= Duration::from_millis(220), "{mail:?} {seen:?}");
    }
}

#[test]
fn a_burst_beside_a_newsletter_stays_within_36_connections() {
    let world = relay_that_takes(800).with_newsletter(400);
    assert_eq!(queue::run(&world, false).max_connections, 18);

    let mut world = world.with_single_mails(100, 0..1, MailKind::Batch, MailFate::Welcome);
    for mail in &mut world.mails[400..] {
        mail.recorded = Duration::from_secs(30);
    }
    assert_eq!(queue::run(&world, false).max_connections, 36);
}

#[test]
fn a_relay_that_refuses_for_good_under_the_loans_loses_no_newsletter_and_no_reset() {
    for replicas in [1, 2] {
        let ours = queue::run_on_replicas(replicas, &rate_above_four_connections(0, replicas), false);
        assert!(was_any_deferred(&ours), "the loans must reach the limit");
        assert_eq!(ours.observed.iter().filter(|seen| seen.arrived.is_none()).count(), 0, "{replicas} replicas");
    }
}

#[test]
fn a_slow_relay_gets_four_bulk_mails_at_once_and_none_is_deferred() {
    let ours = queue::run(&relay_that_takes(2000).with_newsletter(200), false);
    assert_eq!(ours.max_connections, 4);
    assert!(!was_any_deferred(&ours));
}
