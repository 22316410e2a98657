//! The flags with which `serve` lets receivers of security events set up their own streams.

use std::num::NonZeroU32;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use axum::Router;
use clap::Args;
use postrider::channels::ssf::management::{IssuerTokens, Management, ManagementError, router};
use postrider::channels::ssf::{Poll, StreamKey};
use postrider::keys::signing::SigningKeys;
use postrider::outbound::{AddressPolicy, Destination};

use super::arguments::ServeArguments;
use super::plan::client_with;
use crate::failure::{Exit, Failure};
use crate::given_keys;

const FLAG: &str = "--ssf-management (POSTRIDER_SSF_MANAGEMENT)";
const NEW_KEY: &str = "create one with `postrider keys generate-secret FILE`, and give every replica the same";
/// The operator names the issuer, so it may be in a private network that stays closed to receivers.
const PRIVATE: [&str; 5] = ["10.0.0.0/8", "172.16.0.0/12", "192.168.0.0/16", "100.64.0.0/10", "fc00::/7"];

#[derive(Debug, Args)]
pub(super) struct ManagementArguments {
    /// Let receivers set up their own streams, with access tokens of the issuer. They reach this server at the URL.
    #[arg(long, env = "POSTRIDER_SSF_MANAGEMENT", value_name = "URL")]
    ssf_management: Option<String>,

    /// The file with the key that seals the Authorization headers which receivers give. Repeat it for older keys. In the
    /// environment, separate files by commas; POSTRIDER_SSF_KEY may hold the key itself.
    #[arg(long = "ssf-key", env = "POSTRIDER_SSF_KEYS", value_name = "FILE", value_delimiter = ',')]
    ssf_keys: Vec<PathBuf>,

    /// The audience (aud) that receivers' access tokens must have. Default: the URL of --ssf-management.
    #[arg(long, env = "POSTRIDER_SSF_TOKEN_AUDIENCE", value_name = "TEXT")]
    ssf_token_audience: Option<String>,

    /// The key set that verifies receivers' access tokens. Default: the jwks_uri in the issuer's metadata.
    #[arg(long, env = "POSTRIDER_SSF_TOKEN_KEYS", value_name = "URL")]
    ssf_token_keys: Option<String>,

    /// The most streams that one receiver may set up.
    #[arg(long, env = "POSTRIDER_SSF_STREAMS_PER_RECEIVER", value_name = "N", default_value = "1")]
    ssf_streams_per_receiver: NonZeroU32,
}

impl ManagementArguments {
    pub(super) fn is_on(&self) -> bool {
        self.ssf_management.is_some()
    }

    /// `None` without `--ssf-key`. A replica that only sends needs the key too.
    pub(super) fn key(&self) -> Result<Option<StreamKey>, Failure> {
        let keys = given_keys::secrets(&self.ssf_keys).map_err(|error| {
            Failure::new(Exit::Usage, "cannot use --ssf-key (POSTRIDER_SSF_KEYS)").because(&error).advise(NEW_KEY)
        })?;
        Ok(keys.iter().map(StreamKey::new).reduce(StreamKey::and))
    }
}

/// Checked settings, which only lack the database.
pub(super) struct ManagementPlan {
    url: String,
    tokens: IssuerTokens,
    key: StreamKey,
    policy: AddressPolicy,
    streams_per_receiver: NonZeroU32,
}

impl ManagementPlan {
    /// `None` without `--ssf-management`.
    pub(super) fn new(
        arguments: &ServeArguments,
        keys: &SigningKeys,
        timeout: Duration,
    ) -> Result<Option<Self>, Failure> {
        let flags = &arguments.ssf.management;
        let Some(url) = flags.ssf_management.clone() else { return Ok(None) };
        if !arguments.ssf.ssf {
            return Err(Failure::new(Exit::Usage, format!("{FLAG} needs --ssf (POSTRIDER_SSF)")).advise("set both"));
        }
        Management::check(&url, keys).map_err(refused)?;
        let no_key =
            || Failure::new(Exit::Usage, format!("{FLAG} needs --ssf-key (POSTRIDER_SSF_KEYS)")).advise(NEW_KEY);
        let key = flags.key()?.ok_or_else(no_key)?;
        let policy = arguments.networks.policy();
        let private = PRIVATE.iter().filter_map(|network| network.parse().ok()).collect();
        let to_issuer =
            policy.clone().with_private_networks(private).map_err(|error| Failure::of(Exit::Failed, &error))?;
        if let Some(Err(error)) = flags.ssf_token_keys.as_ref().map(|uri| Destination::parse_with(uri, &to_issuer)) {
            return Err(
                Failure::new(Exit::Usage, "cannot use --ssf-token-keys (POSTRIDER_SSF_TOKEN_KEYS)").because(&error)
            );
        }
        let audience = flags.ssf_token_audience.as_ref().unwrap_or(&url);
        let tokens = IssuerTokens::new(client_with(to_issuer, arguments, timeout)?, &arguments.issuer, audience);
        let tokens = match &flags.ssf_token_keys {
            Some(uri) => tokens.with_jwks_uri(uri),
            None => tokens,
        };
        Ok(Some(Self { url, tokens, key, policy, streams_per_receiver: flags.ssf_streams_per_receiver }))
    }

    pub(super) fn router(self, poll: Poll) -> Result<Router, Failure> {
        let management = Management::new(poll, &self.url, Arc::new(self.tokens), self.key).map_err(refused)?;
        Ok(router(management.with_policy(self.policy).with_streams_per_receiver(self.streams_per_receiver)))
    }
}

fn refused(error: ManagementError) -> Failure {
    let failure = Failure::new(Exit::Usage, format!("cannot use {FLAG}")).because(&error);
    match error {
        ManagementError::NoRs256Key => failure
            .advise("create one with `postrider keys generate --algorithm RS256 FILE`, and add it as a --signing-key"),
        _ => failure.advise("name the URL at which receivers reach this server, such as https://id.example.com"),
    }
}
