//! The SCIM channel of `serve`, and its flag.

use std::sync::Arc;
use std::time::Duration;

use clap::Args;
use clap::builder::BoolishValueParser;
use postrider::channels::Scim;
use postrider::host::channel::Channel;
use postrider::identity::{DestinationId, ReferenceDirectory};
use uuid::Uuid;

use super::arguments::ServeArguments;
use super::plan::client;
use crate::failure::Failure;

#[derive(Debug, Args)]
#[command(next_help_heading = "Provisioning")]
pub(super) struct ScimArguments {
    /// Keep accounts and groups up to date in the destinations of `postrider scim list` (channel scim).
    #[arg(long, env = "POSTRIDER_SCIM", value_parser = BoolishValueParser::new())]
    pub(super) scim: bool,

    /// Let a name alone link an account that this destination has already. Without it, a verified address must match.
    /// Use it only if people cannot choose their own handles. Repeatable.
    #[arg(long, env = "POSTRIDER_SCIM_LINK_BY_NAME", value_name = "ID", value_delimiter = ',')]
    scim_link_by_name: Vec<Uuid>,
}

/// The channel, or `None` without `--scim`.
pub(super) fn channel(arguments: &ServeArguments, send_timeout: Duration) -> Result<Option<Arc<dyn Channel>>, Failure> {
    if !arguments.scim.scim {
        return Ok(None);
    }
    let secrets = Arc::new(arguments.secrets());
    let client = client(arguments, send_timeout)?;
    let by_name = arguments.scim.scim_link_by_name.iter().copied().map(DestinationId).collect();
    let scim = Scim::new(Arc::new(ReferenceDirectory), client, secrets).linking_by_name(by_name);
    let limits = arguments.limits.limits_with(&arguments.engine, Scim::LEAST_SLOTS_PER_SENDER);
    Ok(Some(Arc::new(scim.with_limits(limits))))
}
