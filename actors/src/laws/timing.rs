//! The laws of a channel with its own backoff and send timeout, beside a channel with the engine's.
#![allow(missing_docs, clippy::unwrap_used)]

use std::sync::Arc;
use std::time::Duration;

use super::tree::{Act, Receiver, SHORT_TIMEOUT, becomes, ended_with, eventually, late_retries};
use super::{Harness, Wish, channel, channel_named, wishes};
use crate::backoff::Backoff;
use crate::channel_timing::ChannelTiming;
use crate::config::EngineConfig;
use crate::engine::{Engine, EngineChannel};
use crate::ids::DeliveryId;
use crate::outcome::{Outcome, Status};
use crate::ports::{Queue, Transport};
use crate::reason::Reason;

/// Starts the usual channel with `own` timing, and the channel `other` with the engine's.
async fn start<H: Harness>(harness: &H, receiver: &Arc<Receiver>, own: ChannelTiming, config: EngineConfig) -> Engine {
    let transport: Arc<dyn Transport<<H::Queue as Queue>::Effect>> = receiver.clone();
    let channels = [(channel(), own), (channel_named("other"), ChannelTiming::default())]
        .map(|(policy, timing)| (EngineChannel { policy, transport: Arc::clone(&transport) }, timing));
    Engine::start_timed(harness.queue(), channels.into(), config, None).await.unwrap()
}

async fn record_other<H: Harness>(harness: &H) -> DeliveryId {
    harness.record(vec![Wish { channel: channel_named("other").name, ordering_key: None }]).await[0]
}

pub async fn a_channel_waits_by_its_own_backoff<H: Harness>(harness: H) {
    let receiver = Receiver::new(|lease| match lease.attempt {
        1 => Act::Answer(Outcome::retry(Reason::Connection)),
        _ => Act::Answer(Outcome::Succeeded),
    });
    let half_an_hour = Duration::from_secs(1800);
    let backoff = Some(Backoff { first: half_an_hour, cap: half_an_hour });
    // Without jitter, each wait is as long as its bound.
    let config = late_retries();
    let longest_usual_wait = config.backoff.bound(1);
    let engine = start(&harness, &receiver, ChannelTiming { backoff, ..ChannelTiming::default() }, config).await;
    let (own, usual) = (harness.record(wishes(1, None)).await[0], record_other(&harness).await);
    ended_with(&harness, own, Reason::Connection).await;
    ended_with(&harness, usual, Reason::Connection).await;

    harness.let_pass(longest_usual_wait).await;
    becomes(&harness, &[usual], Status::Succeeded).await;
    // The delivery that is due longest is claimed first. So an attempt of this one proves that `own` was not due.
    let later = harness.record(wishes(1, None)).await[0];
    ended_with(&harness, later, Reason::Connection).await;
    assert_eq!(receiver.sent(own), 1, "not by the engine's backoff");

    harness.let_pass(half_an_hour).await;
    becomes(&harness, &[own, later], Status::Succeeded).await;
    engine.shut_down().await;
}

pub async fn a_channel_gives_its_attempts_its_own_send_timeout<H: Harness>(harness: H) {
    let receiver = Receiver::new(|_| Act::Wait);
    let config = EngineConfig { send_timeout: SHORT_TIMEOUT, ..late_retries() };
    let own = ChannelTiming { send_timeout: Some(config.shutdown_deadline), ..ChannelTiming::default() };
    let engine = start(&harness, &receiver, own, config).await;
    let patient = harness.record(wishes(1, None)).await[0];
    eventually("the patient attempt is under way", async || receiver.under_way() == 1).await;
    let hasty = record_other(&harness).await;
    ended_with(&harness, hasty, Reason::Timeout).await;

    receiver.open(1);
    becomes(&harness, &[patient], Status::Succeeded).await;
    assert_eq!(receiver.sent(patient), 1, "it was not cut off by the engine's send timeout");
    engine.shut_down().await;
}
