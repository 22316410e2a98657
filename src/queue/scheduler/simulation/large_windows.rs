//! Checks the extensions of windows, and their cost to other receivers.

use std::time::Duration;

use postrider_actors::Outcome;

use super::replicas::{SentAttempt, simulate};
use super::world::{
    ConcurrencyLimit, ExcessHandling, FailureMode, ReceiverWorkers, ReplicaCrash, SimulatedReceiver, World,
};
use super::{SECOND, arrival_time};

const NEVER_DECLINED: (u32, FailureMode) = (0, FailureMode::Silent);
const QUICK: Duration = Duration::from_millis(100);

fn roomy() -> SimulatedReceiver {
    SimulatedReceiver { latency: QUICK, ..SimulatedReceiver::default() }
}

fn with_workers(count: usize, latency: Duration, collapses_after: usize) -> SimulatedReceiver {
    let workers = ReceiverWorkers { count, collapses_after, ..ReceiverWorkers::default() };
    SimulatedReceiver { latency, workers: Some(workers), ..SimulatedReceiver::default() }
}

fn with_limit(requests: usize, excess: ExcessHandling) -> SimulatedReceiver {
    let concurrency_limit = Some(ConcurrencyLimit { requests, excess });
    SimulatedReceiver { latency: SECOND * 3 / 4, concurrency_limit, ..SimulatedReceiver::default() }
}

pub(super) fn empty_world(replicas: usize) -> World {
    let max_age = SECOND * 3600;
    World {
        seed: 1,
        replicas,
        slots: 768,
        extra_slots: 1280,
        max_age,
        receivers: Vec::new(),
        messages: Vec::new(),
        deaths: Vec::new(),
    }
}

/// Adds a receiver with a backlog, and returns its number.
pub(super) fn add_receiver(world: &mut World, receiver: SimulatedReceiver, at: Duration, backlog: usize) -> usize {
    let owner = world.receivers.len();
    world.receivers.push(receiver);
    world.record_backlog(owner, at, backlog, NEVER_DECLINED);
    owner
}

/// Adds a receiver that gets a message every 0.25 s, and returns its number.
pub(super) fn add_bystander(world: &mut World, receiver: SimulatedReceiver, seconds: u32) -> usize {
    let owner = add_receiver(world, receiver, Duration::ZERO, 0);
    for nth in 0..seconds * 4 {
        world.record_message(owner, SECOND * nth / 4, Duration::ZERO, NEVER_DECLINED, false);
    }
    owner
}

/// The most of these attempts that were in flight together, and the first time of that.
pub(super) fn peak(sent: &[Vec<SentAttempt>]) -> (i32, Duration) {
    let mut changes: Vec<_> = sent.iter().flatten().flat_map(|sent| [(sent.began, 1), (sent.ended, -1)]).collect();
    changes.sort();

    let mut in_flight = 0;
    let mut peak = (0, Duration::ZERO);
    for (at, change) in changes {
        in_flight += change;
        if in_flight > peak.0 {
            peak = (in_flight, at);
        }
    }
    peak
}

/// The longest time from recording to arrival among an owner's messages.
pub(super) fn longest_delay(world: &World, sent: &[Vec<SentAttempt>], owner: usize) -> Duration {
    let delay = |id: usize| arrival_time(&sent[id]).unwrap() - world.messages[id].recorded;
    world.receivers[owner].messages.clone().map(delay).max().unwrap()
}

#[test]
fn a_roomy_receiver_gets_384_attempts_within_three_seconds_and_64_again_after_a_rest() {
    let mut world = empty_world(1);
    let owner = add_receiver(&mut world, roomy(), Duration::ZERO, 5000);
    world.record_backlog(owner, SECOND * 10, 128, NEVER_DECLINED);

    let sent = simulate(&world, None).sent;
    let (attempts, at) = peak(&sent[..5000]);
    assert_eq!(attempts, 384);
    assert!(at < SECOND * 3, "{at:?}");
    let first_burst = sent[5000..].iter().filter(|attempts| attempts[0].began < SECOND * 10 + QUICK);
    assert_eq!(first_burst.count(), 64);
}

#[test]
fn a_receiver_with_few_workers_gets_64_attempts_from_each_replica() {
    for (workers, millis, replicas) in [(1, 10, 1), (4, 20, 3), (8, 100, 1), (16, 100, 1), (16, 50, 3)] {
        let mut world = empty_world(replicas);
        let receiver = with_workers(workers, Duration::from_millis(millis), 0);
        add_receiver(&mut world, receiver, Duration::ZERO, 500 * replicas);

        let (attempts, _) = peak(&simulate(&world, None).sent);
        assert_eq!(attempts, 64 * replicas as i32, "{workers} workers");
    }
}

#[test]
fn a_receiver_with_a_hundred_workers_gets_enough_attempts_for_them_and_only_a_short_queue() {
    let mut world = empty_world(1);
    add_receiver(&mut world, with_workers(100, QUICK, 0), Duration::ZERO, 3000);

    let (attempts, _) = peak(&simulate(&world, None).sent);
    assert!((100..250).contains(&attempts), "{attempts}");
}

#[test]
fn a_server_whose_further_connections_wait_stops_the_growth_of_a_window_within_two_rounds() {
    let mut world = empty_world(1);
    add_receiver(&mut world, with_limit(75, ExcessHandling::NeverAccepted), Duration::ZERO, 1200);

    let (attempts, _) = peak(&simulate(&world, None).sent);
    assert!((76..=100).contains(&attempts), "{attempts}");
}

#[test]
fn a_ban_for_extra_load_loses_no_message_on_any_replica_or_after_a_restart() {
    for (replicas, limit, restarts) in [(1, 70, false), (1, 70, true), (2, 70, false), (2, 140, true)] {
        let mut world = empty_world(replicas);
        add_receiver(&mut world, with_limit(limit, ExcessHandling::Ban(SECOND * 90)), Duration::ZERO, 500 * replicas);
        world.deaths.extend(restarts.then_some(ReplicaCrash { at: SECOND * 30, replica: 0, is_process: true }));

        let sent = simulate(&world, None).sent;
        assert!(sent.iter().any(|attempts| attempts.len() > 1), "the load must earn a ban");
        let lost = sent.iter().filter(|attempts| arrival_time(attempts).is_none()).count();
        assert_eq!(lost, 0, "{replicas} replicas, {limit} requests, restart: {restarts}");
    }
}

#[test]
fn messages_end_at_their_maximum_age_if_a_ban_never_ends() {
    let mut world = World { max_age: SECOND * 120, ..empty_world(1) };
    add_receiver(&mut world, with_limit(70, ExcessHandling::Ban(SECOND * 3600)), Duration::ZERO, 500);

    let run = simulate(&world, None);
    assert!(run.sent.iter().any(|attempts| arrival_time(attempts).is_none()));
    assert!(run.has_ended && run.ended <= world.max_age + SECOND, "{:?}", run.ended);
}

#[test]
fn refusals_of_single_messages_among_successes_do_not_keep_a_doubt_alive() {
    for replicas in [1, 2] {
        let mut world = empty_world(replicas);
        add_receiver(&mut world, roomy(), Duration::ZERO, 6000);
        // The windows have their extensions when the first of these is sent.
        for message in world.messages.iter_mut().skip(2000).step_by(10) {
            message.declined = (u32::MAX, FailureMode::Refusal(400));
        }

        let retried = simulate(&world, None).sent.iter().filter(|attempts| attempts.len() > 1).count();
        assert!((1..=100).contains(&retried), "{retried} of 400 refused messages, {replicas} replicas");
    }
}

#[test]
fn a_refusal_under_little_load_is_final() {
    let mut world = empty_world(2);
    add_receiver(&mut world, with_limit(20, ExcessHandling::Ban(SECOND * 90)), Duration::ZERO, 200);

    let sent = simulate(&world, None).sent;
    assert!(sent.iter().all(|attempts| attempts.len() == 1));
    assert!(sent.iter().any(|attempts| matches!(attempts[0].outcome, Some(Outcome::Failed { .. }))));
}

#[test]
fn receivers_that_share_few_workers_get_64_attempts_each_even_if_they_begin_one_after_the_other() {
    let mut world = empty_world(1);
    let receiver = SimulatedReceiver { shares_server_with: Some(0), ..with_workers(8, QUICK / 5, 0) };
    for nth in 0..3 {
        add_receiver(&mut world, receiver.clone(), SECOND * nth, 1200 - 300 * nth as usize);
    }

    let sent = simulate(&world, None).sent;
    for receiver in &world.receivers {
        assert_eq!(peak(&sent[receiver.messages.clone()]).0, 64);
    }
}

#[test]
fn a_backlog_delays_no_other_receiver_on_its_server() {
    let mut world = empty_world(1);
    let receiver = SimulatedReceiver { shares_server_with: Some(0), ..with_workers(100, QUICK, 0) };
    add_receiver(&mut world, receiver.clone(), Duration::ZERO, 4000);
    let bystander = add_bystander(&mut world, receiver, 5);

    let sent = simulate(&world, None).sent;
    let delay = longest_delay(&world, &sent, bystander);
    assert!(delay < QUICK + QUICK / 5, "{delay:?}");
}

#[test]
fn receivers_that_grow_and_collapse_together_delay_no_other() {
    // The time that a backlog and single messages take beside so many receivers that collapse.
    let delays_beside = |collapsing: usize| {
        let mut world = empty_world(1);
        for _ in 0..collapsing {
            let quick_requests = 4500 / collapsing;
            add_receiver(&mut world, with_workers(4, QUICK * 5, quick_requests), Duration::ZERO, quick_requests + 400);
        }
        // It is too slow for an extension, so it shows whether it still gets a whole window.
        let slow = SimulatedReceiver { latency: SECOND, ..roomy() };
        let others = [add_receiver(&mut world, slow, SECOND * 3, 60 + 3 * 64), add_bystander(&mut world, roomy(), 12)];

        let sent = simulate(&world, None).sent;
        if collapsing > 0 {
            let (attempts, _) = peak(&sent[..world.receivers[collapsing - 1].messages.end]);
            assert!((380..=384).contains(&attempts), "{attempts} attempts at {collapsing} receivers");
        }
        others.map(|owner| longest_delay(&world, &sent, owner))
    };

    let alone = delays_beside(0);
    for collapsing in [1, 3] {
        for (delay, alone) in delays_beside(collapsing).into_iter().zip(alone) {
            assert!(delay < alone + QUICK / 5, "{delay:?} beside {collapsing} receivers, {alone:?} alone");
        }
    }
}

#[test]
#[ignore = "slow: make test-long"]
fn a_receiver_that_collapses_times_out_for_about_a_minute_however_many_replicas_send() {
    for replicas in [1, 3] {
        let mut world = empty_world(replicas);
        add_receiver(&mut world, with_workers(4, QUICK * 5, 12_000), Duration::ZERO, 14_000);

        let sent = simulate(&world, None).sent;
        let timeouts = sent.iter().flat_map(|attempts| &attempts[..attempts.len() - 1]);
        let first_timeout = timeouts.map(|sent| sent.ended).min().unwrap();
        let arrivals = sent.iter().map(|attempts| arrival_time(attempts).expect("no message is lost"));
        let took = arrivals.filter(|at| *at > first_timeout + SECOND).min().unwrap() - first_timeout;
        assert!(took <= SECOND * 70, "{replicas} replicas: {took:?}");
    }
}
