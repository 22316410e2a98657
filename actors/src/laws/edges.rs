//! The laws of the tree in extreme cases: attempts that fail in every way that code can, and floods of hints.
#![allow(missing_docs, clippy::unwrap_used, clippy::panic)]

use std::sync::{Mutex, PoisonError};
use std::time::Duration;

use super::tree::{
    ReceiverAction, SHORT_SEND_TIMEOUT, ScriptedReceiver, config, eventually, start_engine, total_restarts,
    wait_for_last_error, wait_for_status,
};
use super::{Harness, channel, wishes};
use crate::config::EngineConfig;
use crate::engine::Engine;
use crate::outcome::{Outcome, Status};
use crate::reason::Reason;

/// A fault in the transport's code during an attempt.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum TransportBug {
    PanicsWithANumber,
    PanicsHoldingALock,
    PanicsInDrop,
    PanicsInDropAtItsTimeout,
    NeverEnds,
}

static POISONED_LOCK: Mutex<()> = Mutex::new(());

struct PanicsInDrop;

impl Drop for PanicsInDrop {
    fn drop(&mut self) {
        panic!("in drop");
    }
}

impl TransportBug {
    const ALL: [Self; 5] = [
        Self::PanicsWithANumber,
        Self::PanicsHoldingALock,
        Self::PanicsInDrop,
        Self::PanicsInDropAtItsTimeout,
        Self::NeverEnds,
    ];

    fn expected_reason(self) -> Reason {
        if self == Self::NeverEnds { Reason::Timeout } else { Reason::Panicked }
    }

    pub(super) async fn trigger(self) -> Outcome {
        match self {
            Self::PanicsWithANumber => std::panic::panic_any(7_u64),
            Self::PanicsHoldingALock => {
                let _held = POISONED_LOCK.lock().unwrap_or_else(PoisonError::into_inner);
                panic!("holding a lock")
            }
            Self::PanicsInDrop => {
                let _dropped = PanicsInDrop;
                Outcome::Succeeded
            }
            Self::PanicsInDropAtItsTimeout => {
                let _dropped = PanicsInDrop;
                std::future::pending().await
            }
            Self::NeverEnds => std::future::pending().await,
        }
    }
}

fn in_flight(engine: &Engine) -> usize {
    engine.health().actors.iter().map(|actor| actor.in_flight).sum()
}

/// C50: two slots get three deliveries of each poison, then a hundred good ones.
pub async fn c50_poison_of_every_kind_costs_its_own_attempts_alone<H: Harness>(harness: H) {
    let poison = harness.record(wishes(3 * TransportBug::ALL.len(), None)).await;
    let kind_of = {
        let poison = poison.clone();
        move |id| {
            poison
                .iter()
                .position(|poison_id| *poison_id == id)
                .map(|index| TransportBug::ALL[index % TransportBug::ALL.len()])
        }
    };
    let receiver = ScriptedReceiver::new({
        let kind_of = kind_of.clone();
        move |lease| match kind_of(lease.delivery.id) {
            Some(kind) => ReceiverAction::Poison(kind),
            None => ReceiverAction::Respond(Outcome::Succeeded),
        }
    });
    let engine = start_engine(&harness, &receiver, EngineConfig { send_timeout: SHORT_SEND_TIMEOUT, ..config() }).await;
    let good = harness.record(wishes(100, None)).await;
    wait_for_status(&harness, &good, Status::Succeeded).await;
    assert!(good.iter().all(|id| receiver.attempt_count(*id) == 1));
    for id in &poison {
        wait_for_last_error(&harness, *id, kind_of(*id).unwrap().expected_reason()).await;
        assert_eq!(harness.look(*id).await.unwrap().status, Status::Pending, "worth another attempt");
    }
    eventually("every slot is free", async || in_flight(&engine) == 0).await;
    assert_eq!(total_restarts(&engine), 0, "no actor pays for it");
    engine.shut_down().await;
}

/// Pending hints are merged into one message, and still every delivery is claimed.
pub async fn a_flood_of_hints_waits_as_one_and_deliveries_go_on<H: Harness>(harness: H) {
    let receiver = ScriptedReceiver::new(|_| ReceiverAction::Respond(Outcome::Succeeded));
    let rarely = EngineConfig { poll_interval: Duration::from_secs(3600), ..config() };
    let engine = start_engine(&harness, &receiver, rarely).await;
    let mut ids = Vec::new();
    let mut deepest = 0;
    for _ in 0..20 {
        ids.extend(harness.record(wishes(1, None)).await);
        for _ in 0..5_000 {
            engine.hint(&channel().name);
        }
        let depths = engine.health().actors.into_iter().map(|actor| actor.mailbox_depth);
        deepest = depths.max().unwrap_or(0).max(deepest);
        tokio::task::yield_now().await;
    }
    assert!(deepest <= 20, "{deepest} messages wait");
    wait_for_status(&harness, &ids, Status::Succeeded).await;
    assert!(ids.iter().all(|id| receiver.attempt_count(*id) == 1));
    engine.shut_down().await;
}
