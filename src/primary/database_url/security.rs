//! The parameters of a database URL that concern security. sqlx lacks many of libpq's, so each is translated or
//! refused.

use rustls::RootCertStore;
use rustls::pki_types::CertificateDer;
use sqlx::postgres::{PgConnectOptions, PgSslMode};

use super::{Parameters, UrlError, last_value, url_error};
use crate::outbound::inline_roots;

/// Parameters that sqlx lacks: the name, its variable, and the values that ask for no more than sqlx does.
const UNSUPPORTED_PARAMETERS: [(&str, &str, &[&str]); 16] = [
    ("channel_binding", "PGCHANNELBINDING", &["disable", "prefer"]),
    ("gssdelegation", "PGGSSDELEGATION", &["0"]),
    ("gssencmode", "PGGSSENCMODE", &["disable", "prefer"]),
    ("require_auth", "PGREQUIREAUTH", &[]),
    ("requirepeer", "PGREQUIREPEER", &[]),
    ("service", "", &[]),
    ("ssl_max_protocol_version", "PGSSLMAXPROTOCOLVERSION", &["TLSv1.3"]),
    ("ssl_min_protocol_version", "PGSSLMINPROTOCOLVERSION", &["TLSv1", "TLSv1.1", "TLSv1.2"]),
    ("sslcertmode", "PGSSLCERTMODE", &["allow"]),
    ("sslcompression", "", &["0", "1"]),
    ("sslcrl", "PGSSLCRL", &[]),
    ("sslcrldir", "PGSSLCRLDIR", &[]),
    ("sslnegotiation", "PGSSLNEGOTIATION", &["postgres"]),
    ("sslpassword", "", &[]),
    ("sslsni", "PGSSLSNI", &["1"]),
    ("target_session_attrs", "", &["any", "primary", "read-write"]),
];

/// The use of TLS that a URL and the environment ask for.
pub(super) struct TlsSettings {
    mode: PgSslMode,
    roots: Option<String>,
}

impl TlsSettings {
    /// Takes the parameters about security out of `parameters`. `variable` reads the environment.
    pub(super) fn take_from(
        parameters: &mut Parameters,
        variable: impl Fn(&str) -> Option<String>,
    ) -> Result<Self, UrlError> {
        remove_unsupported_parameters(parameters, &variable)?;

        let explicit_mode = variable("PGSSLMODE");
        let legacy_mode = variable("PGREQUIRESSL").filter(|value| value == "1").map(|_| "require".into());
        let mut mode = explicit_mode.or(legacy_mode);
        let mut roots = variable("PGSSLROOTCERT");
        for (key, value) in std::mem::take(parameters) {
            match (key.as_str(), value.as_str()) {
                ("sslmode" | "ssl-mode", _) => mode = Some(value),
                ("sslrootcert" | "ssl-root-cert" | "ssl-ca", _) => roots = Some(value),
                // libpq lets these replace a stricter mode. Keeping that mode is safer.
                ("ssl", "true") | ("requiressl", "1") => {
                    mode = mode.filter(|mode| mode.starts_with("verify-")).or(Some("require".into()));
                }
                ("ssl", "false") | ("requiressl", "0") => {}
                ("sslcert" | "ssl-cert" | "sslkey" | "ssl-key", _) => parameters.push((key, value)),
                _ if ["ssl", "tls"].iter().any(|word| key.to_lowercase().contains(word)) => {
                    return Err(url_error(&format!(
                        "has the parameter {key}, which is unknown or has an unknown value"
                    ))
                    .with_advice("to ask for TLS, write sslmode=verify-full"));
                }
                _ => parameters.push((key, value)),
            }
        }

        let default_roots = variable("HOME").map(|home| format!("{home}/.postgresql/root.crt"));
        let default_roots = default_roots.filter(|file| std::fs::metadata(file).is_ok());
        let roots = roots.filter(|roots| !roots.is_empty()).or(default_roots);
        let mode = resolve_mode(mode.as_deref(), roots.as_deref())?;
        Ok(Self { mode, roots })
    }

    pub(super) const fn verifies_only_ca(&self) -> bool {
        matches!(self.mode, PgSslMode::VerifyCa)
    }

    pub(super) fn roots_file(&self) -> Option<&str> {
        self.roots.as_deref().filter(|roots| *roots != "system" && !inline_roots::is_pem(roots))
    }

    pub(super) fn apply(&self, options: PgConnectOptions) -> Result<PgConnectOptions, UrlError> {
        // PostgreSQL offers no TLS on a Unix socket, so libpq ignores the mode there.
        if options.get_socket().is_some() {
            return Ok(options.ssl_mode(PgSslMode::Disable));
        }
        let options = options.ssl_mode(self.mode);
        // The other modes read no roots, so damaged ones must not fail them.
        let verifies = matches!(self.mode, PgSslMode::VerifyCa | PgSslMode::VerifyFull);
        Ok(match self.roots.as_deref() {
            Some("system") => options.ssl_root_cert_from_pem(system_roots_pem()),
            Some(text) if verifies && inline_roots::is_pem(text) => {
                let roots = inline_roots::parse(text).map_err(|error| {
                    url_error("or PGSSLROOTCERT has root certificates that cannot be used")
                        .with_advice(error.to_string())
                })?;
                options.ssl_root_cert_from_pem(encode_roots(roots))
            }
            Some(file) => options.ssl_root_cert(file),
            None => options,
        })
    }
}

/// Fails if such a parameter, or its variable, has a value that is not harmless.
fn remove_unsupported_parameters(
    parameters: &mut Parameters,
    variable: impl Fn(&str) -> Option<String>,
) -> Result<(), UrlError> {
    for (name, variable_name, harmless) in UNSUPPORTED_PARAMETERS {
        let value = last_value(parameters, name).map(str::to_owned).or_else(|| variable(variable_name));
        if value.is_some_and(|value| !value.is_empty() && !harmless.iter().any(|ok| ok.eq_ignore_ascii_case(&value))) {
            return Err(unsupported_parameter_error(name, variable_name, harmless));
        }
        parameters.retain(|(key, _)| key != name);
    }
    Ok(())
}

/// The mode that applies, given the values of `sslmode` and `sslrootcert`.
fn resolve_mode(mode: Option<&str>, roots: Option<&str>) -> Result<PgSslMode, UrlError> {
    if mode == Some("no-verify") {
        return Err(url_error("or PGSSLMODE has the sslmode no-verify, which only the driver pg of Node.js knows")
            .with_advice("write sslmode=require&uselibpqcompat=true, which means the same to both"));
    }
    let mode = mode.map(str::parse).transpose().map_err(|_| {
        url_error("or PGSSLMODE has an unknown sslmode")
            .with_advice("use disable, prefer, require, verify-ca or verify-full")
    })?;

    Ok(match (mode, roots) {
        (None | Some(PgSslMode::VerifyFull), Some("system")) => PgSslMode::VerifyFull,
        (_, Some("system")) => {
            return Err(
                url_error("has sslrootcert=system with a weak sslmode").with_advice("write sslmode=verify-full")
            );
        }
        // sqlx always trusts the public authorities too. Without a check of the name, anyone's certificate would pass.
        (Some(PgSslMode::VerifyCa), _) => PgSslMode::VerifyFull,
        // `require` promises only encryption. As in libpq, roots add a check of the authority. Unlike libpq, sqlx
        // cannot trust those roots alone: it takes no other store and no verifier.
        (Some(PgSslMode::Require), Some(_)) => PgSslMode::VerifyCa,
        (mode, _) => mode.unwrap_or_default(),
    })
}

fn unsupported_parameter_error(name: &str, variable: &str, harmless: &[&str]) -> UrlError {
    let source = if variable.is_empty() { String::new() } else { format!("or {variable} ") };
    let error = url_error(&format!("{source}sets {name} to a value that Postrider cannot obey"));
    let error = match harmless {
        [] => error.with_advice("remove it"),
        values => error.with_advice(format!("remove it, or set it to one of: {}", values.join(", "))),
    };
    error.with_advice("sslmode=verify-full encrypts the connection and proves the server's identity")
}

/// The root certificates of this machine as PEM, without malformed ones, which would fail every connection.
fn system_roots_pem() -> Vec<u8> {
    let found = rustls_native_certs::load_native_certs().certs.into_iter();
    let usable = found.filter(|root| RootCertStore::empty().add(root.clone()).is_ok());
    encode_roots(usable)
}

fn encode_roots(roots: impl IntoIterator<Item = CertificateDer<'static>>) -> Vec<u8> {
    pem::encode_many(&roots.into_iter().map(|root| pem::Pem::new("CERTIFICATE", root.as_ref())).collect::<Vec<_>>())
        .into_bytes()
}
