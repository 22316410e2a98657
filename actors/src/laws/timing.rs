//! The laws of a channel with its own backoff and send timeout, beside a channel with the engine's.
#![allow(missing_docs, clippy::unwrap_used)]

use std::sync::Arc;
use std::time::Duration;

use super::tree::{
    ReceiverAction, SHORT_SEND_TIMEOUT, ScriptedReceiver, eventually, long_backoff_config, wait_for_last_error,
    wait_for_status,
};
use super::{Harness, Wish, channel, channel_named, wishes};
use crate::backoff::Backoff;
use crate::channel_timing::ChannelTiming;
use crate::config::EngineConfig;
use crate::engine::{Engine, EngineChannel};
use crate::ids::DeliveryId;
use crate::outcome::{Outcome, Status};
use crate::policy::ChannelPolicy;
use crate::ports::{Queue, Transport};
use crate::reason::Reason;

/// Starts the usual channel with `own` timing, and the channel `other` with the engine's.
async fn start_with_timing<H: Harness>(
    harness: &H,
    receiver: &Arc<ScriptedReceiver>,
    own: ChannelTiming,
    config: EngineConfig,
) -> Engine {
    let transport: Arc<dyn Transport<<H::Queue as Queue>::Effect>> = receiver.clone();
    let channels = [ChannelPolicy { timing: own, ..channel() }, channel_named("other")]
        .map(|policy| EngineChannel { policy, transport: Arc::clone(&transport) });
    Engine::start(harness.queue(), channels.into(), config, None).await.unwrap()
}

async fn record_in_other_channel<H: Harness>(harness: &H) -> DeliveryId {
    harness.record(vec![Wish { channel: channel_named("other").name, ordering_key: None }]).await[0]
}

pub async fn a_channel_waits_by_its_own_backoff<H: Harness>(harness: H) {
    let receiver = ScriptedReceiver::new(|lease| match lease.attempt {
        1 => ReceiverAction::Respond(Outcome::retry(Reason::Connection)),
        _ => ReceiverAction::Respond(Outcome::Succeeded),
    });
    let half_an_hour = Duration::from_secs(1800);
    let backoff = Some(Backoff { first: half_an_hour, cap: half_an_hour });
    // Without jitter, each wait is as long as its bound.
    let config = long_backoff_config();
    let longest_usual_wait = config.backoff.bound(1);
    let engine =
        start_with_timing(&harness, &receiver, ChannelTiming { backoff, ..ChannelTiming::default() }, config).await;
    let (own, usual) = (harness.record(wishes(1, None)).await[0], record_in_other_channel(&harness).await);
    wait_for_last_error(&harness, own, Reason::Connection).await;
    wait_for_last_error(&harness, usual, Reason::Connection).await;

    harness.let_pass(longest_usual_wait).await;
    wait_for_status(&harness, &[usual], Status::Succeeded).await;
    // The delivery that is due longest is claimed first. So an attempt of this one proves that `own` was not due.
    let later = harness.record(wishes(1, None)).await[0];
    wait_for_last_error(&harness, later, Reason::Connection).await;
    assert_eq!(receiver.attempt_count(own), 1, "not by the engine's backoff");

    harness.let_pass(half_an_hour).await;
    wait_for_status(&harness, &[own, later], Status::Succeeded).await;
    engine.shut_down().await;
}

pub async fn a_channel_gives_its_attempts_its_own_send_timeout<H: Harness>(harness: H) {
    let receiver = ScriptedReceiver::new(|_| ReceiverAction::Wait);
    let config = EngineConfig { send_timeout: SHORT_SEND_TIMEOUT, ..long_backoff_config() };
    let own = ChannelTiming { send_timeout: Some(config.shutdown_deadline), ..ChannelTiming::default() };
    let engine = start_with_timing(&harness, &receiver, own, config).await;
    let patient = harness.record(wishes(1, None)).await[0];
    eventually("the patient attempt is under way", async || receiver.in_flight() == 1).await;
    let hasty = record_in_other_channel(&harness).await;
    wait_for_last_error(&harness, hasty, Reason::Timeout).await;

    receiver.unblock(1);
    wait_for_status(&harness, &[patient], Status::Succeeded).await;
    assert_eq!(receiver.attempt_count(patient), 1, "it was not cut off by the engine's send timeout");
    engine.shut_down().await;
}
