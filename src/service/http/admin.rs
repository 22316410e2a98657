//! Builds the admin page and its access control.

use std::net::IpAddr;
use std::sync::Arc;

use axum::http::HeaderMap;
use axum::http::header::{FORWARDED, HOST};
use axum::http::request::Parts;

use super::credentials::AdminCredentials;
use super::logins::ReloadingCredentials;
use crate::primary::Primary;
use crate::queue::Operator;
use crate::service::failure::{Exit, Failure};
use crate::service::plan::webhooks::read_key;
use crate::service::settings::Settings;
use crate::service::settings::admin_page::needs_link;
use crate::web::admin::{Admin, Notice, Role, Visitor};

pub(crate) enum AdminAuthentication {
    /// Visitors sign in with a password.
    Credentials(Arc<ReloadingCredentials>),
    /// Visitors sign in with a one-time link.
    Link,
    /// Everyone on this machine may use the page without a login, and acts under this name.
    Local(Operator),
}

impl Settings {
    /// Returns `None` if the page is off. `local` is the operator of an open page. Only the `postrider` program passes
    /// one, so a host's page always needs accounts.
    pub(crate) fn admin_authentication(
        &self,
        local: Option<&Operator>,
    ) -> Result<Option<AdminAuthentication>, Failure> {
        if !self.admin_page {
            return Ok(None);
        }

        if let Some(value) = &self.admin_accounts {
            let setting = self.admin_accounts_name();
            if self.admin_credentials.is_some() {
                let message = format!("both {setting} and --admin-credentials (POSTRIDER_ADMIN_CREDENTIALS) are set");
                return Err(
                    Failure::new(Exit::Usage, message).advise("keep all admin accounts in one, and remove the other")
                );
            }
            let logins = ReloadingCredentials::without_file(AdminCredentials::from_value(setting, value)?);
            return Ok(Some(AdminAuthentication::Credentials(Arc::new(logins))));
        }
        if let Some(file) = &self.admin_credentials {
            let logins = ReloadingCredentials::read(file.clone())?.with_naming(self.naming);
            return Ok(Some(AdminAuthentication::Credentials(Arc::new(logins))));
        }

        let (Some(operator), Some(listen)) = (local, self.listen) else { return Ok(None) };
        if needs_link(self) {
            return Ok(Some(AdminAuthentication::Link));
        }
        if !listen.ip().is_loopback() {
            let message = format!(
                "--listen (POSTRIDER_LISTEN) {listen} would open the admin page to other machines without authentication"
            );
            return Err(Failure::new(Exit::Usage, message).advise(
                "set --admin-page on and sign in with a link, add admin accounts with --admin-credentials FILE or \
                 POSTRIDER_ADMIN_ACCOUNTS, or turn the page off with --admin-page off",
            ));
        }
        Ok(Some(AdminAuthentication::Local(operator.clone())))
    }
}

impl AdminAuthentication {
    pub(crate) fn build_page(self, settings: &Settings, primary: &Primary) -> Result<Admin, Failure> {
        let admin = match &self {
            Self::Credentials(_) | Self::Link => Admin::following(primary, |_: &Parts| None),
            Self::Local(operator) => {
                let visitor = Visitor { operator: operator.clone(), role: Role::Operator };
                Admin::following(primary, move |parts: &Parts| {
                    is_local_request(&parts.headers).then(|| visitor.clone())
                })
            }
        };
        let admin = admin.map_err(|error| Failure::of(Exit::Failed, &error))?;
        let admin = admin.with_address_policy(settings.networks.policy());

        let admin = match settings.admin_notice.clone() {
            // With `--send off`, the headline would report as a fault that nothing is sent.
            Some(text) => admin.with_notice(Notice { text, replaces_headline: !settings.send }),
            None => admin,
        };
        let admin = read_key(&settings.webhook_key)?.into_iter().fold(admin, Admin::with_webhook_key);

        Ok(match self {
            Self::Credentials(logins) => {
                let logins_for_sessions = Arc::clone(&logins);
                let logins_for_hashes = Arc::clone(&logins);
                let admin = admin.with_password_hashes(move |name| logins_for_hashes.password_hash(name));
                let admin = admin
                    .with_session_check(move |visitor, began| logins_for_sessions.is_session_valid(visitor, began));
                admin.with_login(move |name, password| logins.verify(name, password))
            }
            Self::Link => admin.with_login_by_link(),
            Self::Local(operator) => admin.with_remark(format!(
                "No authentication: everyone on this machine can use this page, as {}.",
                operator.name()
            )),
        })
    }
}

/// Whether a request names this machine as its host and did not come through a proxy. This stops DNS rebinding: a
/// foreign page whose name resolves to this machine still sends that name.
pub fn is_local_request(headers: &HeaderMap) -> bool {
    let forwarded =
        headers.contains_key(FORWARDED) || headers.keys().any(|name| name.as_str().starts_with("x-forwarded-"));
    let Some(host) = headers.get(HOST).and_then(|host| host.to_str().ok()) else { return false };
    let name = host
        .rsplit_once(':')
        .filter(|(_, port)| port.bytes().all(|b| b.is_ascii_digit()))
        .map_or(host, |(name, _)| name);
    let address = name.trim_start_matches('[').trim_end_matches(']').parse::<IpAddr>();
    !forwarded && (name.eq_ignore_ascii_case("localhost") || address.is_ok_and(|address| address.is_loopback()))
}

#[cfg(test)]
#[allow(clippy::unwrap_used)]
mod tests {
    use super::*;

    #[test]
    fn only_names_of_this_machine_are_local() {
        for (host, local) in [
            ("127.0.0.1:8642", true),
            ("127.0.0.1", true),
            ("LOCALHOST:1", true),
            ("[::1]:8642", true),
            ("rebound.example:8642", false),
            ("127.0.0.1.example", false),
            ("10.0.0.1:8642", false),
            ("", false),
        ] {
            let mut headers = HeaderMap::from_iter([(HOST, host.parse().unwrap())]);
            assert_eq!(is_local_request(&headers), local, "{host}");
            headers.insert("x-forwarded-for", "192.0.2.1".parse().unwrap());
            assert!(!is_local_request(&headers));
        }
    }
}
