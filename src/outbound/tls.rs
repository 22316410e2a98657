//! The TLS client configuration: TLS 1.2 or newer, with the platform's roots and the operator's.

use std::path::{Path, PathBuf};
use std::sync::Arc;

use rustls::client::{Resumption, WebPkiServerVerifier};
use rustls::crypto::aws_lc_rs;
use rustls::pki_types::pem;
use rustls::{ClientConfig, RootCertStore};

use super::extra_roots::read_roots;
use super::named_certificates::CertificateVerifier;
use super::tls_errors::NoClientCertificate;

/// TLS could not be set up.
#[derive(Debug, thiserror::Error)]
pub enum TlsSetupError {
    /// The file of extra roots could not be read or is not PEM.
    #[error("cannot read the extra root certificates in {path}")]
    ExtraRoots {
        /// The file.
        path: PathBuf,
        /// The cause.
        #[source]
        source: pem::Error,
    },
    /// The file of extra roots holds no certificate.
    #[error("{path} contains no certificate: export the roots as PEM")]
    NoExtraRoots {
        /// The file.
        path: PathBuf,
    },
    /// An extra root is not a certificate, or the platform has no roots and no extra ones are set.
    #[error("cannot set up TLS")]
    Tls(#[from] rustls::Error),
}

/// Makes a configuration without ALPN, which resumes no sessions.
pub(crate) fn client_config(extra_roots: Option<&Path>) -> Result<ClientConfig, TlsSetupError> {
    let mut roots = RootCertStore::empty();
    let pinned = extra_roots.map(read_roots).transpose()?.unwrap_or_default();
    for root in &pinned {
        roots.add(root.clone())?;
    }
    add_platform_roots(&mut roots);
    if roots.is_empty() {
        return Err(rustls::Error::General(
            "this machine has no root certificates; install the package ca-certificates".to_owned(),
        )
        .into());
    }

    let provider = Arc::new(aws_lc_rs::default_provider());
    // Use rustls' own verifier, because rustls-platform-verifier logs the names in a peer's certificate as errors.
    let by_roots = WebPkiServerVerifier::builder_with_provider(Arc::new(roots), Arc::clone(&provider)).build();
    let by_roots = by_roots.map_err(|error| rustls::Error::General(error.to_string()))?;
    let verifier = CertificateVerifier { by_roots, pinned, provider: Arc::clone(&provider) };

    let mut config = ClientConfig::builder_with_provider(provider)
        .with_safe_default_protocol_versions()?
        .dangerous()
        .with_custom_certificate_verifier(Arc::new(verifier))
        .with_client_cert_resolver(Arc::new(NoClientCertificate));
    config.resumption = Resumption::disabled();
    Ok(config)
}

/// Adds the roots in SSL_CERT_FILE and SSL_CERT_DIR if either is set, else the system's. Unreadable ones are left out.
fn add_platform_roots(roots: &mut RootCertStore) {
    let found = rustls_native_certs::load_native_certs();
    for error in found.errors {
        tracing::warn!(%error, "cannot read some of this machine's root certificates");
    }
    let (_, ignored) = roots.add_parsable_certificates(found.certs);
    if ignored > 0 {
        tracing::warn!(ignored, "ignoring malformed root certificates of this machine");
    }
}
