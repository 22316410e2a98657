//! Finds the addresses of a relay. The operator names the relay, so the machine's hosts file and search suffixes count,
//! and private addresses are allowed.

use std::net::{IpAddr, SocketAddr};

use postrider_actors::Reason;
use url::Host;

use super::relay::Relay;
use crate::outbound::{DnsResolver, MAX_ADDRESSES_TRIED, NameFiles};

pub(super) struct Resolver {
    /// `None` if no relay has a name to look up.
    names: Option<DnsResolver>,
}

impl Resolver {
    /// Asks only `name_server` if there is one, and otherwise follows `files`.
    pub(super) fn new(name_server: Option<SocketAddr>, files: NameFiles, relays: &[Relay]) -> Self {
        let has_names = relays.iter().any(|relay| addresses_without_lookup(relay).is_none());
        Self { names: has_names.then(|| DnsResolver::new(name_server, files)) }
    }

    /// The addresses to connect to, in order. [`Reason::Dns`] if the name has no address or the look-up fails.
    pub(super) async fn resolve(&self, relay: &Relay) -> Result<Vec<SocketAddr>, Reason> {
        let ips = match (addresses_without_lookup(relay), relay.host(), &self.names) {
            (Some(ips), _, _) => ips,
            (None, Host::Domain(name), Some(names)) => {
                names.resolve_with_hosts_and_search(name).await.map_err(|_| Reason::Dns)?
            }
            _ => return Err(Reason::Dns),
        };
        Ok(ips.into_iter().take(MAX_ADDRESSES_TRIED).map(|ip| SocketAddr::new(ip, relay.port())).collect())
    }
}

/// The addresses that need no look-up: those of an address literal and of `localhost`.
fn addresses_without_lookup(relay: &Relay) -> Option<Vec<IpAddr>> {
    match relay.host() {
        Host::Ipv4(v4) => Some(vec![(*v4).into()]),
        Host::Ipv6(v6) => Some(vec![(*v6).into()]),
        Host::Domain(_) => relay.loopback_addresses(),
    }
}
