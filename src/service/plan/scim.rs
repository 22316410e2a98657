//! Builds the SCIM channel.

use std::sync::Arc;

use super::build_client;
use crate::channels::Scim;
use crate::host::channel::Channel;
use crate::identity::{DestinationId, ReferenceDirectory};
use crate::service::failure::Failure;
use crate::service::settings::Settings;

/// The channel, or `None` without `--scim`.
pub(crate) fn build_channel(settings: &Settings) -> Result<Option<Arc<dyn Channel>>, Failure> {
    if !settings.scim {
        return Ok(None);
    }
    let secrets = Arc::new(settings.local_secrets());
    let client = build_client(settings)?;
    let by_name = settings.scim_link_by_name.iter().copied().map(DestinationId).collect();
    let scim = Scim::new(Arc::new(ReferenceDirectory), client, secrets).linking_by_name(by_name);
    let limits = settings.limits_with_min_slots(Scim::LEAST_SLOTS_PER_SENDER);
    Ok(Some(Arc::new(scim.with_limits(limits))))
}
