//! webhooksmith with a connection for each event of a batch, which the docs of `max_connections` advise for throughput.
//! It posts to the bench's receiver, and trusts the root certificate in `SSL_CERT_FILE`.

use std::sync::Arc;
use std::time::Duration;

use anyhow::{Result, bail};
use sqlx08::postgres::{PgPool, PgPoolOptions};
use webhooksmith::{Endpoint, WebhookEngine};

use crate::peer::{Job, Peer, count_starts, spawn_worker};

/// One endpoint for each owner in Postrider's rows. Each success locks its endpoint's row, so fewer would be slower.
const ENDPOINTS: usize = 100;

struct Webhooksmith {
    pool: PgPool,
    engine: Arc<WebhookEngine>,
    endpoints: Vec<Endpoint>,
}

pub async fn connect(url: &str, receiver: &str) -> Result<impl Peer> {
    let pool = PgPoolOptions::new().max_connections(50).test_before_acquire(false).connect(url).await?;
    // `allow_insecure_urls` permits a receiver on 127.0.0.1. The certificate is still verified.
    let engine = WebhookEngine::builder().pool(pool.clone()).batch_size(50).allow_insecure_urls().build().await?;
    engine.migrate().await?;
    let mut endpoints = Vec::new();
    for _ in 0..ENDPOINTS {
        endpoints.push(engine.register(receiver, "a signing key only for this bench").await?);
    }
    Ok(Webhooksmith { pool, engine: Arc::new(engine), endpoints })
}

/// Runs delivery cycles and counts their events. `WebhookEngine::run` runs the same cycles, but reports nothing.
async fn deliver(engine: Arc<WebhookEngine>) -> Result<()> {
    loop {
        match engine.run_once().await? {
            0 => tokio::time::sleep(Duration::from_millis(500)).await,
            count => count_starts(count),
        }
    }
}

impl Peer for Webhooksmith {
    async fn fill(&self, job: &Job, count: usize) -> Result<()> {
        let mut transaction = self.pool.begin().await?;
        for endpoint in self.endpoints.iter().cycle().take(count) {
            self.engine.send_in_tx("bench", serde_json::to_value(job)?, endpoint.id, &mut transaction).await?;
        }
        Ok(transaction.commit().await?)
    }

    async fn add(&self, _: Job) -> Result<()> {
        bail!("pick-up cannot be measured, because webhooksmith calls no handler")
    }

    async fn work(&self) -> Result<()> {
        // No handler sees the first send, so the clock starts one claim earlier.
        count_starts(0);
        spawn_worker(deliver(Arc::clone(&self.engine)));
        Ok(())
    }

    async fn has_unfinished(&self) -> Result<bool> {
        let query = sqlx08::query_scalar("select exists (select from webhook_events where status <> 'delivered')");
        Ok(query.fetch_one(&self.pool).await?)
    }
}
