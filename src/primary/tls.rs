//! Prepares sqlx's TLS for a new connection.

use rustls::crypto::{CryptoProvider, aws_lc_rs};
use sqlx::postgres::{PgConnectOptions, PgSslMode};

/// Makes the next connection read its certificate files again, because they may have been renewed. Otherwise all
/// clones of `options` keep what the first handshake has read.
pub(super) fn prepare_tls(options: PgConnectOptions) -> PgConnectOptions {
    let mode = options.get_ssl_mode();
    ensure_crypto_provider(options).ssl_mode(mode)
}

/// Installs aws-lc as the process's provider if `options` need one and the host has chosen none.
///
/// Only in this mode, sqlx asks rustls for that provider. rustls then installs aws-lc itself, or panics if ring is
/// linked too.
fn ensure_crypto_provider(options: PgConnectOptions) -> PgConnectOptions {
    if matches!(options.get_ssl_mode(), PgSslMode::VerifyCa) && CryptoProvider::get_default().is_none() {
        // Another thread may have been first, and any provider will do.
        let _ = aws_lc_rs::default_provider().install_default();
    }
    options
}
