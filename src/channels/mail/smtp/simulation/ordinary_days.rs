//! Bounds that hold in the scorecard's kinds of worlds, whatever its figures become.

use std::time::Duration;

use super::world::{Act, Fate, KNOWN, Kind, Step, World};
use super::{queue, scorecard};

#[test]
fn at_a_limit_by_the_minute_no_reset_takes_over_ninety_seconds() {
    for replicas in 1..=3 {
        let world = scorecard::thirty_a_minute(10 + replicas as u64, KNOWN[0]);
        let ours = queue::run_on(replicas, &world, false);
        for (mail, seen) in world.mails.iter().zip(&ours.seen) {
            let delay = seen.arrived.unwrap() - mail.recorded;
            assert!(mail.kind != Kind::Reset || delay <= Duration::from_secs(90), "{delay:?} with {replicas} replicas");
        }
    }
}

#[test]
fn a_mail_that_waits_for_the_next_share_probes_at_growing_intervals() {
    let world = World::empty(0).with_outage(8, Step::Mail, Act::Refuse(KNOWN[0])).with_resets(1, 0..1);
    let ours = queue::run(&world, false);
    assert!(ours.seen[0].arrived.is_some());
    assert!(ours.logs[0].len() <= 24, "{:?}", ours.logs[0]);
}

#[test]
fn a_limit_that_only_one_mail_meets_does_not_hold_bulk_mail_for_its_whole_life() {
    let world = World::empty(0).with_calls(1, 0..1, Kind::Batch, Fate::Unwanted(Step::Dot, KNOWN[1]));
    let ours = queue::run(&world.with_calls(1, 60..61, Kind::Newsletter, Fate::Welcome), false);
    assert!(ours.seen[1].arrived.unwrap() < Duration::from_secs(2 * 3600), "{:?}", ours.seen[1]);
}
