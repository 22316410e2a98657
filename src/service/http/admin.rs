//! The admin page of `postrider serve`, and its access control.

use std::net::{IpAddr, SocketAddr};
use std::path::PathBuf;
use std::sync::Arc;

use axum::Router;
use axum::http::HeaderMap;
use axum::http::header::{FORWARDED, HOST};
use axum::http::request::Parts;
use clap::Args;
use postrider::host::subsystem::Subsystem;
use postrider::primary::Primary;
use postrider::queue::Operator;
use postrider::web::admin::{Admin, Role, Visitor, router};

use super::arguments::ServeArguments;
use super::engine::Switch;
use super::logins::Logins;
use crate::commands::webhooks::key;
use crate::failure::{Exit, Failure};
use crate::login::login_name;

#[derive(Debug, Args)]
#[command(next_help_heading = "Admin page")]
pub(super) struct AdminArguments {
    /// Whether to serve the admin page at /admin.
    #[arg(
        long,
        env = "POSTRIDER_ADMIN_PAGE",
        value_name = "on|off",
        default_value = "on",
        hide_possible_values = true,
        ignore_case = true
    )]
    admin_page: Switch,
    /// The file with the logins of the admin page. `postrider keys hash-password --name NAME` prints its lines.
    /// Required if --listen is reachable from other machines. Without it, everyone on this machine can use the page, as
    /// this process's user.
    #[arg(long, env = "POSTRIDER_ADMIN_CREDENTIALS", value_name = "FILE")]
    admin_credentials: Option<PathBuf>,
}

/// The access to the page.
pub(super) enum Access {
    /// Visitors sign in.
    Credentials(Arc<Logins>),
    /// Everyone on this machine may use the page without a login, and acts under this name.
    Local(Operator),
}

impl AdminArguments {
    /// Returns `None` if the page is off.
    pub(super) fn access(&self, listen: SocketAddr) -> Result<Option<Access>, Failure> {
        if self.admin_page == Switch::Off {
            return Ok(None);
        }
        if let Some(file) = &self.admin_credentials {
            return Ok(Some(Access::Credentials(Arc::new(Logins::read(file.clone())?))));
        }
        if !listen.ip().is_loopback() {
            let what = format!(
                "--listen (POSTRIDER_LISTEN) {listen} would open the admin page to other machines without a login"
            );
            return Err(Failure::new(Exit::Usage, what)
                .advise("add logins with --admin-credentials FILE, or turn the page off with --admin-page off"));
        }
        let name = login_name().and_then(Operator::new).or_else(|| Operator::new("local operator"));
        Ok(name.map(Access::Local))
    }
}

impl Access {
    /// The routes below `/admin`.
    pub(super) fn router(
        self,
        arguments: &ServeArguments,
        primary: &Primary,
        subsystem: Subsystem,
    ) -> Result<Router, Failure> {
        let admin = match &self {
            Self::Credentials(_) => Admin::following(primary, |_: &Parts| None),
            Self::Local(operator) => {
                let visitor = Visitor { operator: operator.clone(), role: Role::Operator };
                Admin::following(primary, move |parts: &Parts| is_local(&parts.headers).then(|| visitor.clone()))
            }
        };
        let admin = admin.map_err(|error| Failure::of(Exit::Failed, &error))?.with_subsystem(subsystem);
        let admin = admin.with_address_policy(arguments.networks.policy());
        let admin = key(&arguments.webhooks.webhook_key)?.into_iter().fold(admin, Admin::with_webhook_key);
        Ok(match self {
            Self::Credentials(logins) => {
                let (known, hashes) = (Arc::clone(&logins), Arc::clone(&logins));
                let admin = admin.with_password_hashes(move |name| hashes.hash_of(name));
                let admin = admin.with_session_check(move |visitor, began| known.still_holds(visitor, began));
                router(admin.with_login(move |name, password| logins.verify(name, password)))
            }
            Self::Local(operator) => {
                router(admin.with_remark(format!(
                    "No login: everyone on this machine can use this page, as {}.",
                    operator.name()
                )))
            }
        })
    }
}

/// Whether a request names this machine as its host and did not come through a proxy. This stops DNS rebinding: a
/// foreign page whose name resolves to this machine still sends that name.
pub(super) fn is_local(headers: &HeaderMap) -> bool {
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
            assert_eq!(is_local(&headers), local, "{host}");
            headers.insert("x-forwarded-for", "192.0.2.1".parse().unwrap());
            assert!(!is_local(&headers));
        }
    }
}
