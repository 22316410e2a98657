//! Carries out confirmed plans in the background. Their progress is in the database.

use std::sync::Arc;

use sqlx::PgPool;
use tokio::sync::{OwnedSemaphorePermit, Semaphore};
use tokio::task::JoinHandle;
use tokio_util::sync::CancellationToken;
use uuid::Uuid;

use super::problem::{Problem, despite_locks};
use crate::queue::{Operator, PlanState, StoredPlan};

/// The most operations that run at the same time.
const RUNNING: usize = 2;

/// The operations of this process. Dropping this value ends them after their current batch.
#[derive(Debug)]
pub(super) struct Operations {
    places: Arc<Semaphore>,
    end: CancellationToken,
}

impl Default for Operations {
    fn default() -> Self {
        Self { places: Arc::new(Semaphore::new(RUNNING)), end: CancellationToken::new() }
    }
}

impl Drop for Operations {
    fn drop(&mut self) {
        self.end.cancel();
    }
}

impl Operations {
    /// Reserves room for one operation.
    pub(super) fn place(&self) -> Result<OwnedSemaphorePermit, Problem> {
        Arc::clone(&self.places).try_acquire_owned().map_err(|_| Problem::Busy)
    }

    /// Carries out a confirmed plan. The task returns the problem that interrupted it, if there was one.
    pub(super) fn run(
        &self,
        place: OwnedSemaphorePermit,
        pool: PgPool,
        plan: Uuid,
        by: Operator,
    ) -> JoinHandle<Option<Problem>> {
        let end = self.end.clone();
        tokio::spawn(async move {
            let _place = place;
            let (pool, by) = (&pool, &by);
            while !end.is_cancelled() {
                let advance =
                    || async move { Ok(StoredPlan::run_next_batch(&mut *pool.acquire().await?, plan, by).await?) };
                match despite_locks(advance).await {
                    Ok(Some(StoredPlan { state: PlanState::Running, .. })) => {}
                    Ok(_) => break,
                    Err(problem) => {
                        tracing::warn!(?problem, operation = %plan, "a database error stopped an operation on many deliveries");
                        return Some(problem);
                    }
                }
            }
            None
        })
    }
}
