//! Decides which addresses may be dialled. [`PublicAddr`] proves that one may.

use std::net::{IpAddr, Ipv4Addr, SocketAddr};

use ipnet::IpNet;

use super::private_networks::{NotPrivate, PrivateNetworks};
use super::registry::{embedded_v4, is_global_v4, is_global_v6};

/// Decides which addresses may be dialled. The default admits only globally reachable ones.
#[derive(Debug, Clone, Default)]
pub struct AddressPolicy {
    extra: Vec<IpNet>,
    private: PrivateNetworks,
    is_confined: bool,
}

/// An address that a policy admitted. Nothing else is ever dialled.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct PublicAddr(SocketAddr);

/// The address is not globally reachable (IANA special-purpose registries, multicast, reserved).
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
#[error("the address is not public")]
pub struct RefusedAddress;

impl AddressPolicy {
    /// Also admits `networks`, however private: **for tests and demos**, whose receivers listen on loopback.
    ///
    /// Anyone who may name a destination can then reach these networks, so a client built with this policy logs a
    /// warning. An IPv4 network also admits the IPv6 addresses that embed one of its addresses. `localhost` is admitted
    /// if 127.0.0.1 is, and leads to ::1 too if that is admitted.
    pub fn allowing_networks_for_tests_and_demos(networks: Vec<IpNet>) -> Self {
        Self { extra: networks, ..Self::default() }
    }

    /// Also admits receivers in these private networks, for a service whose receivers are in its own network.
    ///
    /// Anyone who may name a destination can reach every HTTPS server there, so name networks that hold receivers and
    /// little else. Link-local addresses, loopback and the metadata services of cloud platforms are refused all the
    /// same.
    ///
    /// # Errors
    /// If a network is not within 10.0.0.0/8, 172.16.0.0/12, 192.168.0.0/16, 100.64.0.0/10 or fc00::/7.
    pub fn with_private_networks(self, networks: Vec<IpNet>) -> Result<Self, NotPrivate> {
        Ok(Self { private: PrivateNetworks::new(networks)?, ..self })
    }

    /// Dials only loopback addresses, and asks no name server for a request: **for development**.
    ///
    /// A URL on this machine may then begin with `http://`. Other URLs can still be registered, but a request to one is
    /// refused before anything is sent.
    #[must_use]
    pub fn confined_to_this_machine(self) -> Self {
        Self { is_confined: true, ..self }
    }

    pub(super) const fn is_confined(&self) -> bool {
        self.is_confined
    }

    /// The policy for a URL that a customer chose. Networks for tests and demos stay open.
    pub(crate) fn without_private_networks(&self) -> Self {
        Self { private: PrivateNetworks::default(), ..self.clone() }
    }

    /// The networks admitted for tests and demos; empty in production.
    pub fn extra_networks(&self) -> &[IpNet] {
        &self.extra
    }

    /// Admits an address to be dialled. IPv4-mapped, NAT64 (64:ff9b::/96) and 6to4 addresses are judged as the IPv4
    /// address they reach. The scope id and the flow label are dropped.
    ///
    /// # Errors
    /// [`RefusedAddress`] if neither the registries nor an extra network admit it.
    pub fn admit(&self, address: SocketAddr) -> Result<PublicAddr, RefusedAddress> {
        let ip = address.ip();
        let is_admitted = if self.is_confined { ip.is_loopback() } else { self.admits(ip) };
        if is_admitted { Ok(PublicAddr(SocketAddr::new(ip, address.port()))) } else { Err(RefusedAddress) }
    }

    /// Whether a URL may name the address.
    pub(super) fn admits(&self, ip: IpAddr) -> bool {
        if self.is_confined && ip.is_loopback() {
            return true;
        }
        if self.extra.iter().any(|network| network.contains(&ip)) || self.private.contains(ip) {
            return true;
        }
        match ip {
            IpAddr::V4(v4) => is_global_v4(v4),
            IpAddr::V6(v6) => embedded_v4(v6).map_or_else(|| is_global_v6(v6), |v4| self.admits(IpAddr::V4(v4))),
        }
    }

    pub(super) fn admits_loopback(&self) -> bool {
        self.admits(IpAddr::V4(Ipv4Addr::LOCALHOST))
    }
}

impl PublicAddr {
    /// The address to dial.
    pub const fn socket_addr(self) -> SocketAddr {
        self.0
    }
}
