//! Lets many outcomes share one effect.
//!
//! Each effect takes a transaction of its own. With a distant database, hundreds of them would outlast their leases. So
//! an effect collects the items of all outcomes until it first runs.

use std::sync::{Arc, Mutex};

use sqlx::PgConnection;

use crate::model::boxed::BoxFuture;
use crate::model::mutex::IgnorePoison;
use crate::queue::Effect;

/// Gets all items of a batch, once for each recording that has one of the batch's outcomes.
type ApplyBatchFn<T> = for<'c> fn(&'c mut PgConnection, Vec<T>) -> BoxFuture<'c, Result<(), sqlx::Error>>;

pub(super) struct EffectBatcher<T> {
    max_items: usize,
    apply: ApplyBatchFn<T>,
    latest: Mutex<Option<LatestBatch<T>>>,
}

struct LatestBatch<T> {
    effect: Effect,
    batch: Arc<Mutex<Batch<T>>>,
}

struct Batch<T> {
    items: Vec<T>,
    /// The effect has run, so it takes no more.
    is_closed: bool,
}

impl<T: Clone + Send + 'static> EffectBatcher<T> {
    pub(super) fn new(max_items: usize, apply: ApplyBatchFn<T>) -> Self {
        Self { max_items, apply, latest: Mutex::new(None) }
    }

    /// Returns the effect that will apply `item`.
    pub(super) fn add(&self, item: T) -> Effect {
        let mut latest = self.latest.locked();
        if let Some(LatestBatch { effect, batch }) = &*latest {
            let mut batch = batch.locked();
            if !batch.is_closed && batch.items.len() < self.max_items {
                batch.items.push(item);
                return effect.clone();
            }
        }
        let batch = Arc::new(Mutex::new(Batch { items: vec![item], is_closed: false }));
        let shared = Arc::clone(&batch);
        let apply = self.apply;
        let effect = Effect::built_in(move |connection| {
            let mut batch = shared.locked();
            batch.is_closed = true;
            let applying = apply(connection, batch.items.clone());
            Box::pin(async move { Ok(applying.await?) })
        });
        *latest = Some(LatestBatch { effect: effect.clone(), batch });
        effect
    }
}
