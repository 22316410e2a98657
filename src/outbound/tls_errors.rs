//! Finds the cause of a TLS error. `tests/data/server_mistakes.csv` has the alerts that real servers sent.

use std::cell::Cell;
use std::io;
use std::sync::Arc;

use rustls::client::ResolvesClientCert;
use rustls::sign::CertifiedKey;
use rustls::{AlertDescription, CertificateError, InvalidMessage, SignatureScheme};

use super::named_certificates::is_issuer_error;
use crate::model::cause::ErrorCause;

tokio::task_local! {
    static WAS_ASKED: Cell<bool>;
}

/// Sends no client certificate, and notes that the server asked for one. With TLS 1.2, OpenSSL sends the same alert
/// for a missing certificate as for a missing cipher, so only the request tells them apart.
#[derive(Debug)]
pub(super) struct NoClientCertificate;

impl ResolvesClientCert for NoClientCertificate {
    fn resolve(&self, _: &[&[u8]], _: &[SignatureScheme]) -> Option<Arc<CertifiedKey>> {
        let _ = WAS_ASKED.try_with(|was_asked| was_asked.set(true));
        None
    }

    fn has_certs(&self) -> bool {
        false
    }
}

/// Runs a handshake, and also returns whether the server asked for a client certificate.
pub(super) async fn watch_certificate_request<T>(handshake: impl Future<Output = T>) -> (T, bool) {
    WAS_ASKED.scope(Cell::new(false), async { (handshake.await, WAS_ASKED.with(Cell::get)) }).await
}

pub(super) fn as_tls_error(error: &io::Error) -> Option<&rustls::Error> {
    error.get_ref()?.downcast_ref()
}

/// The cause of an error in the handshake. `was_asked`: the server has asked for a client certificate.
pub(super) fn classify_tls_error(error: &rustls::Error, was_asked: bool) -> Option<ErrorCause> {
    match error {
        rustls::Error::InvalidCertificate(certificate_error) => classify_certificate_error(certificate_error)
            .or_else(|| is_issuer_error(error).then_some(ErrorCause::CertificateUntrusted)),
        rustls::Error::AlertReceived(alert) => classify_alert(*alert, was_asked),
        rustls::Error::PeerIncompatible(_) => Some(ErrorCause::NoCommonCipher),
        rustls::Error::InvalidMessage(InvalidMessage::InvalidContentType) => Some(ErrorCause::NoTls),
        _ => None,
    }
}

/// Whether an error after the handshake is about a missing client certificate. With TLS 1.3, the client ends its
/// handshake before the server can object.
pub(super) fn demands_client_certificate(error: &rustls::Error) -> bool {
    classify_tls_error(error, false) == Some(ErrorCause::ClientCertificateRequired)
}

fn classify_alert(alert: AlertDescription, was_asked: bool) -> Option<ErrorCause> {
    use AlertDescription as A;
    match alert {
        A::CertificateRequired | A::BadCertificate => Some(ErrorCause::ClientCertificateRequired),
        A::HandshakeFailure if was_asked => Some(ErrorCause::ClientCertificateRequired),
        A::HandshakeFailure | A::InsufficientSecurity | A::ProtocolVersion => Some(ErrorCause::NoCommonCipher),
        A::UnrecognisedName => Some(ErrorCause::UnknownServerName),
        A::InternalError => Some(ErrorCause::HandshakeInternalError),
        A::NoApplicationProtocol => Some(ErrorCause::NoHttp1),
        _ => None,
    }
}

const fn classify_certificate_error(error: &CertificateError) -> Option<ErrorCause> {
    use CertificateError as E;
    match error {
        E::Expired | E::ExpiredContext { .. } => Some(ErrorCause::CertificateExpired),
        E::NotValidYet | E::NotValidYetContext { .. } => Some(ErrorCause::CertificateNotYetValid),
        E::NotValidForName | E::NotValidForNameContext { .. } => Some(ErrorCause::CertificateNameMismatch),
        // An authority with the name of a trusted one, but with another key.
        E::BadSignature => Some(ErrorCause::CertificateUntrusted),
        _ => None,
    }
}

#[cfg(all(test, feature = "cli"))]
#[allow(clippy::unwrap_used)]
mod tests {
    use std::time::Duration;

    use http_body_util::Full;
    use postrider_actors::Reason;
    use rustls::crypto::aws_lc_rs;
    use rustls::pki_types::PrivatePkcs8KeyDer;
    use rustls::server::WebPkiClientVerifier;
    use rustls::version::{TLS12, TLS13};
    use rustls::{RootCertStore, ServerConfig};
    use tokio::net::{TcpListener, TcpStream};
    use tokio_rustls::{TlsAcceptor, TlsConnector};

    use super::super::connect::handshake;
    use super::super::exchange::{ExchangeError, Http1Connection};
    use super::super::tls;
    use super::*;
    use crate::model::diagnosis::{AttemptError, DeliverySituation, describe_for_customer};
    use crate::model::names;

    /// The error and the cause that an attempt stores after the server has `sent` this.
    fn stored_after(sent: &str) -> (&str, Option<ErrorCause>) {
        let Some(alert) = sent.strip_prefix("alert ") else { return (sent, None) };
        let number: u8 = alert.split(' ').next().unwrap().parse().unwrap();
        let error = rustls::Error::AlertReceived(number.into());
        ("tls", classify_tls_error(&error, alert.ends_with("certificate request")))
    }

    #[tokio::test]
    async fn a_demand_for_a_client_certificate_is_named_with_each_version_of_tls() {
        let self_signed = rcgen::generate_simple_self_signed(["hooks.example".to_owned()]).unwrap();
        let pinned = tempfile::NamedTempFile::new().unwrap();
        std::fs::write(&pinned, self_signed.cert.pem()).unwrap();
        let connector = TlsConnector::from(Arc::new(tls::client_config(Some(pinned.path())).unwrap()));

        let provider = Arc::new(aws_lc_rs::default_provider());
        let mut roots = RootCertStore::empty();
        roots.add(self_signed.cert.der().clone()).unwrap();
        let verifier = WebPkiClientVerifier::builder_with_provider(roots.into(), Arc::clone(&provider));
        let verifier = verifier.build().unwrap();

        for version in [&TLS12, &TLS13] {
            let key = PrivatePkcs8KeyDer::from(self_signed.signing_key.serialize_der());
            let config = ServerConfig::builder_with_provider(Arc::clone(&provider))
                .with_protocol_versions(&[version])
                .unwrap()
                .with_client_cert_verifier(Arc::clone(&verifier))
                .with_single_cert(vec![self_signed.cert.der().clone()], key.into())
                .unwrap();
            let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
            let address = listener.local_addr().unwrap();

            // The server returns its socket, so that no reset overtakes the alert.
            let server = async {
                let (stream, _) = listener.accept().await.unwrap();
                TlsAcceptor::from(Arc::new(config)).accept(stream).into_fallible().await.unwrap_err()
            };
            let client = postrider_actors::internal::with_own_report(async {
                let stream = TcpStream::connect(address).await.unwrap();
                let stream = handshake(&connector, &"hooks.example".try_into().unwrap(), stream).await?;
                let connection = Http1Connection::new(stream, address).await?;
                match connection.exchange(hyper::Request::new(Full::default())).await {
                    Err(ExchangeError::Failed(reason)) => Err(reason),
                    _ => Ok(()),
                }
            });
            let exchange = tokio::time::timeout(Duration::from_secs(60), async { tokio::join!(server, client) });
            let (_socket, (result, report)) = exchange.await.unwrap();

            assert_eq!(result, Err(Reason::Tls), "{version:?}");
            assert_eq!(ErrorCause::of_report(&report), Some(ErrorCause::ClientCertificateRequired), "{version:?}");
        }
    }

    #[test]
    fn operator_and_customer_learn_the_mistake_behind_what_real_servers_sent() {
        let path = concat!(env!("CARGO_MANIFEST_DIR"), "/tests/data/server_mistakes.csv");
        let table = std::fs::read_to_string(path).unwrap();
        let rows = Vec::from_iter(table.lines().filter(|line| !line.starts_with('#')));
        assert!(rows.len() > 30);

        for row in rows {
            let [_, _, sent, words] = Vec::from_iter(row.split(',')).try_into().unwrap();
            let (error, cause) = stored_after(sent);
            let stored = AttemptError { cause: cause.map(|cause| cause.as_str().into()), ..AttemptError::new(error) };
            let diagnosis = DeliverySituation::Retrying(stored).diagnose(names::WEBHOOK);

            let for_operator = format!("{} {}", diagnosis.sentence, diagnosis.next_step.unwrap());
            assert!(for_operator.contains(words), "{row}: {for_operator}");
            let for_customer = describe_for_customer(error, cause).unwrap_or_default();
            assert!(for_customer.contains(words), "{row}: {for_customer}");
        }
    }
}
