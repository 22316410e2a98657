//! Carries out confirmed plans in the background. Their progress is in the database.

use std::sync::Arc;

use sqlx::PgPool;
use tokio::sync::{OwnedSemaphorePermit, Semaphore};
use tokio::task::JoinHandle;
use tokio_util::sync::CancellationToken;
use uuid::Uuid;

use super::problem::{PageError, retry_on_lock_timeout};
use crate::queue::{Operator, PlanState, StoredPlan};

const MAX_CONCURRENT_OPERATIONS: usize = 2;

/// The operations of this process. Dropping this value ends them after their current batch.
#[derive(Debug)]
pub(super) struct BulkOperationRunner {
    permits: Arc<Semaphore>,
    shutdown: CancellationToken,
}

impl Default for BulkOperationRunner {
    fn default() -> Self {
        Self { permits: Arc::new(Semaphore::new(MAX_CONCURRENT_OPERATIONS)), shutdown: CancellationToken::new() }
    }
}

impl Drop for BulkOperationRunner {
    fn drop(&mut self) {
        self.shutdown.cancel();
    }
}

impl BulkOperationRunner {
    /// Reserves room for one operation.
    pub(super) fn try_acquire(&self) -> Result<OwnedSemaphorePermit, PageError> {
        Arc::clone(&self.permits).try_acquire_owned().map_err(|_| PageError::Busy)
    }

    /// Carries out a confirmed plan. The task returns the problem that interrupted it, if there was one.
    pub(super) fn spawn(
        &self,
        permit: OwnedSemaphorePermit,
        pool: PgPool,
        plan: Uuid,
        by: Operator,
    ) -> JoinHandle<Option<PageError>> {
        let shutdown = self.shutdown.clone();
        tokio::spawn(async move {
            let _permit = permit;
            let pool = &pool;
            let by = &by;
            while !shutdown.is_cancelled() {
                let advance =
                    || async move { Ok(StoredPlan::run_next_batch(&mut *pool.acquire().await?, plan, by).await?) };
                match retry_on_lock_timeout(advance).await {
                    Ok(Some(StoredPlan { state: PlanState::Running, .. })) => {}
                    Ok(_) => break,
                    Err(problem) => {
                        tracing::warn!(
                            ?problem,
                            operation = %plan,
                            "a database error stopped an operation on many deliveries"
                        );
                        return Some(problem);
                    }
                }
            }
            None
        })
    }
}
