//! The webhook channel of `serve`, and its flag.

use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use clap::Args;
use postrider::channels::Webhook;
use postrider::host::channel::Channel;

use super::arguments::ServeArguments;
use super::plan::client;
use crate::commands::webhooks::key;
use crate::duration;
use crate::failure::Failure;

#[derive(Debug, Args)]
#[command(next_help_heading = "Webhooks")]
pub(super) struct WebhookArguments {
    /// Send webhooks to the endpoints of `postrider webhooks list` (channel webhook). The endpoints' secrets are derived
    /// from the key in this file, which `postrider keys generate-secret FILE` creates.
    ///
    /// Repeat it while one key replaces another. The variable takes files or the keys themselves, separated by commas.
    #[arg(long, env = "POSTRIDER_WEBHOOK_KEY", value_name = "FILE", value_delimiter = ',')]
    pub(super) webhook_key: Vec<PathBuf>,

    /// Hold an endpoint that has accepted nothing for this long. One that answers 410, or whose order is blocked, is held
    /// sooner. 0s holds none.
    #[arg(long, env = "POSTRIDER_WEBHOOK_HOLD_AFTER", value_name = "TIME", default_value = "3d", value_parser = duration::parse)]
    webhook_hold_after: Duration,
}

/// The channel, or `None` without `--webhook-key`.
pub(super) fn channel(arguments: &ServeArguments, send_timeout: Duration) -> Result<Option<Arc<dyn Channel>>, Failure> {
    let Some(key) = key(&arguments.webhooks.webhook_key)? else { return Ok(None) };
    let hold_after = Some(arguments.webhooks.webhook_hold_after).filter(|longest| !longest.is_zero());
    let webhook = Webhook::new(client(arguments, send_timeout)?, key).with_hold_after(hold_after);
    Ok(Some(Arc::new(webhook.with_limits(arguments.limits.limits(&arguments.engine)))))
}
