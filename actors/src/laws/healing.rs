//! The laws of the tree when actors die with leases. No lease runs out during a law, unless the law moves the clock.
#![allow(missing_docs, clippy::unwrap_used)]

use std::num::NonZeroUsize;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use tokio::time::Instant;

use super::tree::{
    RETRY_WAIT, ReceiverAction, SHORT_SEND_TIMEOUT, ScriptedReceiver, claimer_id, config, eventually,
    long_backoff_config, sender_id, start_engine, wait_for_last_error, wait_for_status,
};
use super::{Harness, channel, wishes};
use crate::backoff::Backoff;
use crate::child::ChildId;
use crate::config::EngineConfig;
use crate::engine::Engine;
use crate::health::ActorState;
use crate::outcome::{Outcome, Status};
use crate::reason::Reason;

const SUCCEED: ReceiverAction = ReceiverAction::Respond(Outcome::Succeeded);

async fn kill_and_wait_for_restart(engine: &Engine, actors: &[ChildId]) {
    let before = engine.health();
    actors.iter().for_each(|actor| engine.kill(actor));
    for actor in actors {
        eventually("the actor runs again", async || {
            let now = engine.health().actor(actor).unwrap().clone();
            now.restarts > before.actor(actor).unwrap().restarts && now.state != ActorState::Restarting
        })
        .await;
    }
}

/// Kills the sender of the only attempt.
async fn kill_the_busy_sender(engine: &Engine) {
    let busy = || Vec::from_iter(engine.health().actors.into_iter().filter(|actor| actor.in_flight > 0));
    eventually("one sender is busy", async || busy().len() == 1).await;
    kill_and_wait_for_restart(engine, &[busy().remove(0).child]).await;
}

/// Never answers its first request, and accepts all others.
fn receiver_that_stalls_once() -> Arc<ScriptedReceiver> {
    let has_stalled = AtomicBool::new(false);
    ScriptedReceiver::new(
        move |_| if has_stalled.swap(true, Ordering::SeqCst) { SUCCEED } else { ReceiverAction::Stall },
    )
}

pub async fn known_outcomes_are_recorded_and_other_attempts_repeated_when_all_actors_die<H: Harness>(harness: H) {
    let ids = harness.record(wishes(4, None)).await;
    let answered = [ids[0], ids[1]];
    let receiver = ScriptedReceiver::new(move |lease| match lease.attempt {
        1 if answered.contains(&lease.delivery.id) => ReceiverAction::Wait,
        1 => ReceiverAction::Stall,
        _ => SUCCEED,
    });
    let slots_per_sender = NonZeroUsize::new(2).unwrap();
    let engine = start_engine(&harness, &receiver, EngineConfig { slots_per_sender, ..long_backoff_config() }).await;
    eventually("all are under way", async || receiver.in_flight() == 4).await;
    harness.set_reachable(false).await;
    receiver.unblock(2);
    eventually("two are answered", async || receiver.in_flight() == 2).await;
    kill_and_wait_for_restart(&engine, &[claimer_id(), sender_id(0), sender_id(1)]).await;
    harness.set_reachable(true).await;
    wait_for_status(&harness, &ids, Status::Succeeded).await;
    assert_eq!(Vec::from_iter(ids.iter().map(|id| receiver.attempt_count(*id))), [1, 1, 2, 2]);
    assert_eq!(engine.shut_down().await.aborted_attempts, 0);
}

pub async fn a_key_waits_for_the_deadline_of_an_aborted_attempt<H: Harness>(harness: H) {
    let (ids, receiver) = (harness.record(wishes(2, Some("key"))).await, receiver_that_stalls_once());
    let (began, send_timeout) = (Instant::now(), SHORT_SEND_TIMEOUT * 3);
    // On a slow machine the timeout comes before the kill, and the retry must not take long.
    let backoff = Backoff { first: SHORT_SEND_TIMEOUT, cap: SHORT_SEND_TIMEOUT };
    let engine = start_engine(&harness, &receiver, EngineConfig { send_timeout, backoff, ..config() }).await;
    eventually("the head is sent", async || receiver.attempt_count(ids[0]) > 0).await;
    kill_and_wait_for_restart(&engine, &[sender_id(0), sender_id(1)]).await;
    eventually("the head is sent again", async || receiver.attempt_count(ids[0]) > 1).await;
    assert!(began.elapsed() >= send_timeout, "the receiver could still work on the first request");
    wait_for_status(&harness, &ids, Status::Succeeded).await;
    engine.shut_down().await;
}

pub async fn a_cancel_does_not_let_a_key_pass_an_aborted_attempt<H: Harness>(harness: H) {
    let (ids, receiver) = (harness.record(wishes(2, Some("key"))).await, receiver_that_stalls_once());
    let engine = start_engine(&harness, &receiver, config()).await;
    eventually("the head is under way", async || receiver.in_flight() == 1).await;
    kill_the_busy_sender(&engine).await;
    wait_for_status(&harness, &harness.record(wishes(1, Some("other"))).await, Status::Succeeded).await;
    assert!(harness.cancel(ids[0]).await);
    // The longest due is claimed first, so this one proves that the key's next delivery is not due.
    wait_for_status(&harness, &harness.record(wishes(1, None)).await, Status::Succeeded).await;
    assert_eq!((receiver.attempt_count(ids[0]), receiver.attempt_count(ids[1])), (1, 0));
    harness.let_pass(config().lease).await;
    wait_for_status(&harness, &ids[1..], Status::Succeeded).await;
    // A shutdown would wait for the attempt's deadline.
    engine.kill(&ChildId::Supervisor);
}

pub async fn a_delivery_that_keeps_killing_its_sender_backs_off_and_fails_alone<H: Harness>(harness: H) {
    let poison = harness.record(wishes(1, None)).await[0];
    let receiver = ScriptedReceiver::new(move |lease| {
        // A backoff alone would be cut to fit, until the delivery's last seconds.
        if lease.attempt == 4 {
            lease.running().retry_no_sooner_than(channel().max_age);
        }
        if lease.delivery.id == poison { ReceiverAction::Stall } else { SUCCEED }
    });
    let engine = start_engine(&harness, &receiver, long_backoff_config()).await;
    let dies_in = async |attempt| {
        eventually("it is sent", async || receiver.attempt_count(poison) == attempt).await;
        kill_the_busy_sender(&engine).await;
    };
    for attempt in 1..=3 {
        dies_in(attempt).await;
    }
    eventually("the attempt is aborted", async || receiver.in_flight() == 0).await;
    wait_for_status(&harness, &harness.record(wishes(5, None)).await, Status::Succeeded).await;
    assert_eq!(receiver.attempt_count(poison), 3, "it backs off");
    // No time is left for another wait after this.
    harness.let_pass(channel().max_age - RETRY_WAIT).await;
    dies_in(4).await;
    wait_for_status(&harness, &[poison], Status::Failed).await;
    wait_for_last_error(&harness, poison, Reason::SENDER_DIED).await;
    engine.shut_down().await;
}
