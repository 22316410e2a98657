//! graphile_worker with the settings of its own benchmark (benches/perf_test.rs in its crate): a local queue, and
//! completions in batches. It uses the tokio-postgres driver, which was a little faster than sqlx.

use std::sync::Arc;
use std::time::Duration;

use anyhow::Result;
use graphile_worker::tokio_postgres::TokioPostgresDatabase;
use graphile_worker::{
    IntoTaskHandlerResult, JobSpec, LocalQueueConfig, TaskHandler, Worker, WorkerContext, WorkerOptions,
};
use sqlx::PgPool;

use crate::peer::{Job, Peer, spawn_worker};

struct Graphile {
    pool: PgPool,
    worker: Arc<Worker>,
}

impl TaskHandler for Job {
    const IDENTIFIER: &'static str = "bench";

    async fn run(self, _: WorkerContext) -> impl IntoTaskHandlerResult {
        self.start();
    }
}

pub async fn connect(url: &str) -> Result<impl Peer> {
    let pool = PgPool::connect(url).await?;
    let worker = WorkerOptions::default()
        .database(TokioPostgresDatabase::from_url(url, 20)?)
        .concurrency(500)
        .poll_interval(Duration::from_millis(5))
        .local_queue(LocalQueueConfig::default().with_size(5000))
        .complete_job_batch_delay(Duration::from_millis(5))
        .listen_os_shutdown_signals(false)
        .define_job::<Job>()
        .init()
        .await?;
    Ok(Graphile { pool, worker: Arc::new(worker) })
}

impl Peer for Graphile {
    async fn fill(&self, job: &Job, count: usize) -> Result<()> {
        let spec = JobSpec::default();
        self.worker.create_utils().add_jobs(&vec![(job.clone(), &spec); count]).await?;
        Ok(())
    }

    async fn add(&self, job: Job) -> Result<()> {
        self.worker.create_utils().add_job(job, JobSpec::default()).await?;
        Ok(())
    }

    async fn work(&self) -> Result<()> {
        let worker = Arc::clone(&self.worker);
        spawn_worker(async move { worker.run().await });
        Ok(())
    }

    async fn has_unfinished(&self) -> Result<bool> {
        let query = sqlx::query_scalar("select exists (select from graphile_worker._private_jobs)");
        Ok(query.fetch_one(&self.pool).await?)
    }
}
