//! Sends one query to one name server, through a resolver that knows no other.

use std::net::{IpAddr, SocketAddr};
use std::time::Duration;

use hickory_resolver::TokioResolver;
use hickory_resolver::config::{ConnectionConfig, NameServerConfig, ResolveHosts, ResolverConfig};
use hickory_resolver::lookup::Lookup;
use hickory_resolver::net::runtime::TokioRuntimeProvider;
use hickory_resolver::net::{DnsError, NetError};
use hickory_resolver::proto::op::ResponseCode;
use hickory_resolver::proto::rr::{Name, RecordType};

use crate::model::boxed::BoxFuture;

/// Longer than any look-up waits, because the caller limits the time.
const TIMEOUT: Duration = Duration::from_secs(10);
/// How long "this name does not exist" holds at most. A container's name vanishes while it restarts.
const MAX_NXDOMAIN_TTL: Duration = Duration::from_secs(1);

/// A reason to ignore a server's answer and ask the next one.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub(crate) enum DnsQueryError {
    /// No answer in time.
    #[error("no name server answered in time")]
    Timeout,
    /// The network or the server's machine refuses the question, or the answer cannot be read.
    #[error("the name server is unreachable, or its answer is malformed")]
    Failed,
    /// SERVFAIL, REFUSED and the like.
    #[error("the name server answered: {0}")]
    Code(ResponseCode),
}

impl From<NetError> for DnsQueryError {
    fn from(error: NetError) -> Self {
        match error {
            NetError::Timeout => Self::Timeout,
            NetError::Dns(DnsError::ResponseCode(code)) => Self::Code(code),
            _ => Self::Failed,
        }
    }
}

/// A server's answer.
pub(super) struct AddressRecords {
    pub(super) addresses: Vec<IpAddr>,
    /// The shortest of its records, aliases included. 0 allows one use only (RFC 1035 3.2.1). `None` if the server
    /// names none.
    pub(super) time_to_live: Option<Duration>,
}

pub(super) struct NameServer {
    pub(super) address: SocketAddr,
    /// `None` if no resolver can be made for this address.
    resolver: Option<Box<dyn Resolver>>,
}

/// Hides the resolver's deep type, which every channel holds: see [`boxed`](crate::model::boxed).
trait Resolver: Send + Sync {
    fn look_up(&self, name: Name, kind: RecordType) -> BoxFuture<'_, Result<Lookup, NetError>>;
}

impl Resolver for TokioResolver {
    fn look_up(&self, name: Name, kind: RecordType) -> BoxFuture<'_, Result<Lookup, NetError>> {
        Box::pin(self.lookup(name, kind))
    }
}

impl NameServer {
    pub(super) fn new(address: SocketAddr) -> Self {
        let mut transports = vec![ConnectionConfig::udp(), ConnectionConfig::tcp()];
        for transport in &mut transports {
            transport.port = address.port();
        }
        let only =
            ResolverConfig::from_parts(None, Vec::new(), vec![NameServerConfig::new(address.ip(), true, transports)]);
        let mut builder = TokioResolver::builder_with_config(only, TokioRuntimeProvider::default());
        let options = builder.options_mut();
        // `servers` decides whether a server is asked, which one, and when.
        options.cache_size = 0;
        options.timeout = TIMEOUT;
        options.attempts = 0;
        options.use_hosts_file = ResolveHosts::Never;
        Self { address, resolver: builder.build().ok().map(|resolver| Box::new(resolver) as _) }
    }

    /// The addresses of `name` in the family of `kind`. None if the name does not exist or has no such address.
    pub(super) async fn query(&self, name: &Name, kind: RecordType) -> Result<AddressRecords, DnsQueryError> {
        let resolver = self.resolver.as_ref().ok_or(DnsQueryError::Failed)?;
        let seconds = |ttl: u32| Duration::from_secs(ttl.into());
        match resolver.look_up(name.clone(), kind).await {
            Ok(found) => Ok(AddressRecords {
                addresses: found.answers().iter().filter_map(|record| record.data.ip_addr()).collect(),
                time_to_live: found.answers().iter().map(|record| seconds(record.ttl)).min(),
            }),
            Err(NetError::Dns(DnsError::NoRecordsFound(none))) => {
                let mut time_to_live = none.negative_ttl.map(seconds);
                if none.response_code == ResponseCode::NXDomain {
                    time_to_live = Some(time_to_live.unwrap_or(MAX_NXDOMAIN_TTL).min(MAX_NXDOMAIN_TTL));
                }
                Ok(AddressRecords { addresses: Vec::new(), time_to_live })
            }
            Err(error) => Err(error.into()),
        }
    }
}
