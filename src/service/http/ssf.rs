//! Builds the routes for receivers of security events, and checks their settings.

use std::num::NonZeroU32;
use std::sync::Arc;

use axum::Router;

use crate::channels::ssf::management::{IssuerTokens, Management, ManagementError, router};
use crate::channels::ssf::{self, Poll, StreamKey};
use crate::identity::ReferenceDirectory;
use crate::keys::secrets::Secrets;
use crate::keys::signing::SigningKeys;
use crate::outbound::{AddressPolicy, Destination};
use crate::service::failure::{Exit, Failure};
use crate::service::plan::{GENERATE_KEY_HINT, build_client_with_policy};
use crate::service::settings::Settings;

const MANAGEMENT_FLAG: &str = "--ssf-management (POSTRIDER_SSF_MANAGEMENT)";
/// The operator names the issuer, so it may be in a private network that stays closed to receivers.
const PRIVATE_NETWORKS: [&str; 5] = ["10.0.0.0/8", "172.16.0.0/12", "192.168.0.0/16", "100.64.0.0/10", "fc00::/7"];

/// The endpoints at which receivers fetch their events, and manage their streams if they may.
pub(super) struct SsfRoutes {
    issuer: String,
    keys: SigningKeys,
    secrets: Arc<dyn Secrets>,
    management: Option<StreamManagementConfig>,
}

impl SsfRoutes {
    /// `None` without `--ssf`.
    pub(super) fn new(settings: &Settings, keys: &SigningKeys) -> Result<Option<Self>, Failure> {
        let management = StreamManagementConfig::new(settings, keys)?;
        let secrets = Arc::new(settings.local_secrets());
        Ok(settings.ssf.then(|| Self { issuer: settings.issuer.clone(), keys: keys.clone(), secrets, management }))
    }

    pub(super) fn router(self, pool: sqlx::PgPool) -> Result<Router, Failure> {
        let poll = Poll::new(Arc::new(ReferenceDirectory), self.issuer, self.keys, self.secrets, pool);
        match self.management {
            Some(management) => management.router(poll),
            None => Ok(Router::new().nest("/ssf/poll", ssf::router(poll))),
        }
    }
}

/// Checked settings, which only lack the database.
struct StreamManagementConfig {
    url: String,
    tokens: IssuerTokens,
    key: StreamKey,
    policy: AddressPolicy,
    streams_per_receiver: NonZeroU32,
}

impl StreamManagementConfig {
    /// `None` without `--ssf-management`.
    fn new(settings: &Settings, keys: &SigningKeys) -> Result<Option<Self>, Failure> {
        let Some(url) = settings.ssf_management.clone() else { return Ok(None) };
        if !settings.ssf {
            return Err(
                Failure::new(Exit::Usage, format!("{MANAGEMENT_FLAG} needs --ssf (POSTRIDER_SSF)")).advise("set both")
            );
        }
        Management::check(&url, keys).map_err(management_failure)?;

        let no_key = || {
            Failure::new(Exit::Usage, format!("{MANAGEMENT_FLAG} needs --ssf-key (POSTRIDER_SSF_KEYS)"))
                .advise(GENERATE_KEY_HINT)
        };
        let key = settings.read_stream_key()?.ok_or_else(no_key)?;

        let policy = settings.networks.policy();
        let private_networks = PRIVATE_NETWORKS.iter().filter_map(|network| network.parse().ok()).collect();
        let issuer_policy = policy
            .clone()
            .with_private_networks(private_networks)
            .map_err(|error| Failure::of(Exit::Failed, &error))?;
        if let Some(Err(error)) =
            settings.ssf_token_keys.as_ref().map(|uri| Destination::parse_with(uri, &issuer_policy))
        {
            return Err(
                Failure::new(Exit::Usage, "cannot use --ssf-token-keys (POSTRIDER_SSF_TOKEN_KEYS)").because(&error)
            );
        }

        let audience = settings.ssf_token_audience.as_ref().unwrap_or(&url);
        let tokens = IssuerTokens::new(build_client_with_policy(issuer_policy, settings)?, &settings.issuer, audience);
        let tokens = match &settings.ssf_token_keys {
            Some(uri) => tokens.with_jwks_uri(uri),
            None => tokens,
        };
        Ok(Some(Self { url, tokens, key, policy, streams_per_receiver: settings.ssf_streams_per_receiver }))
    }

    fn router(self, poll: Poll) -> Result<Router, Failure> {
        let management =
            Management::new(poll, &self.url, Arc::new(self.tokens), self.key).map_err(management_failure)?;
        Ok(router(management.with_policy(self.policy).with_streams_per_receiver(self.streams_per_receiver)))
    }
}

fn management_failure(error: ManagementError) -> Failure {
    let failure = Failure::new(Exit::Usage, format!("cannot use {MANAGEMENT_FLAG}")).because(&error);
    match error {
        ManagementError::NoRs256Key => failure
            .advise("create one with `postrider keys generate --algorithm RS256 FILE`, and add it as a --signing-key"),
        _ => failure.advise("name the URL at which receivers reach this server, such as https://id.example.com"),
    }
}
