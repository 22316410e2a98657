//! sqlx reports a certificate or a key that it cannot read as a bare I/O error, like a fault of the server. This module
//! finds the setting that names the file.

use sqlx::postgres::{PgConnectOptions, PgSslMode};

use super::Parameters;

/// The files that a TLS handshake reads. It has no `Debug`, because a path may be a key by mistake.
#[derive(Clone, Default)]
pub(crate) struct TlsFiles {
    paths_by_setting: Vec<(&'static str, String)>,
}

impl TlsFiles {
    pub(super) fn new(
        hosts: &[PgConnectOptions],
        roots: Option<&str>,
        parameters: &Parameters,
        variable: impl Fn(&str) -> Option<String>,
    ) -> Self {
        let mut paths_by_setting = Vec::new();
        let modes = || hosts.iter().map(PgConnectOptions::get_ssl_mode);
        if modes().any(|mode| !matches!(mode, PgSslMode::Disable)) {
            for (setting, names, variable_name) in [
                ("the client certificate of sslcert (PGSSLCERT)", ["sslcert", "ssl-cert"], "PGSSLCERT"),
                ("the client key of sslkey (PGSSLKEY)", ["sslkey", "ssl-key"], "PGSSLKEY"),
            ] {
                let in_url = parameters.iter().rfind(|(key, _)| names.contains(&key.as_str()));
                // sqlx takes PEM in these two variables.
                let in_variable = variable(variable_name).filter(|value| !value.contains("-----BEGIN"));
                if let Some(path) = in_url.map(|(_, path)| path.clone()).or(in_variable) {
                    paths_by_setting.push((setting, path));
                }
            }
        }
        if modes().any(|mode| matches!(mode, PgSslMode::VerifyCa | PgSslMode::VerifyFull))
            && let Some(path) = roots
        {
            paths_by_setting.push(("the root certificate of sslrootcert (PGSSLROOTCERT)", path.to_owned()));
        }
        Self { paths_by_setting }
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.paths_by_setting.is_empty()
    }

    /// The next step, if reading one of the files fails in the same way as the connection did.
    #[cfg_attr(not(feature = "embed"), allow(dead_code))]
    pub(crate) fn advice_for(&self, error: &sqlx::Error) -> Option<String> {
        let sqlx::Error::Io(error) = error else { return None };
        let fails_alike = |path: &str| std::fs::read(path).is_err_and(|own| own.kind() == error.kind());
        let (setting, _) = self.paths_by_setting.iter().find(|(_, path)| fails_alike(path))?;
        Some(format!("{setting} cannot be read: give the path of a PEM file that this user may read"))
    }
}
