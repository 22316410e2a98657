//! Builds the webhook channel.

use std::sync::Arc;

use super::{GENERATE_KEY_HINT, build_client};
use crate::channels::Webhook;
use crate::channels::webhook::WebhookKey;
use crate::host::channel::Channel;
use crate::service::failure::{Exit, Failure};
use crate::service::settings::Settings;
use crate::service::settings::given_keys::{self, Key};

pub(crate) fn build_channel(settings: &Settings, key: WebhookKey) -> Result<Arc<dyn Channel>, Failure> {
    let hold_after = Some(settings.webhook_hold_after).filter(|duration| !duration.is_zero());
    let webhook = Webhook::new(build_client(settings)?, key).with_hold_after(hold_after);
    Ok(Arc::new(webhook.with_limits(settings.shared_limits())))
}

/// Reads the keys of `--webhook-key`. `None` if there are none.
pub fn read_key(files: &[Key]) -> Result<Option<WebhookKey>, Failure> {
    let keys = given_keys::read_secrets(files).map_err(|error| {
        Failure::new(Exit::Usage, "cannot use --webhook-key (POSTRIDER_WEBHOOK_KEY)")
            .because(&error)
            .advise(GENERATE_KEY_HINT)
    })?;
    Ok(keys.iter().map(WebhookKey::new).reduce(WebhookKey::and))
}
