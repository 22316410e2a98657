//! An operator who cancels and retries while everything breaks.

use std::sync::Arc;
use std::time::Duration;

use postrider::queue::{OperateError, Operator, cancel, retry, retry_all};
use postrider_actors::DeliveryId;
use serde::Serialize;
use sqlx::postgres::PgConnectOptions;
use sqlx::{ConnectOptions, PgConnection};
use tokio_util::sync::CancellationToken;
use uuid::Uuid;

use crate::clock::Clock;
use crate::hosts::Fate;
use crate::record::Log;
use support::SeededRng;

#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, PartialOrd, Ord, Serialize)]
pub enum Kind {
    Retry,
    Cancel,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, PartialOrd, Ord, Serialize)]
pub enum Came {
    Done,
    Refused,
    Unknown,
}

#[derive(Debug, Clone, Serialize)]
pub struct Act {
    pub delivery: Uuid,
    pub kind: Kind,
    pub from: Duration,
    pub until: Duration,
    pub result: Came,
}

const ACTION_TIMEOUT: Duration = Duration::from_secs(4);

pub struct Desk {
    pub options: PgConnectOptions,
    pub clock: Clock,
    pub log: Arc<Log>,
}

impl Desk {
    /// Cancels and retries deliveries until it is told to stop.
    pub async fn work(&self, seed: u64, over: CancellationToken) {
        let mut rng = SeededRng::new(seed, 2);
        while !over.is_cancelled() {
            tokio::time::sleep(rng.millis_between(100, 400)).await;
            if rng.percent_chance(50) {
                let recent = self.log.recent_commit(&mut rng);
                if let Some(commit) = recent.filter(|commit| commit.fate != Fate::RolledBack) {
                    self.act(Kind::Cancel, commit.delivery).await;
                }
            } else if let Some(delivery) = self.failed().await.first() {
                self.act(Kind::Retry, *delivery).await;
            }
        }
    }

    /// Takes one call. A long run leaves about a hundred failures, and retrying each alone would use up the time of the drain.
    pub async fn retry_all_failed(&self) {
        let ids = Vec::from_iter(self.failed().await.into_iter().map(DeliveryId::from_uuid));
        let Some(mut connection) = self.connect().await else { return };
        let from = self.clock.now();
        let retried = tokio::time::timeout(ACTION_TIMEOUT, async {
            let now = sqlx::query_scalar("select now()").fetch_one(&mut connection).await?;
            retry_all(&mut connection, &ids, now, &Operator::new("chaos").unwrap()).await
        })
        .await;
        for id in &ids {
            let result = match &retried {
                Ok(Ok(retried)) if retried.done.contains(id) => Came::Done,
                Ok(Ok(_)) => Came::Refused,
                _ => Came::Unknown,
            };
            self.log.act(Act { delivery: id.as_uuid(), kind: Kind::Retry, from, until: self.clock.now(), result });
        }
    }

    async fn connect(&self) -> Option<PgConnection> {
        tokio::time::timeout(ACTION_TIMEOUT, self.options.connect()).await.ok()?.ok()
    }

    async fn failed(&self) -> Vec<Uuid> {
        let Some(mut connection) = self.connect().await else { return Vec::new() };
        let failed =
            sqlx::query_scalar("select id from postrider.deliveries where status = 'failed' order by status_since");
        let failed = tokio::time::timeout(ACTION_TIMEOUT, failed.fetch_all(&mut connection)).await;
        failed.map(Result::unwrap_or_default).unwrap_or_default()
    }

    async fn act(&self, kind: Kind, delivery: Uuid) {
        let Some(mut connection) = self.connect().await else { return };
        let (from, by, id) = (self.clock.now(), Operator::new("chaos").unwrap(), DeliveryId::from_uuid(delivery));
        let done = tokio::time::timeout(ACTION_TIMEOUT, async {
            match kind {
                Kind::Retry => retry(&mut connection, id, &by).await,
                Kind::Cancel => cancel(&mut connection, id, &by).await,
            }
        });
        let result = match done.await {
            Ok(Ok(())) => Came::Done,
            Ok(Err(OperateError::NotFound(_) | OperateError::NotAllowed { .. })) => Came::Refused,
            Ok(Err(OperateError::Database(_))) | Err(_) => Came::Unknown,
        };
        self.log.act(Act { delivery, kind, from, until: self.clock.now(), result });
    }
}
