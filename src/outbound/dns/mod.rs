//! Resolves names to addresses, for HTTPS destinations and mail relays alike.
//!
//! `query` sends one query to one name server. `servers` asks one server after the other until one answers,
//! unless `cache` has the answer.
//! `machine` reads /etc/resolv.conf and /etc/hosts. [`DnsResolver`] joins the answers for both address families.
//!
//! The files that are read and the answers that count are those of the C library. The time limits are shorter, because
//! a look-up has to fit in the time that an attempt has for its connection. Nothing that a name server says is logged.

mod cache;
mod machine;
mod query;
mod servers;

use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr};
use std::pin::pin;
use std::time::Duration;

use hickory_resolver::proto::rr::{Name, RecordType};
use tokio::time::timeout;

use self::cache::MAX_TTL;
pub use self::machine::NameFiles;
use self::machine::SystemDnsConfig;
use self::query::DnsQueryError;
use self::servers::NameServers;

/// How long to wait for the second address family once the first has an address. Some name servers never answer
/// questions for IPv6 addresses.
const SECOND_FAMILY_TIMEOUT: Duration = Duration::from_millis(300);
/// The oldest answer for a relay's name that is used. A password reset must not wait for the old address of a relay
/// that has moved, and only a new connection needs a look-up.
const MAX_RELAY_ANSWER_AGE: Duration = Duration::from_secs(5);

pub(crate) enum DnsResolver {
    /// By this server alone.
    Server(NameServers),
    /// As this machine is configured.
    System(SystemDnsConfig),
}

/// A name without an address to connect to.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub(crate) enum LookupError {
    /// The name servers say so, or the name can have none.
    #[error("the name has no address")]
    NoAddress,
    /// No name server gave an answer that counts.
    #[error(transparent)]
    NoAnswer(#[from] DnsQueryError),
}

impl DnsResolver {
    /// Asks `name_server` if there is one, and otherwise follows `files`.
    pub(crate) fn new(name_server: Option<SocketAddr>, files: NameFiles) -> Self {
        match name_server {
            Some(address) => Self::Server(NameServers::new(vec![address])),
            None => Self::System(SystemDnsConfig::new(files)),
        }
    }

    /// The addresses of a name that a third party gave. The name is absolute: neither a search suffix nor the hosts
    /// file may turn it into a name of the operator's own network.
    pub(crate) async fn resolve_absolute(&self, name: &str) -> Result<Vec<IpAddr>, LookupError> {
        let name = parse_fqdn(name)?;
        match self {
            Self::Server(servers) => lookup_addresses(servers, &name, MAX_TTL).await,
            Self::System(system) => lookup_addresses(&system.servers(), &name, MAX_TTL).await,
        }
    }

    /// Lets the kept answers for an absolute name expire early, because they led to no response.
    pub(super) fn expire_early(&self, name: &str) {
        let Ok(name) = parse_fqdn(name) else { return };
        match self {
            Self::Server(servers) => servers.expire_early(&name),
            Self::System(system) => system.servers().expire_early(&name),
        }
    }

    /// The name servers that give no answer for `name`, though another one may.
    pub(crate) async fn failing_servers(&self, name: &str) -> Vec<(SocketAddr, DnsQueryError)> {
        match (self, parse_fqdn(name)) {
            (_, Err(_)) => Vec::new(),
            (Self::Server(servers), Ok(name)) => servers.find_failing(&name).await,
            (Self::System(system), Ok(name)) => system.servers().find_failing(&name).await,
        }
    }

    /// The addresses of a name that the operator gave. Like other programs of this machine, it looks in the hosts file
    /// first and then uses the search suffixes.
    pub(crate) async fn resolve_with_hosts_and_search(&self, name: &str) -> Result<Vec<IpAddr>, LookupError> {
        let system = match self {
            Self::Server(servers) => return lookup_addresses(servers, &parse_fqdn(name)?, MAX_RELAY_ANSWER_AGE).await,
            Self::System(system) => system,
        };
        let in_hosts_file = system.lookup_in_hosts(name);
        if !in_hosts_file.is_empty() {
            return Ok(in_hosts_file);
        }
        let servers = system.servers();
        let mut last = LookupError::NoAddress;
        for candidate in system.search_candidates(name) {
            match lookup_addresses(&servers, &candidate, MAX_RELAY_ANSWER_AGE).await {
                // A server may know nothing of one suffix and answer for the next. A silent server stays silent.
                Err(error) if error != LookupError::NoAnswer(DnsQueryError::Timeout) => last = error,
                ended => return ended,
            }
        }
        Err(last)
    }
}

fn parse_fqdn(name: &str) -> Result<Name, LookupError> {
    let mut name = Name::from_ascii(name).map_err(|_| LookupError::NoAddress)?;
    name.set_fqdn(true);
    Ok(name)
}

/// Looks up both families. The addresses alternate, so that the second one tried is of the other family.
async fn lookup_addresses(servers: &NameServers, name: &Name, max_age: Duration) -> Result<Vec<IpAddr>, LookupError> {
    if let Some(known) = resolve_special_use_name(name) {
        return known;
    }

    let mut v4 = pin!(servers.query(name, RecordType::A, max_age));
    let mut v6 = pin!(servers.query(name, RecordType::AAAA, max_age));
    let (v4, v6) = tokio::select! {
        v4 = &mut v4 => { let v6 = await_second_family(&v4, v6).await; (v4, v6) }
        v6 = &mut v6 => { let v4 = await_second_family(&v6, v4).await; (v4, v6) }
    };
    let error = v4.as_ref().err().or(v6.as_ref().err()).copied();
    let found = interleave(v4.unwrap_or_default(), v6.unwrap_or_default());
    match error {
        _ if !found.is_empty() => Ok(found),
        Some(error) => Err(error.into()),
        None => Err(LookupError::NoAddress),
    }
}

type QueryResult = Result<Vec<IpAddr>, DnsQueryError>;

/// Waits for the second family, but only for [`SECOND_FAMILY_TIMEOUT`] if the first already has an address.
async fn await_second_family(first: &QueryResult, second: impl Future<Output = QueryResult>) -> QueryResult {
    if first.as_ref().is_ok_and(|found| !found.is_empty()) {
        timeout(SECOND_FAMILY_TIMEOUT, second).await.unwrap_or(Err(DnsQueryError::Timeout))
    } else {
        second.await
    }
}

fn interleave(v4: Vec<IpAddr>, v6: Vec<IpAddr>) -> Vec<IpAddr> {
    let mut v4 = v4.into_iter();
    let mut v6 = v6.into_iter();
    let mut all = Vec::with_capacity(v4.len() + v6.len());
    while v4.len() + v6.len() > 0 {
        all.extend(v4.next().into_iter().chain(v6.next()));
    }
    all
}

/// Answers special names without a name server (RFC 6761 6.3 and 6.4, RFC 7686 2).
fn resolve_special_use_name(name: &Name) -> Option<Result<Vec<IpAddr>, LookupError>> {
    let last = name.iter().next_back()?.to_ascii_lowercase();
    match last.as_slice() {
        b"localhost" => Some(Ok(vec![Ipv4Addr::LOCALHOST.into(), Ipv6Addr::LOCALHOST.into()])),
        b"invalid" | b"onion" => Some(Err(LookupError::NoAddress)),
        _ => None,
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]

    use super::*;

    #[test]
    fn ipv4_and_ipv6_addresses_are_interleaved() {
        let ips = |texts: &[&str]| texts.iter().map(|text| text.parse().unwrap()).collect::<Vec<IpAddr>>();
        let (v4, v6) = (ips(&["192.0.2.1", "192.0.2.2", "192.0.2.3"]), ips(&["2001:db8::1"]));
        assert_eq!(interleave(v4.clone(), v6.clone()), ips(&["192.0.2.1", "2001:db8::1", "192.0.2.2", "192.0.2.3"]));
        assert_eq!(interleave(vec![], v6.clone()), v6);
    }

    #[test]
    fn special_use_names_need_no_query() {
        let known =
            |name: &str| resolve_special_use_name(&parse_fqdn(name).unwrap()).map(|known| known.map(|ips| ips.len()));
        assert_eq!(known("localhost"), Some(Ok(2)));
        assert_eq!(known("a.LocalHost"), Some(Ok(2)));
        assert_eq!(known("a.invalid"), Some(Err(LookupError::NoAddress)));
        assert_eq!(known("localhost.example"), None);
    }
}
