//! The flags that let receivers be in networks that are not public.

use clap::Args;
use ipnet::IpNet;

use crate::outbound::{AddressPolicy, Destination, DestinationError};
use crate::service::failure::{Exit, Failure};

pub(in crate::service) const ALLOW_NETWORK_FLAG: &str = "--allow-network-for-tests-and-demos";

/// The value of that flag for `url`, if the URL leads to this machine.
pub(in crate::service) fn admitting_loopback_network(url: &str) -> Option<&'static str> {
    ["127.0.0.0/8", "::1/128"].into_iter().find(|network| {
        let policy =
            AddressPolicy::allowing_networks_for_tests_and_demos(network.parse::<IpNet>().into_iter().collect());
        Destination::parse_with(url, &policy).is_ok()
    })
}

/// Without these settings, only receivers with public addresses are contacted.
#[derive(Debug, Clone, Args)]
#[non_exhaustive]
pub struct Networks {
    /// Allow receivers in this private network, such as 10.20.0.0/16, as an exception to the SSRF protection. Repeat it
    /// for several. Anyone who may name a receiver's URL can then reach every HTTPS server there.
    #[arg(long = "private-network", env = "POSTRIDER_PRIVATE_NETWORKS", value_name = "CIDR", value_delimiter = ',', value_parser = parse_private_network)]
    pub private_networks: Vec<IpNet>,

    /// Allow receivers in any network, also on this machine. This weakens the SSRF protection, so never use it in
    /// production.
    #[arg(long, value_name = "CIDR")]
    pub allow_network_for_tests_and_demos: Vec<IpNet>,

    /// Set for `postrider dev` and its database. No flag sets it, so no setting can make `serve` send without TLS.
    #[arg(skip)]
    #[doc(hidden)]
    pub is_confined: bool,
}

fn parse_private_network(text: &str) -> Result<IpNet, String> {
    let network: IpNet = text.trim().parse().map_err(|_| "expected a network such as 10.20.0.0/16".to_owned())?;
    AddressPolicy::default().with_private_networks(vec![network]).map_err(|error| {
        match network.addr().is_loopback() {
            true => format!("{error}; for a receiver on this machine, pass {ALLOW_NETWORK_FLAG} {network} instead"),
            false => error.to_string(),
        }
    })?;
    Ok(network)
}

impl Networks {
    /// Checks networks from a host's code, which no parser has seen.
    pub(in crate::service) fn validate(&self) -> Result<(), Failure> {
        let checked =
            self.private_networks.iter().try_for_each(|network| parse_private_network(&network.to_string()).map(drop));
        checked.map_err(|why| Failure::new(Exit::Usage, format!("cannot use --private-network: {why}")))
    }

    #[doc(hidden)]
    pub fn policy(&self) -> AddressPolicy {
        let policy =
            AddressPolicy::allowing_networks_for_tests_and_demos(self.allow_network_for_tests_and_demos.clone());
        let policy = if self.is_confined { policy.confined_to_this_machine() } else { policy };
        // Each network has been checked, so this changes nothing.
        policy.clone().with_private_networks(self.private_networks.clone()).unwrap_or(policy)
    }

    /// Refuses a URL that a flag or https would make usable, with advice. The library reports all other faults.
    /// `login` is the advice for a URL with credentials: how to set them for this kind of receiver.
    #[doc(hidden)]
    pub fn check(&self, url: Option<&str>, login: Option<&str>) -> Result<(), Failure> {
        let Some(url) = url else { return Ok(()) };
        let Err(error) = Destination::parse_with(url, &self.policy()) else { return Ok(()) };
        let refused = Failure::new(Exit::Usage, format!("cannot use the URL: {error}"));
        if matches!(error, DestinationError::Userinfo)
            && let Some(login) = login
        {
            return Err(refused.advise(format!("take the credentials out of the URL; {login}")));
        }

        // The flags below would not help with the database of `postrider dev`, so the library's own refusal stands.
        if self.is_confined {
            return Ok(());
        }
        let advice = match (error, admitting_loopback_network(url)) {
            (DestinationError::Scheme, _) => format!(
                "a receiver on this machine needs https too, and `serve` then needs its certificate in --extra-roots \
                 and {ALLOW_NETWORK_FLAG} 127.0.0.0/8; the database of `postrider dev` accepts http://localhost"
            ),
            (DestinationError::RefusedAddress, Some(network)) => {
                format!("for a receiver on this machine, pass {ALLOW_NETWORK_FLAG} {network} here and to `serve`")
            }
            (DestinationError::RefusedAddress, None) => {
                "for a receiver in a network of your own, pass --private-network CIDR here and to `serve`".to_owned()
            }
            _ => return Ok(()),
        };
        Err(refused.advise(advice))
    }

    /// A reminder if only these flags admit the URL, because they apply to one process.
    #[doc(hidden)]
    pub fn reminder(&self, url: Option<&str>) -> Option<String> {
        url.filter(|url| !self.is_confined && Destination::parse(url).is_err())?;
        let private = self.private_networks.iter().map(|network| format!(" --private-network {network}"));
        let any =
            self.allow_network_for_tests_and_demos.iter().map(|network| format!(" {ALLOW_NETWORK_FLAG} {network}"));
        let flags: String = private.chain(any).collect();
        Some(format!("`serve` needs{flags} too, and --extra-roots FILE if no public authority issued the certificate"))
    }
}
