//! awa with the largest worker pool of its own benchmarks (tests/benchmark_test.rs in its crate). Like them, it has one
//! claimer and no deadline for an attempt.

use std::time::Duration;

use anyhow::Result;
use awa::{Client, JobArgs, JobResult, QueueConfig, QueueStorage, QueueStorageConfig};
use sqlx08::postgres::{PgPool, PgPoolOptions};

use crate::peer::{Job, Peer};

const QUEUE: &str = "default";

struct Awa {
    pool: PgPool,
    storage: QueueStorage,
    client: Client,
}

impl JobArgs for Job {
    fn kind() -> &'static str {
        "bench"
    }
}

pub async fn connect(url: &str) -> Result<impl Peer> {
    let pool = PgPoolOptions::new().max_connections(24).connect(url).await?;
    awa::migrations::run(&pool).await?;
    // A new database changes to this storage only when a worker starts, and the bench adds jobs before that.
    let storage = QueueStorage::new(QueueStorageConfig::default())?;
    storage.install(&pool).await?;
    let queue = QueueConfig {
        max_workers: 1024,
        claimers: 1,
        claim_batch_size: 512,
        deadline_duration: Duration::ZERO,
        ..QueueConfig::default()
    };
    let client = Client::builder(pool.clone())
        .queue(QUEUE, queue)
        .register::<Job, _, _>(|job, _| async move {
            job.start();
            Ok(JobResult::Completed)
        })
        .build()?;
    Ok(Awa { pool, storage, client })
}

impl Peer for Awa {
    async fn fill(&self, job: &Job, count: usize) -> Result<()> {
        self.storage.enqueue_params_copy(&self.pool, &vec![awa::model::insert::params(job)?; count]).await?;
        Ok(())
    }

    async fn add(&self, job: Job) -> Result<()> {
        awa::insert(&self.pool, &job).await?;
        Ok(())
    }

    async fn work(&self) -> Result<()> {
        Ok(self.client.start().await?)
    }

    async fn has_unfinished(&self) -> Result<bool> {
        // The exact count is slow and would delay the last completions, so ask the client first.
        if self.client.health_check().await.queues[QUEUE].in_flight > 0 {
            return Ok(true);
        }
        let counts = self.storage.queue_counts(&self.pool, QUEUE).await?;
        Ok(counts.available + counts.running > 0)
    }
}
