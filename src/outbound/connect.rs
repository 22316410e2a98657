//! TCP and TLS to admitted addresses, and to no others.

use std::net::SocketAddr;

use rustls::CertificateError;
use rustls::pki_types::ServerName;
use tokio::net::TcpStream;
use tokio::time::{Instant, timeout_at};
use tokio_rustls::TlsConnector;
use tokio_rustls::client::TlsStream;

use postrider_actors::Reason;

use super::address::PublicAddr;
use super::named_certificates::is_issuer_error;
use super::set_last_cause;
use crate::model::cause::ErrorCause;

/// Connects to the first admitted address that takes the connection. See [`dial`].
pub(super) async fn connect(addresses: &[PublicAddr], deadline: Instant) -> Result<TcpStream, Reason> {
    let addresses: Vec<SocketAddr> = addresses.iter().map(|address| address.socket_addr()).collect();
    dial(&addresses, deadline).await
}

/// Connects to the first address that takes the connection. Each address gets an equal share of the time that is left.
/// The caller checks the addresses: for a name that a third party gave, it passes only admitted ones.
///
/// Returns [`Reason::Timeout`] if the last address ran out of time, and otherwise [`Reason::Connection`].
pub(crate) async fn dial(addresses: &[SocketAddr], deadline: Instant) -> Result<TcpStream, Reason> {
    let mut last = Reason::Connection;
    for (index, address) in addresses.iter().enumerate() {
        let left = deadline.saturating_duration_since(Instant::now());
        let still_to_try = u32::try_from(addresses.len() - index).unwrap_or(u32::MAX);
        let share = Instant::now() + left / still_to_try;
        match timeout_at(share, TcpStream::connect(address)).await {
            Ok(Ok(stream)) => {
                let _ = stream.set_nodelay(true); // only saves a little time
                return Ok(stream);
            }
            Ok(Err(_)) => last = Reason::Connection,
            Err(_) => last = Reason::Timeout,
        }
    }
    Err(last)
}

/// Performs the TLS handshake. The peer must present a certificate for `name`.
///
/// Returns [`Reason::Tls`] if TLS itself failed, and [`Reason::Connection`] if the connection under it broke.
pub(crate) async fn handshake(
    connector: &TlsConnector,
    name: &ServerName<'static>,
    stream: TcpStream,
) -> Result<TlsStream<TcpStream>, Reason> {
    connector.connect(name.clone(), stream).await.map_err(|error| {
        let Some(error) = error.get_ref().and_then(|inner| inner.downcast_ref()) else { return Reason::Connection };
        set_last_cause(classify_tls_error(error));
        Reason::Tls
    })
}

fn classify_tls_error(error: &rustls::Error) -> Option<ErrorCause> {
    use CertificateError as E;
    use rustls::AlertDescription::{HandshakeFailure, InsufficientSecurity, ProtocolVersion};
    let certificate_error = match error {
        rustls::Error::InvalidCertificate(certificate_error) => certificate_error,
        rustls::Error::AlertReceived(HandshakeFailure | InsufficientSecurity | ProtocolVersion)
        | rustls::Error::PeerIncompatible(_) => return Some(ErrorCause::NoCommonCipher),
        rustls::Error::InvalidMessage(rustls::InvalidMessage::InvalidContentType) => return Some(ErrorCause::NoTls),
        _ => return None,
    };
    match certificate_error {
        E::Expired | E::ExpiredContext { .. } => Some(ErrorCause::CertificateExpired),
        E::NotValidYet | E::NotValidYetContext { .. } => Some(ErrorCause::CertificateNotYetValid),
        E::NotValidForName | E::NotValidForNameContext { .. } => Some(ErrorCause::CertificateNameMismatch),
        // An authority with the name of a trusted one, but with another key.
        E::BadSignature => Some(ErrorCause::CertificateUntrusted),
        _ => is_issuer_error(error).then_some(ErrorCause::CertificateUntrusted),
    }
}

/// Whether an I/O error comes from TLS and not from the connection under it.
pub(crate) fn is_tls_error(error: &std::io::Error) -> bool {
    error.get_ref().is_some_and(|inner| inner.is::<rustls::Error>())
}
