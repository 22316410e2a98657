//! Bounds that hold in the scorecard's kinds of worlds, whatever its figures become.

use std::time::Duration;

use super::scorecard::MAILBOX_UNAVAILABLE_REPLY;
use super::world::{KNOWN_LIMIT_REPLIES, MailFate, MailKind, RelayAction, SessionStep, World};
use super::{queue, scorecard};

#[test]
fn at_a_limit_by_the_minute_no_reset_takes_over_ninety_seconds() {
    for replicas in 1..=3 {
        let world = scorecard::thirty_a_minute(10 + replicas as u64, KNOWN_LIMIT_REPLIES[0]);
        let ours = queue::run_on_replicas(replicas, &world, false);
        for (mail, seen) in world.mails.iter().zip(&ours.observed) {
            let delay = seen.arrived.unwrap() - mail.recorded;
            assert!(
                mail.kind != MailKind::Reset || delay <= Duration::from_secs(90),
                "{delay:?} with {replicas} replicas"
            );
        }
    }
}

#[test]
fn a_mail_that_waits_for_the_next_share_probes_at_growing_intervals() {
    let world = World::empty(0)
        .with_outage(8, SessionStep::Mail, RelayAction::Refuse(KNOWN_LIMIT_REPLIES[0]))
        .with_resets(1, 0..1);
    let ours = queue::run(&world, false);
    assert!(ours.observed[0].arrived.is_some());
    assert!(ours.logs[0].len() <= 24, "{:?}", ours.logs[0]);
}

#[test]
fn a_limit_that_only_one_mail_meets_holds_bulk_mail_for_minutes() {
    let ours = queue::run(&scorecard::limit_of_one_mail(0), false);
    assert!(ours.observed[1].arrived.unwrap() < Duration::from_secs(900), "{:?}", ours.observed[1]);
}

#[test]
fn a_burst_of_dead_addresses_stays_off_the_spare_once_two_domains_get_mail() {
    let world = World::empty(0).with_spares(1).with_single_mails(
        20,
        0..10,
        MailKind::Reset,
        MailFate::Unwanted(SessionStep::Rcpt, MAILBOX_UNAVAILABLE_REPLY),
    );
    let ours = queue::run(&world.with_resets(2, 90..91), false);
    assert_eq!(ours.logs[1].len(), 0);
}

#[test]
fn a_burst_of_dead_addresses_is_forgotten_although_all_users_share_one_domain() {
    let dead = MailFate::Unwanted(SessionStep::Rcpt, MAILBOX_UNAVAILABLE_REPLY);
    let world = World::empty(0)
        .with_spares(1)
        .with_single_mails(3, 0..10, MailKind::Reset, dead)
        .with_single_mails(1, 7000..7001, MailKind::Reset, MailFate::Local)
        .with_single_mails(1, 8000..8001, MailKind::Reset, dead);
    let ours = queue::run(&world, false);
    assert!(ours.logs[1].iter().all(|offer| offer.mail != 4), "{:?}", ours.logs[1]);
}

#[test]
fn local_mail_neither_fails_waiting_resets_nor_keeps_them_from_the_spare() {
    let ours = queue::run(&scorecard::only_local_mail(0).with_spares(1), false);
    assert_eq!(ours.observed.iter().filter(|seen| seen.arrived.is_none()).count(), 2);
}

#[test]
fn refused_resets_reach_the_spare_although_no_mail_follows() {
    for resets in [3, 10] {
        let ours = queue::run(&scorecard::last_resets_refused(0, resets), false);
        assert_eq!(ours.observed.iter().filter(|seen| seen.arrived.is_none()).count(), 2, "of {resets}");
    }
}

#[test]
fn a_refusal_of_all_mail_in_the_words_for_a_dead_address_fails_only_the_first_two() {
    let ours = queue::run(&scorecard::all_refused(0, MAILBOX_UNAVAILABLE_REPLY).with_spares(1), false);
    assert_eq!(ours.observed.iter().filter(|seen| seen.arrived.is_none()).count(), 2);
}

#[test]
fn the_words_for_a_dead_address_count_only_in_a_5xx_to_rcpt_that_names_nothing_else() {
    for (step, reply, reaches_spare) in [
        (SessionStep::Rcpt, MAILBOX_UNAVAILABLE_REPLY, false),
        (SessionStep::Rcpt, "550 No such user here", false),
        (SessionStep::EndOfData, MAILBOX_UNAVAILABLE_REPLY, true),
        (SessionStep::Rcpt, "450 Mailbox unavailable", true),
        (SessionStep::Rcpt, "550 5.1.8 Mailbox unavailable", true),
        (SessionStep::Rcpt, "550 Mailbox unavailable: we do not relay", true),
        (SessionStep::Rcpt, "550-Mailbox unavailable\r\n550 This sender is not allowed", true),
        (SessionStep::Rcpt, "550-You are over your limit\r\n550 Mailbox unavailable", true),
    ] {
        let world =
            World::empty(0).with_spares(1).with_outage(1, step, RelayAction::Refuse(reply)).with_resets(5, 0..5);
        assert_eq!(!queue::run(&world, false).logs[1].is_empty(), reaches_spare, "{reply} at {step:?}");
    }
}

#[test]
fn a_local_mail_does_not_end_the_doubt_about_a_lasting_refusal_to_relay() {
    let world = World::empty(0)
        .with_outage(5, SessionStep::Rcpt, RelayAction::Refuse("550 Invalid recipient"))
        .with_resets(12, 0..240);
    let ours = queue::run(&world.with_single_mails(1, 180..181, MailKind::Reset, MailFate::Local), false);
    assert_eq!(ours.observed.iter().filter(|seen| seen.arrived.is_none()).count(), 2);
}

#[test]
fn greylisting_stops_no_newsletter() {
    let mut world = scorecard::greylisting(0, scorecard::GREYLISTED_REPLY);
    world.mails.truncate(40);
    let ours = queue::run(&world, false);
    for (index, mail) in world.mails.iter().enumerate() {
        let first_offer = ours.logs[0].iter().find(|offer| offer.mail == index).unwrap();
        assert!(first_offer.at - mail.recorded < Duration::from_secs(5), "{first_offer:?}");
        assert!(ours.observed[index].arrived.is_some());
    }
}

/// `RELAY_BACKLOG=1000` chooses another number of mails.
#[test]
fn after_any_kind_of_outage_the_backlog_follows_the_first_success() {
    let backlog = std::env::var("RELAY_BACKLOG").map_or(40, |count| count.parse().unwrap());
    let further = [
        ("a spent quota", SessionStep::EndOfData, RelayAction::Refuse(KNOWN_LIMIT_REPLIES[1])),
        ("no answer", SessionStep::EndOfData, RelayAction::HangUp),
    ];
    let mut late = Vec::new();
    for (symptom, step, action) in scorecard::OUTAGES.into_iter().chain(further) {
        for replicas in [1, 3] {
            let world = World::empty(0).with_outage(10, step, action).with_single_mails(
                backlog,
                0..600,
                MailKind::Batch,
                MailFate::Welcome,
            );
            let ours = queue::run_on_replicas(replicas, &world, false);
            let arrivals: Vec<_> = ours.observed.iter().filter_map(|seen| seen.arrived).collect();
            let first = *arrivals.iter().min().unwrap();
            let time = *arrivals.iter().max().unwrap() - first;
            println!("{symptom}, {replicas} replicas: {} mails in {time:.1?}, from {first:.0?} on", arrivals.len());
            // Each replica waits for its own next login or probe.
            let bound = match symptom {
                "refused login" if replicas > 1 => 120 + 30,
                "a spent quota" if replicas > 1 => 600 / 3 + 30,
                _ => 30,
            };
            // At a 5xx, each replica fails the first two mails.
            if time > Duration::from_secs(bound) || arrivals.len() + 2 * replicas < backlog {
                late.push((symptom, replicas));
            }
        }
    }
    assert!(late.is_empty(), "{late:?}");
}
