//! Finds the addresses to dial: one look-up for each new connection, of an absolute name, judged as a whole.

use std::borrow::Cow;
use std::net::{IpAddr, SocketAddr};

use postrider_actors::Reason;
use url::Host;

use super::address::{AddressPolicy, PublicAddr};
use super::destination::{Destination, is_localhost, is_loopback_host};
use super::dns::DnsResolver;

/// The most addresses that one attempt dials. All addresses of a name are judged, however many it has.
pub const MAX_ADDRESSES_TRIED: usize = 16;

/// The addresses to dial, in order. An address in the URL is judged too, but not looked up.
///
/// A failed look-up, or an answer without an address, is [`Reason::Dns`]. A single refused address refuses the whole
/// destination: [`Reason::RefusedDestination`].
pub(super) async fn resolve(
    resolver: &DnsResolver,
    destination: &Destination,
    policy: &AddressPolicy,
) -> Result<Vec<PublicAddr>, Reason> {
    // The destination may have been parsed under another policy. Under a confined one, a look-up would leave the
    // machine.
    let is_refused =
        if policy.is_confined() { !is_loopback_host(destination.host()) } else { destination.is_plain_http() };
    if is_refused {
        return Err(Reason::RefusedDestination);
    }
    let mut ips: Vec<IpAddr> = match destination.host() {
        Host::Ipv4(v4) => vec![IpAddr::V4(*v4)],
        Host::Ipv6(v6) => vec![IpAddr::V6(*v6)],
        Host::Domain(name) => resolver.resolve_absolute(name).await.map_err(|_| Reason::Dns)?,
    };
    // No third party chooses the addresses of `localhost`, and an operator who allows 127.0.0.0/8 means that name too.
    if matches!(destination.host(), Host::Domain(name) if is_localhost(name)) && policy.admits_loopback() {
        ips.retain(|ip| policy.admits(*ip));
    }
    check_addresses(ips, destination, policy)
}

/// Lets a destination's DNS answers expire early unless it responds, because it may have moved. It does so when it
/// drops, because a timeout drops the attempt's future.
pub(super) struct DnsAnswerGuard<'a> {
    pub(super) resolver: &'a DnsResolver,
    pub(super) destination: &'a Destination,
    pub(super) has_response: bool,
}

impl Drop for DnsAnswerGuard<'_> {
    fn drop(&mut self) {
        if !self.has_response
            && let Host::Domain(name) = self.destination.host()
        {
            self.resolver.expire_early(name);
        }
    }
}

/// Whether `destination` may use all of these addresses. Another one with the same URL may have looked them up.
pub(super) fn admits_all(addresses: &[SocketAddr], destination: &Destination, policy: &AddressPolicy) -> bool {
    let policy = policy_for(destination, policy);
    addresses.iter().all(|address| policy.admit(*address).is_ok())
}

fn policy_for<'a>(destination: &Destination, policy: &'a AddressPolicy) -> Cow<'a, AddressPolicy> {
    if destination.may_be_private { Cow::Borrowed(policy) } else { Cow::Owned(policy.without_private_networks()) }
}

fn check_addresses(
    ips: Vec<IpAddr>,
    destination: &Destination,
    policy: &AddressPolicy,
) -> Result<Vec<PublicAddr>, Reason> {
    let policy = policy_for(destination, policy);
    let admitted: Result<Vec<PublicAddr>, _> =
        ips.into_iter().map(|ip| policy.admit(SocketAddr::new(ip, destination.port()))).collect();
    let mut addresses = admitted.map_err(|_| Reason::RefusedDestination)?;
    addresses.truncate(MAX_ADDRESSES_TRIED);
    Ok(addresses)
}

// `make mutants` runs these tests with a broken guard, so none of them may connect or ask a name server.
#[cfg(test)]
#[allow(clippy::unwrap_used)]
mod tests {
    use super::*;

    #[test]
    fn a_name_that_a_customer_chose_leads_into_no_private_network() {
        let policy = AddressPolicy::default().with_private_networks(vec!["10.20.0.0/16".parse().unwrap()]).unwrap();
        let mut destination = Destination::parse("https://hooks.example.com/in").unwrap();
        let judge = |destination: &Destination, ip: &str| {
            check_addresses(vec![ip.parse().unwrap()], destination, &policy).err()
        };
        assert_eq!(judge(&destination, "10.20.0.7"), None);
        destination.deny_private_networks();
        assert_eq!(judge(&destination, "10.20.0.7"), Some(Reason::RefusedDestination));
        assert_eq!(judge(&destination, "64:ff9b::a14:7"), Some(Reason::RefusedDestination));
    }

    /// The URL has an address, so no name server is asked.
    #[tokio::test]
    async fn a_customers_url_on_this_machine_is_admitted_only_while_the_policy_is_confined() {
        let resolver = DnsResolver::new(Some("127.0.0.1:0".parse().unwrap()), crate::outbound::NameFiles::default());
        let confined = AddressPolicy::default().confined_to_this_machine();
        let mut destination = Destination::parse_with("http://127.0.0.1:8080/", &confined).unwrap();
        destination.deny_private_networks();
        let admitted = resolve(&resolver, &destination, &confined).await.unwrap();
        assert_eq!(admitted[0].socket_addr().to_string(), "127.0.0.1:8080");
        assert_eq!(resolve(&resolver, &destination, &AddressPolicy::default()).await, Err(Reason::RefusedDestination));
    }
}
