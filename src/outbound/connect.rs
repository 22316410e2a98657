//! TCP and TLS to admitted addresses, and to no others.

use std::io;
use std::net::SocketAddr;

use rustix::io::Errno;
use rustls::pki_types::ServerName;
use tokio::net::TcpStream;
use tokio::time::{Instant, timeout_at};
use tokio_rustls::TlsConnector;
use tokio_rustls::client::TlsStream;

use postrider_actors::Reason;

use super::address::PublicAddr;
use super::set_last_cause;
use super::tls_errors::{as_tls_error, classify_tls_error, watch_certificate_request};
use crate::model::cause::ErrorCause;

/// Connects to the first admitted address that takes the connection. See [`dial`].
pub(super) async fn connect(addresses: &[PublicAddr], deadline: Instant) -> Result<TcpStream, Reason> {
    let addresses: Vec<SocketAddr> = addresses.iter().map(|address| address.socket_addr()).collect();
    dial_each(&addresses, deadline).await.map_err(|DialError { reason, errors }| {
        set_last_cause(classify_dial_errors(&addresses, &errors));
        reason
    })
}

/// Connects to the first address that takes the connection. Each address gets an equal share of the time that is left.
/// The caller checks the addresses: for a name that a third party gave, it passes only admitted ones.
///
/// Returns [`Reason::Timeout`] if the last address ran out of time, and otherwise [`Reason::Connection`].
pub(crate) async fn dial(addresses: &[SocketAddr], deadline: Instant) -> Result<TcpStream, Reason> {
    dial_each(addresses, deadline).await.map_err(|error| error.reason)
}

struct DialError {
    reason: Reason,
    /// One for each address that failed in time.
    errors: Vec<io::Error>,
}

async fn dial_each(addresses: &[SocketAddr], deadline: Instant) -> Result<TcpStream, DialError> {
    let mut reason = Reason::Connection;
    let mut errors = Vec::new();
    for (index, address) in addresses.iter().enumerate() {
        let left = deadline.saturating_duration_since(Instant::now());
        let still_to_try = u32::try_from(addresses.len() - index).unwrap_or(u32::MAX);
        let share = Instant::now() + left / still_to_try;
        match timeout_at(share, TcpStream::connect(address)).await {
            Ok(Ok(stream)) => {
                let _ = stream.set_nodelay(true); // only saves a little time
                return Ok(stream);
            }
            Ok(Err(error)) => {
                reason = Reason::Connection;
                errors.push(error);
            }
            Err(_) => reason = Reason::Timeout,
        }
    }
    Err(DialError { reason, errors })
}

fn classify_dial_errors(addresses: &[SocketAddr], errors: &[io::Error]) -> Option<ErrorCause> {
    let has_no_route = errors.len() == addresses.len() && errors.iter().all(is_unroutable);
    (has_no_route && has_only_ipv6(addresses)).then_some(ErrorCause::NoIpv6Route)
}

/// Whether this machine has no route, no source address or no support for the address that it dialled. A distant router
/// can report a missing route too, but that is rare.
pub(crate) fn is_unroutable(error: &io::Error) -> bool {
    matches!(error.kind(), io::ErrorKind::NetworkUnreachable | io::ErrorKind::AddrNotAvailable)
        || Errno::from_io_error(error) == Some(Errno::AFNOSUPPORT)
}

pub(crate) fn has_only_ipv6(addresses: &[SocketAddr]) -> bool {
    !addresses.is_empty() && addresses.iter().all(|address| address.ip().to_canonical().is_ipv6())
}

/// Performs the TLS handshake. The peer must present a certificate for `name`.
///
/// Returns [`Reason::Tls`] if TLS itself failed, and [`Reason::Connection`] if the connection under it broke.
pub(crate) async fn handshake(
    connector: &TlsConnector,
    name: &ServerName<'static>,
    stream: TcpStream,
) -> Result<TlsStream<TcpStream>, Reason> {
    let (connected, was_asked) = watch_certificate_request(connector.connect(name.clone(), stream)).await;
    connected.map_err(|error| {
        let Some(error) = as_tls_error(&error) else { return Reason::Connection };
        set_last_cause(classify_tls_error(error, was_asked));
        Reason::Tls
    })
}

/// Whether an I/O error comes from TLS and not from the connection under it.
pub(crate) fn is_tls_error(error: &io::Error) -> bool {
    as_tls_error(error).is_some()
}

#[cfg(test)]
mod tests {
    use std::net::{Ipv4Addr, Ipv6Addr};

    use super::*;

    #[test]
    fn ipv6_is_the_cause_only_if_every_address_needs_it_and_has_no_route() {
        let v6 = SocketAddr::from((Ipv6Addr::LOCALHOST, 443));
        let v4 = SocketAddr::from((Ipv4Addr::LOCALHOST, 443));
        let lacks_ipv6 = |addresses: &[SocketAddr], errors: &[Errno]| {
            let errors: Vec<io::Error> = errors.iter().map(|errno| (*errno).into()).collect();
            classify_dial_errors(addresses, &errors) == Some(ErrorCause::NoIpv6Route)
        };

        for errno in [Errno::NETUNREACH, Errno::ADDRNOTAVAIL, Errno::AFNOSUPPORT] {
            assert!(lacks_ipv6(&[v6], &[errno]), "{errno}");
        }
        assert!(!lacks_ipv6(&[v6], &[Errno::CONNREFUSED]));
        assert!(!lacks_ipv6(&[v6], &[Errno::HOSTUNREACH]));
        assert!(!lacks_ipv6(&[v4, v6], &[Errno::NETUNREACH, Errno::NETUNREACH]));
        assert!(!lacks_ipv6(&[v6, v6], &[Errno::NETUNREACH]), "one address timed out");
    }
}
