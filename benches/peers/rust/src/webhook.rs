//! The peer's only job.

use std::fmt;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};

use graphile_worker::{IntoTaskHandlerResult, TaskHandler, WorkerContext};
use hyper::Uri;
use serde::{Deserialize, Serialize};
use uuid::Uuid;

use crate::Result;
use crate::client::Client;

/// The fields of a job that the sender reads. The request's body is the whole job.
#[derive(Serialize, Deserialize)]
pub struct Webhook {
    id: Option<Uuid>,
    url: Option<String>,
}

impl TaskHandler for Webhook {
    const IDENTIFIER: &'static str = "bench";

    async fn run(self, context: WorkerContext) -> impl IntoTaskHandlerResult {
        let sender = context.get_ext::<Arc<Sender>>().expect("the worker has a sender");
        let result = sender.send(self, context.payload()).await;
        if let Err(error) = &result
            && !sender.has_failed.swap(true, Ordering::Relaxed)
        {
            eprintln!("A job of the peer failed, so discard this run: {error:?}");
        }
        result
    }
}

pub struct Sender {
    client: Client,
    /// Jobs without a `url` go to these in turns.
    urls: Vec<Uri>,
    turn: AtomicUsize,
    has_failed: AtomicBool,
}

impl Sender {
    pub fn new(client: Client, urls: &[String]) -> Result<Self> {
        let urls = urls.iter().map(|url| Ok(url.parse()?)).collect::<Result<_>>()?;
        Ok(Self { client, urls, turn: AtomicUsize::new(0), has_failed: AtomicBool::new(false) })
    }

    async fn send(&self, webhook: Webhook, job: &serde_json::Value) -> Result<()> {
        let url = match webhook.url {
            Some(url) => url.parse()?,
            None => self.urls[self.turn.fetch_add(1, Ordering::Relaxed) % self.urls.len()].clone(),
        };
        self.client.post(url, webhook.id.unwrap_or_else(Uuid::new_v4), serde_json::to_vec(job)?).await
    }
}

// The worker requires this of its extensions.
impl fmt::Debug for Sender {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.debug_struct("Sender").finish_non_exhaustive()
    }
}
