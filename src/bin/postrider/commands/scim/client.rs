//! The settings with which `postrider scim sync` reads a destination, and its failures. They are those of `serve`, so
//! one settings file does for both.

use std::net::SocketAddr;
use std::num::NonZeroU32;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use clap::Args;
use postrider::Limits;
use postrider::actors::{ChannelName, Reason};
use postrider::channels::Scim;
use postrider::channels::scim::CompareError;
use postrider::identity::{DestinationId, ReferenceDirectory};
use postrider::internal::settings::parse_channel_number;
use postrider::internal::{build_https_client, local_secrets};
use postrider::outbound::HttpsConfig;
use sqlx::PgConnection;
use uuid::Uuid;

use crate::arguments::addresses;
use crate::arguments::networks::Networks;
use crate::connection::query_failure;
use crate::database_guard::was_demo_started_last;
use crate::dev_mark;
use crate::failure::{Exit, Failure, exit_code_for};

/// The time for one request. No lease limits it, and a large group can take long to arrive.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(60);

#[derive(Debug, Args)]
#[command(next_help_heading = "Reading a destination, as for serve")]
pub(super) struct ScimClientArguments {
    /// The folder with the secrets that destinations refer to as file:NAME.
    #[arg(long, env = "POSTRIDER_SECRETS", value_name = "DIR")]
    secrets: Option<PathBuf>,
    /// A PEM file with certificates to trust in addition to the system's.
    #[arg(long, env = "POSTRIDER_EXTRA_ROOTS", value_name = "FILE")]
    extra_roots: Option<PathBuf>,
    /// The name server for the addresses of destinations. Default: those in /etc/resolv.conf.
    #[arg(long, env = "POSTRIDER_NAME_SERVER", value_name = "ADDR:PORT", value_parser = addresses::parse_name_server)]
    name_server: Option<SocketAddr>,
    /// Rate limit: the most requests of this command in a second. Default: one after the other, and slower if the
    /// destination asks.
    #[arg(long, env = "POSTRIDER_OWNER_PER_SECOND", value_name = "[CHANNEL=]N", value_delimiter = ',',
          value_parser = parse_channel_number::<NonZeroU32>)]
    owner_per_second: Vec<(Option<ChannelName>, NonZeroU32)>,
    /// Link an account to an existing user at this destination if only their names match. By default, a verified
    /// address must match too. Repeatable.
    #[arg(long, env = "POSTRIDER_SCIM_LINK_BY_NAME", value_name = "ID", value_delimiter = ',')]
    scim_link_by_name: Vec<Uuid>,
    #[command(flatten)]
    networks: Networks,
}

impl ScimClientArguments {
    pub(super) async fn build_channel(&self, connection: &mut PgConnection) -> Result<Scim, Failure> {
        let mut networks = dev_mark::allowed_networks(connection, &self.networks).await?;
        // A database of `dev` may be a copy of production. The demo refuses one that has active accounts.
        if networks.is_confined
            && was_demo_started_last(connection).await.map_err(query_failure("reading the clients"))?
        {
            networks.is_confined = false;
        }
        let config = HttpsConfig {
            policy: networks.policy(),
            extra_roots: self.extra_roots.clone(),
            name_server: self.name_server,
            total_timeout: REQUEST_TIMEOUT,
            ..HttpsConfig::default()
        };
        let client = build_https_client(config)?;
        let rate = |channel: Option<ChannelName>| self.owner_per_second.iter().rfind(|(of, _)| *of == channel);
        let owner_per_second = rate(Some(Scim::channel_name())).or(rate(None)).map(|(_, rate)| *rate);
        let scim = Scim::new(Arc::new(ReferenceDirectory), client, Arc::new(local_secrets(self.secrets.clone())));
        let by_name = self.scim_link_by_name.iter().copied().map(DestinationId).collect();
        Ok(scim.linking_by_name(by_name).with_limits(Limits { owner_per_second, ..Limits::default() }))
    }
}

pub(super) fn comparison_failure(what: &str, error: &CompareError) -> Failure {
    let (exit, next) = match error {
        CompareError::NoDestination => (Exit::NotFound, "see `postrider scim list`"),
        CompareError::Database(source) => (exit_code_for(source), "run the command again"),
        CompareError::Secret(_) => (Exit::Usage, "pass --secrets DIR, or set the secret's variable, as for `serve`"),
        CompareError::Url(_) | CompareError::Request { reason: Reason::RefusedDestination, .. } => {
            (Exit::Usage, "pass the networks that `serve` has, such as --private-network CIDR")
        }
        CompareError::Request { reason: Reason::Tls, .. } => {
            (Exit::Failed, "pass --extra-roots FILE if `serve` has it")
        }
        CompareError::Request { reason: Reason::AuthenticationFailed, .. } => (Exit::Failed, "renew the secret"),
        CompareError::Request { reason, .. } if reason.to_string().starts_with("token_") => {
            (Exit::Failed, "check the token issuer and the client secret in oauth:NAME; the log has the cause")
        }
        CompareError::Record(_) => (Exit::Failed, "run the command again"),
        _ => (Exit::Failed, "run the command again; if the destination cannot be read, --resend sends everything"),
    };
    Failure::new(exit, what).because(error).advise(next)
}
