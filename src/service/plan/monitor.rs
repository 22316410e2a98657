//! Checks the monitor's URL.

use super::build_client;
use crate::outbound::{Destination, DestinationError};
use crate::service::failure::{Exit, Failure};
use crate::service::monitor::Monitor;
use crate::service::settings::Settings;
use crate::service::settings::networks::{ALLOW_NETWORK_FLAG, admitting_loopback_network};

pub(in crate::service) const NOT_PINGED_MESSAGE: &str = "the monitor is not pinged, because --send is off";

/// `None` without a URL. Also `None` with `--send off`, because a snapshot would hide an outage of production.
pub(in crate::service) fn build_monitor(settings: &Settings) -> Result<Option<Monitor>, Failure> {
    let Some(url) = &settings.monitor_url else { return Ok(None) };
    let destination = Destination::parse_with(url, &settings.networks.policy()).map_err(|error| {
        let next = match (error, admitting_loopback_network(url)) {
            (DestinationError::RefusedAddress, Some(network)) => {
                format!("for a monitor on this machine, set {ALLOW_NETWORK_FLAG} to {network}")
            }
            (DestinationError::RefusedAddress, None) => {
                "for a monitor in a network of your own, set --private-network (POSTRIDER_PRIVATE_NETWORKS)".to_owned()
            }
            _ => "copy the https URL for pings from your monitor".to_owned(),
        };
        Failure::new(Exit::Usage, "cannot use --monitor-url (POSTRIDER_MONITOR_URL)").because(&error).advise(next)
    })?;
    if !settings.send {
        return Ok(None);
    }
    Ok(Some(Monitor { client: build_client(settings)?, destination }))
}
