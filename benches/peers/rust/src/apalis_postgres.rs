//! apalis-postgres with large batches, which the docs of its `Config` advise for throughput, and with notifications.

use std::time::Duration;

use anyhow::Result;
use apalis::prelude::*;
use apalis_postgres::{Config, PostgresStorage};
use sqlx::postgres::{PgPool, PgPoolOptions};

use crate::peer::{Job, Peer, spawn_worker};

const QUEUE: &str = "bench";
/// Four workers were no faster on two cores.
const WORKERS: usize = 2;

struct Apalis {
    pool: PgPool,
}

pub async fn connect(url: &str) -> Result<impl Peer> {
    let pool = PgPoolOptions::new().max_connections(20).connect(url).await?;
    PostgresStorage::setup(&pool).await?;
    Ok(Apalis { pool })
}

async fn handle(job: Job) -> Result<(), BoxDynError> {
    job.start();
    Ok(())
}

impl Peer for Apalis {
    async fn fill(&self, job: &Job, count: usize) -> Result<()> {
        let bytes = serde_json::to_vec(job)?;
        let tasks = (0..count).map(|_| TaskBuilder::new(bytes.clone()).build()).collect();
        apalis_postgres::queries::push_tasks(&mut *self.pool.acquire().await?, QUEUE, tasks).await?;
        Ok(())
    }

    async fn add(&self, job: Job) -> Result<()> {
        self.fill(&job, 1).await
    }

    async fn work(&self) -> Result<()> {
        for number in 0..WORKERS {
            let config = Config::default().queue(QUEUE).batch_size(1000);
            let polling = Strategy::new().interval(Duration::from_millis(100));
            let storage =
                PostgresStorage::<Job>::new(&self.pool).with_config(config).with_pubsub().poll_with_strategy(polling);
            spawn_worker(WorkerBuilder::new(format!("bench-{number}")).backend(storage).build(handle).run());
        }
        Ok(())
    }

    async fn has_unfinished(&self) -> Result<bool> {
        let query = sqlx::query_scalar("select exists (select from apalis.jobs where status <> 'Done')");
        Ok(query.fetch_one(&self.pool).await?)
    }
}
