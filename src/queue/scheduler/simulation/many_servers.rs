//! Checks that extra slots serve more servers, and give none of them more than the base slots would.

use std::time::Duration;

use super::SECOND;
use super::large_windows::{add_bystander, add_receiver, empty_world, longest_delay, peak};
use super::replicas::simulate;
use super::world::{SimulatedReceiver, World};

/// Adds receivers that share a server, or have one each.
fn add_receivers(world: &mut World, count: usize, latency: Duration, backlog: usize, share_server: bool) {
    let first = world.receivers.len();
    for _ in 0..count {
        let shares_server_with = share_server.then_some(first);
        let receiver = SimulatedReceiver { latency, shares_server_with, ..SimulatedReceiver::default() };
        add_receiver(world, receiver, Duration::ZERO, backlog);
    }
}

#[test]
fn receivers_with_servers_of_their_own_use_the_extra_slots() {
    let mut world = empty_world(1);
    add_receivers(&mut world, 100, SECOND, 60, false);

    let (attempts, _) = peak(&simulate(&world, None).sent);
    assert!((1700..=2048).contains(&attempts), "{attempts}");
}

#[test]
fn a_shared_server_gets_no_more_requests_at_once_than_without_extra_slots() {
    for (receivers, backlog) in [(12, 200), (100, 30), (1100, 2)] {
        let peak_with = |extra_slots| {
            let mut world = World { extra_slots, ..empty_world(1) };
            add_receivers(&mut world, receivers, SECOND, backlog, true);
            peak(&simulate(&world, None).sent).0
        };

        let [without, with] = [0, 1280].map(peak_with);
        assert!((without * 9 / 10..=without).contains(&with), "{receivers} receivers: {with} and {without}");
    }
}

#[test]
fn a_full_server_holds_up_no_receiver_elsewhere() {
    let mut world = empty_world(1);
    add_receivers(&mut world, 760, SECOND * 8, 3, true);
    let quick = SimulatedReceiver { latency: SECOND / 100, ..SimulatedReceiver::default() };
    let newcomer = add_receiver(&mut world, quick, SECOND * 12, 20);

    let delay = longest_delay(&world, &simulate(&world, None).sent, newcomer);
    assert!(delay < SECOND, "{delay:?}");
}

#[test]
fn a_broadcast_to_unknown_addresses_delays_a_busy_receiver_no_longer_than_without_extra_slots() {
    let delay_with = |extra_slots| {
        let mut world = World { extra_slots, ..empty_world(1) };
        let steady = SimulatedReceiver { latency: SECOND * 3 / 5, ..SimulatedReceiver::default() };
        let bystander = add_bystander(&mut world, steady, 10);
        for _ in 0..400 {
            let slow = SimulatedReceiver { latency: SECOND * 8, ..SimulatedReceiver::default() };
            add_receiver(&mut world, slow, SECOND * 2, 3);
        }
        longest_delay(&world, &simulate(&world, None).sent, bystander)
    };

    let [without, with] = [0, 1280].map(delay_with);
    assert!(with <= without + SECOND / 10, "{with:?} and {without:?}");
}
