//! Builds the host's own channels. Each reload builds them again, so they get the current client and keys.

use std::sync::{Arc, OnceLock};

use crate::channels::simple::SimpleMessage;
use crate::channels::simple::channel::{SendFn, SimpleChannel};
use crate::host::channel::Channel;
use crate::outbound::HttpsClient;
use crate::service::failure::{Exit, Failure};
use crate::service::settings::Settings;

pub(crate) type ChannelFactory =
    Box<dyn Fn(&Settings, &LazyHttpsClient) -> Result<Arc<dyn Channel>, Failure> + Send + Sync>;

pub(crate) fn simple_channel_factory<M: SimpleMessage>(send: SendFn<M>) -> ChannelFactory {
    Box::new(move |settings, client| {
        let keys = settings.read_seal_keys()?;
        let channel = SimpleChannel::new(Arc::clone(&send), client.get()?, keys);
        Ok(Arc::new(channel.map_err(|rule| Failure::new(Exit::Usage, rule))?))
    })
}

/// The HTTPS client for the host's own requests. It is made at its first use, because a host that sends only mail may
/// have no root certificates.
pub(crate) struct LazyHttpsClient {
    settings: Box<Settings>,
    client: OnceLock<Arc<HttpsClient>>,
}

impl LazyHttpsClient {
    pub(super) fn new(settings: &Settings) -> Self {
        Self { settings: Box::new(settings.clone()), client: OnceLock::new() }
    }

    pub(crate) fn get(&self) -> Result<Arc<HttpsClient>, Failure> {
        if let Some(client) = self.client.get() {
            return Ok(Arc::clone(client));
        }
        let client =
            super::build_client(&self.settings).map_err(|failure| self.settings.naming.rewrite_failure(failure))?;
        Ok(Arc::clone(self.client.get_or_init(|| Arc::new(client))))
    }
}
