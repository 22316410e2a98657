//! Private networks that an operator opens to receivers, and the addresses in them that stay closed.

use std::net::{IpAddr, Ipv4Addr, Ipv6Addr};

use ipnet::{IpNet, Ipv4Net, Ipv6Net};

/// An operator can open networks within these blocks (RFC 1918, RFC 6598, RFC 4193).
const PRIVATE_BLOCKS: [IpNet; 5] = [
    v4([10, 0, 0, 0], 8),
    v4([172, 16, 0, 0], 12),
    v4([192, 168, 0, 0], 16),
    v4([100, 64, 0, 0], 10),
    v6([0xfc00, 0], 7),
];

/// Where cloud platforms serve credentials to any process that asks, as far as it is inside those blocks. The
/// well-known 169.254.169.254 is link-local and so in none of them.
const CLOUD_METADATA_NETWORKS: [IpNet; 4] = [
    v4([100, 100, 100, 200], 32), // Alibaba Cloud
    v6([0xfd00, 0xec2], 32),      // AWS
    v6([0xfd20, 0xce], 32),       // Google Cloud
    v6([0xfd00, 0xc1], 32),       // Oracle Cloud
];

const fn v4([a, b, c, d]: [u8; 4], length: u8) -> IpNet {
    IpNet::V4(Ipv4Net::new_assert(Ipv4Addr::new(a, b, c, d), length))
}

const fn v6([a, b]: [u16; 2], length: u8) -> IpNet {
    IpNet::V6(Ipv6Net::new_assert(Ipv6Addr::new(a, b, 0, 0, 0, 0, 0, 0), length))
}

/// A network that is not within the private blocks.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
#[error(
    "{0} is not a private network: it must be within 10.0.0.0/8, 172.16.0.0/12, 192.168.0.0/16, 100.64.0.0/10 or fc00::/7"
)]
pub struct NotPrivate(pub IpNet);

/// Networks within the private blocks.
#[derive(Debug, Clone, Default)]
pub(super) struct PrivateNetworks(Vec<IpNet>);

impl PrivateNetworks {
    pub(super) fn new(networks: Vec<IpNet>) -> Result<Self, NotPrivate> {
        match networks.iter().find(|network| !PRIVATE_BLOCKS.iter().any(|block| block.contains(*network))) {
            Some(network) => Err(NotPrivate(*network)),
            None => Ok(Self(networks)),
        }
    }

    pub(super) fn contains(&self, ip: IpAddr) -> bool {
        self.0.iter().any(|network| network.contains(&ip))
            && !CLOUD_METADATA_NETWORKS.iter().any(|network| network.contains(&ip))
    }
}

// `make mutants` runs these tests with a broken guard, so none of them may connect or ask a name server.
#[cfg(test)]
#[allow(clippy::unwrap_used)]
mod tests {
    use super::*;

    fn networks(texts: &[&str]) -> Result<PrivateNetworks, NotPrivate> {
        PrivateNetworks::new(texts.iter().map(|text| text.parse().unwrap()).collect())
    }

    #[test]
    fn only_networks_within_the_private_blocks_can_be_opened() {
        assert!(networks(&["10.0.0.0/8", "172.20.0.0/16", "192.168.1.7/32", "100.64.0.0/10", "fd12::/16"]).is_ok());
        for refused in
            ["0.0.0.0/0", "8.0.0.0/5", "169.254.0.0/16", "127.0.0.0/8", "172.16.0.0/11", "::/0", "fe80::/10", "::1/128"]
        {
            assert_eq!(networks(&["10.0.0.0/8", refused]).unwrap_err(), NotPrivate(refused.parse().unwrap()));
        }
    }

    #[test]
    fn metadata_services_stay_closed_in_an_open_network() {
        let open = networks(&["10.0.0.0/8", "100.64.0.0/10", "fc00::/7"]).unwrap();
        for (address, is_open) in [
            ("10.1.2.3", true),
            ("100.100.100.201", true),
            ("fd12::1", true),
            ("192.168.1.1", false),
            ("100.100.100.200", false),
            ("fd00:ec2::254", false),
            ("fd20:ce::254", false),
            ("fd00:c1::a9fe:a9fe", false),
            ("169.254.169.254", false),
        ] {
            assert_eq!(open.contains(address.parse().unwrap()), is_open, "{address}");
        }
    }
}
