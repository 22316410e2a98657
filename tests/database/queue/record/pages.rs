//! Recording a fan-out one page at a time, and the connections that transports read through.

use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;

use async_trait::async_trait;
use postrider::queue::{Effect, Reads};
use postrider::{
    Channel, ChannelPolicy, Channels, Event, InvalidDelivery, NewDelivery, Occurred, Page, RecordError, Recorder,
};
use postrider_actors::Transport;
use postrider_actors::laws::channel_named;
use serde::Serialize;
use sqlx::{Connection, PgConnection};
use uuid::Uuid;

use crate::queue::harness::{Wishing, pool};

#[derive(Serialize)]
struct Told {
    many: u64,
    by: Key,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize)]
enum Key {
    None,
    Ordering,
    /// Every two deliveries share a key.
    Dedup,
    /// Only the deliveries of the second page have an ordering key.
    OrderingLater,
}

impl Event for Told {
    const KIND: &'static str = "told";
}

/// A channel that makes one delivery for each of `many` owners, a thousand in a page.
struct Telling {
    pages: AtomicUsize,
    largest: AtomicUsize,
}

#[async_trait]
impl Channel for Telling {
    fn policy(&self) -> ChannelPolicy {
        ChannelPolicy::named("telling").with_max_age(Duration::from_secs(3600))
    }

    async fn deliveries(&self, _: &mut PgConnection, _: &Occurred<'_>) -> Result<Vec<NewDelivery>, RecordError> {
        Ok(Vec::new())
    }

    async fn page(
        &self,
        _: &mut PgConnection,
        event: &Occurred<'_>,
        after: Option<Uuid>,
    ) -> Result<Option<Page>, RecordError> {
        let Some(told) = event.of::<Told>() else { return Ok(None) };
        let first = after.map_or(0, |after| after.as_u128() as u64 + 1);
        let owners = first..(first + 1000).min(told.many);
        if owners.is_empty() {
            return Ok(None);
        }
        let last = Uuid::from_u128(u128::from(owners.end - 1));
        let made = |owner: u64| {
            let delivery = NewDelivery::new(owner.to_string(), "all", &())?;
            match told.by {
                Key::None => Ok(delivery),
                Key::OrderingLater if owner < 1000 => Ok(delivery),
                Key::Ordering | Key::OrderingLater => delivery.ordered_by("one"),
                Key::Dedup => delivery.deduplicated_by((owner / 2).to_string()),
            }
        };
        let deliveries = owners.map(made).collect::<Result<Vec<_>, _>>()?;
        self.pages.fetch_add(1, Ordering::SeqCst);
        self.largest.fetch_max(deliveries.len(), Ordering::SeqCst);
        Ok(Some(Page { deliveries, last }))
    }

    fn transport(&self, reads: &Reads) -> Arc<dyn Transport<Effect>> {
        Wishing(self.policy().name().clone()).transport(reads)
    }
}

fn telling() -> (Arc<Telling>, Recorder) {
    let telling = Telling { pages: AtomicUsize::new(0), largest: AtomicUsize::new(0) };
    let telling = Arc::new(telling);
    let channels: Vec<Arc<dyn Channel>> = vec![Arc::new(Wishing(channel_named("laws").name)), telling.clone()];
    (telling, Recorder::new(Channels::new(channels).unwrap()))
}

#[tokio::test]
async fn paged_deliveries_commit_and_roll_back_with_their_event() {
    const MANY: u64 = 3500;
    let database = support::database().await;
    let (telling, recorder) = telling();
    let count = "select count(*), count(distinct owner) from postrider.deliveries where channel = 'telling'";
    for commits in [false, true] {
        let mut transaction = database.pool().begin().await.unwrap();
        let mut heard = Vec::new();
        let told = Told { many: MANY, by: Key::None };
        let mut progress = |written| heard.push(written);
        let recorded = recorder.record_reporting(&mut transaction, &told, &mut progress).await.unwrap();
        assert_eq!((recorded.paged, recorded.deliveries.len()), (MANY, 0));
        assert_eq!(heard, [1000, 2000, 3000, 3500]);
        if commits {
            transaction.commit().await.unwrap();
            recorded.committed();
        } else {
            transaction.rollback().await.unwrap();
        }
        let found: (i64, i64) = sqlx::query_as(count).fetch_one(database.pool()).await.unwrap();
        let expected = if commits { MANY as i64 } else { 0 };
        assert_eq!(found, (expected, expected));
    }
    assert_eq!((telling.pages.load(Ordering::SeqCst), telling.largest.load(Ordering::SeqCst)), (8, 1000));
}

#[tokio::test]
async fn an_ordered_delivery_in_any_page_is_refused_and_nothing_of_its_event_is_written() {
    let database = support::database().await;
    let (_, recorder) = telling();
    let host = &mut database.connect().await;
    let rows = "select (select count(*) from postrider.events), (select count(*) from postrider.deliveries)";
    let mut kept = 0;
    // The host has a transaction that sqlx does not know of, or none.
    for (begin, commit) in [("begin", "commit"), ("", "")] {
        for by in [Key::Ordering, Key::OrderingLater] {
            sqlx::raw_sql(begin).execute(&mut *host).await.unwrap();
            recorder.record(host, &Told { many: 1, by: Key::None }).await.unwrap();
            let refused = recorder.record(host, &Told { many: 1002, by }).await.unwrap_err();
            assert!(matches!(refused, RecordError::InvalidDelivery(InvalidDelivery::OrderedInPage)), "{refused:?}");
            recorder.record(host, &Told { many: 1, by: Key::None }).await.unwrap();
            sqlx::raw_sql(commit).execute(&mut *host).await.unwrap();
            kept += 2;
            assert_eq!(sqlx::query_as::<_, (i64, i64)>(rows).fetch_one(database.pool()).await.unwrap(), (kept, kept));
        }
    }
}

#[tokio::test]
async fn paged_recording_writes_one_delivery_per_dedup_key() {
    let database = support::database().await;
    let (_, recorder) = telling();
    let mut connection = database.connect().await;
    for written in [1250, 0] {
        let told = Told { many: 2500, by: Key::Dedup };
        let mut transaction = connection.begin().await.unwrap();
        assert_eq!(recorder.record(&mut transaction, &told).await.unwrap().paged, written);
        transaction.commit().await.unwrap();
    }
}

/// However many transports read at once, six of the eight connections stay free for others.
#[tokio::test]
async fn transport_reads_use_at_most_two_connections() {
    let database = support::database().await;
    let pool = pool(database.options());
    let reads = Reads::new(pool.clone());
    let first = reads.connection().await.unwrap();
    let second = reads.connection().await.unwrap();
    let waiting = tokio::spawn({
        let reads = reads.clone();
        async move { reads.connection().await.unwrap().end(Ok(())) }
    });
    let mut others = Vec::new();
    for _ in 0..6 {
        others.push(pool.acquire().await.unwrap());
    }
    assert!(!waiting.is_finished());
    first.end(Ok(())).unwrap();
    waiting.await.unwrap().unwrap();
    second.end(Err::<(), _>(sqlx::Error::RowNotFound)).unwrap_err();
}
