//! Builds the channels of security events.

use std::sync::Arc;

use axum::Router;

use super::client;
use super::ssf_management::ManagementPlan;
use crate::channels::ssf::{self, Poll};
use crate::channels::{SsfPoll, SsfPush};
use crate::host::channel::Channel;
use crate::identity::ReferenceDirectory;
use crate::keys::secrets::Secrets;
use crate::keys::signing::SigningKeys;
use crate::service::failure::Failure;
use crate::service::settings::Settings;

/// The issuer, the keys and the secrets for delivering security events.
pub(crate) struct SsfPlan {
    issuer: String,
    keys: SigningKeys,
    secrets: Arc<dyn Secrets>,
    management: Option<ManagementPlan>,
}

impl SsfPlan {
    /// `None` without `--ssf`.
    pub(crate) fn new(settings: &Settings, issuer: &str, keys: &SigningKeys) -> Result<Option<Self>, Failure> {
        let management = ManagementPlan::new(settings, keys)?;
        let secrets = Arc::new(settings.local_secrets());
        Ok(settings.ssf.then(|| Self { issuer: issuer.to_owned(), keys: keys.clone(), secrets, management }))
    }

    pub(crate) fn channels(&self, settings: &Settings) -> Result<[Arc<dyn Channel>; 2], Failure> {
        let (directory, secrets) = (Arc::new(ReferenceDirectory), Arc::clone(&self.secrets));
        let client = client(settings)?;
        let push = SsfPush::new(directory.clone(), client, self.issuer.clone(), self.keys.clone(), secrets)
            .with_limits(settings.limits());
        let push = match settings.stream_key()? {
            Some(key) => push.with_stream_key(key),
            None => push,
        };
        Ok([Arc::new(push), Arc::new(SsfPoll::new(directory))])
    }

    /// The endpoints at which receivers fetch their events, and manage their streams if they may.
    pub(crate) fn router(self, pool: sqlx::PgPool) -> Result<Router, Failure> {
        let poll = Poll::new(Arc::new(ReferenceDirectory), self.issuer, self.keys, self.secrets, pool);
        match self.management {
            Some(management) => management.router(poll),
            None => Ok(Router::new().nest("/ssf/poll", ssf::router(poll))),
        }
    }
}
