//! Builds the webhook channel.

use std::sync::Arc;
use std::time::Duration;

use super::{GENERATE_KEY_HINT, build_client};
use crate::channels::Webhook;
use crate::channels::webhook::WebhookKey;
use crate::host::channel::Channel;
use crate::service::failure::{Exit, Failure};
use crate::service::settings::Settings;
use crate::service::settings::given_keys::{self, Key};

/// The longest `Keep-Alive` that counts, because common load balancers close an idle connection after 60 s. Only
/// webhooks keep theirs so long: a connection that a NAT has forgotten costs a timeout and a backoff, and a logout or a
/// revocation must not wait for those.
const MAX_IDLE_TIME: Duration = Duration::from_secs(55);

pub(crate) fn build_channel(settings: &Settings, key: WebhookKey) -> Result<Arc<dyn Channel>, Failure> {
    let hold_after = Some(settings.webhook_hold_after).filter(|duration| !duration.is_zero());
    let client = build_client(settings)?.with_max_idle(MAX_IDLE_TIME);
    let webhook = Webhook::new(client, key).with_hold_after(hold_after);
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
