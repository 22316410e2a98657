//! Builds the webhook channel.

use std::sync::Arc;

use super::{NEW_KEY, client};
use crate::channels::Webhook;
use crate::channels::webhook::WebhookKey;
use crate::host::channel::Channel;
use crate::service::failure::{Exit, Failure};
use crate::service::settings::Settings;
use crate::service::settings::given_keys::{self, Key};

/// The channel, or `None` without `--webhook-key`.
pub(crate) fn channel(settings: &Settings) -> Result<Option<Arc<dyn Channel>>, Failure> {
    let Some(key) = key(&settings.webhook_key)? else { return Ok(None) };
    let hold_after = Some(settings.webhook_hold_after).filter(|longest| !longest.is_zero());
    let webhook = Webhook::new(client(settings)?, key).with_hold_after(hold_after);
    Ok(Some(Arc::new(webhook.with_limits(settings.limits()))))
}

/// Reads the keys of `--webhook-key`. `None` if there are none.
pub fn key(files: &[Key]) -> Result<Option<WebhookKey>, Failure> {
    let keys = given_keys::secrets(files).map_err(|error| {
        Failure::new(Exit::Usage, "cannot use --webhook-key (POSTRIDER_WEBHOOK_KEY)").because(&error).advise(NEW_KEY)
    })?;
    Ok(keys.iter().map(WebhookKey::new).reduce(WebhookKey::and))
}
