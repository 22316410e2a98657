//! The channels of security events in `serve`, and their flags.

use std::sync::Arc;
use std::time::Duration;

use axum::Router;
use clap::Args;
use clap::builder::BoolishValueParser;
use postrider::channels::ssf::{self, Poll};
use postrider::channels::{SsfPoll, SsfPush};
use postrider::host::channel::Channel;
use postrider::identity::ReferenceDirectory;
use postrider::keys::secrets::Secrets;
use postrider::keys::signing::SigningKeys;

use super::arguments::ServeArguments;
use super::plan::client;
use super::ssf_management::{ManagementArguments, ManagementPlan};
use crate::failure::Failure;

#[derive(Debug, Args)]
#[command(next_help_heading = "Security events")]
pub(super) struct SsfArguments {
    /// Send security events to the receivers of `postrider streams list` (channels ssf_push and ssf_poll).
    #[arg(long, env = "POSTRIDER_SSF", value_parser = BoolishValueParser::new())]
    pub(super) ssf: bool,

    #[command(flatten)]
    pub(super) management: ManagementArguments,
}

/// The issuer, the keys and the secrets for delivering security events.
pub(super) struct SsfPlan {
    issuer: String,
    keys: SigningKeys,
    secrets: Arc<dyn Secrets>,
    management: Option<ManagementPlan>,
}

impl SsfPlan {
    /// `None` without `--ssf`.
    pub(super) fn new(
        arguments: &ServeArguments,
        issuer: &str,
        keys: &SigningKeys,
        send_timeout: Duration,
    ) -> Result<Option<Self>, Failure> {
        let management = ManagementPlan::new(arguments, keys, send_timeout)?;
        let secrets = Arc::new(arguments.secrets());
        Ok(arguments.ssf.ssf.then(|| Self { issuer: issuer.to_owned(), keys: keys.clone(), secrets, management }))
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
        let push = match arguments.ssf.management.key()? {
            Some(key) => push.with_stream_key(key),
            None => push,
        };
        Ok([Arc::new(push), Arc::new(SsfPoll::new(directory))])
    }

    /// The endpoints at which receivers fetch their events, and manage their streams if they may.
    pub(super) fn router(self, pool: sqlx::PgPool) -> Result<Router, Failure> {
        let poll = Poll::new(Arc::new(ReferenceDirectory), self.issuer, self.keys, self.secrets, pool);
        match self.management {
            Some(management) => management.router(poll),
            None => Ok(Router::new().nest("/ssf/poll", ssf::router(poll))),
        }
    }
}
