//! The channels of security events in `serve`, and their flag.

use std::sync::Arc;
use std::time::Duration;

use clap::Args;
use clap::builder::BoolishValueParser;
use postrider::channels::ssf::Poll;
use postrider::channels::{SsfPoll, SsfPush};
use postrider::host::channel::Channel;
use postrider::identity::ReferenceDirectory;
use postrider::keys::secrets::Secrets;
use postrider::keys::signing::SigningKeys;

use super::arguments::ServeArguments;
use super::plan::client;
use crate::failure::Failure;

#[derive(Debug, Args)]
#[command(next_help_heading = "Security events")]
pub(super) struct SsfArguments {
    /// Send security events to the receivers of `postrider streams` (channels ssf_push and ssf_poll).
    #[arg(long, env = "POSTRIDER_SSF", value_parser = BoolishValueParser::new())]
    pub(super) ssf: bool,
}

/// The issuer, the keys and the secrets for delivering security events.
pub(super) struct SsfPlan {
    issuer: String,
    keys: SigningKeys,
    secrets: Arc<dyn Secrets>,
}

impl SsfPlan {
    /// `None` without `--ssf`.
    pub(super) fn new(arguments: &ServeArguments, issuer: &str, keys: &SigningKeys) -> Option<Self> {
        let secrets = Arc::new(arguments.secrets());
        arguments.ssf.ssf.then(|| Self { issuer: issuer.to_owned(), keys: keys.clone(), secrets })
    }

    pub(super) fn channels(
        &self,
        arguments: &ServeArguments,
        send_timeout: Duration,
    ) -> Result<[Arc<dyn Channel>; 2], Failure> {
        let (directory, secrets) = (Arc::new(ReferenceDirectory), Arc::clone(&self.secrets));
        let client = client(arguments, send_timeout)?;
        let push = SsfPush::new(directory.clone(), client, self.issuer.clone(), self.keys.clone(), secrets)
            .with_limits(arguments.limits.limits(&arguments.engine));
        Ok([Arc::new(push), Arc::new(SsfPoll::new(directory))])
    }

    /// The endpoint from which receivers fetch their events.
    pub(super) fn poll(self, pool: sqlx::PgPool) -> Poll {
        Poll::new(Arc::new(ReferenceDirectory), self.issuer, self.keys, self.secrets, pool)
    }
}
