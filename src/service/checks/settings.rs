//! Checks the settings of `serve`, the name servers and the mail relays for `postrider doctor`. The relays are also
//! tried at each start.

use postrider_actors::Reason;

use super::check::CheckResult;
use super::published_keys;
use crate::channels::mail::dkim::{ED25519_ADVICE, ED25519_WARNING};
use crate::channels::mail::relays::{KeyStatus, Smtp};
use crate::keys::signing::{SigningAlgorithm, SigningKeys};
use crate::model::cause::ErrorCause;
use crate::outbound::oauth::TokenError;
use crate::service::plan::mail::{MailChannels, url_host};
use crate::service::plan::{self, HostComponents, engine, monitor, relay_url};
use crate::service::settings::Settings;
use crate::service::settings::naming::SettingNameStyle;

const READ_REFUSAL_HINT: &str =
    "; to read the relay's reply, run `postrider test email --direct --to ADDRESS` with the same settings";
const USE_SERVE_SETTINGS_HINT: &str = "run this command with the same flags or environment as `postrider serve`";

/// `jwks_uri` is where the issuer publishes its keys, if its metadata does not say so.
pub async fn run_checks(settings: &Settings, jwks_uri: Option<&str>) -> Vec<CheckResult> {
    // Without any channel, the settings of `serve` were probably not passed, and each missing one gets a warning.
    let is_login = settings.is_signing_enabled() || !settings.has_enabled_channel();
    let mut checks = vec![check_timing(settings)];
    checks.extend(is_login.then(|| check_signing_keys(settings)));
    checks.extend(check_link_keys(settings));
    checks.extend(check_custom_mail(settings));
    checks.extend(check_missing_seal_key(settings));
    checks.extend(check_dkim_algorithm(settings));
    checks.extend(check_webhook_key(settings));
    checks.extend(check_unused_admin_accounts(settings));
    #[cfg(feature = "service")]
    checks.extend(check_admin_accounts(settings));
    checks.extend(check_monitor(settings));
    checks.extend(check_proxy_variables());
    checks.extend(check_roots_and_dns(settings).await);
    checks.extend(published_keys::run_checks(settings, jwks_uri).await);
    if is_login || settings.has_relay() {
        checks.extend(check_relays(settings).await);
    }
    checks
}

fn check_timing(settings: &Settings) -> CheckResult {
    match settings.validate_timing() {
        // If `serve` accepts the settings, the channel that they do not fit is switched off.
        Err(error) if plan::StartupPlan::new(settings, &HostComponents::default()).is_err() => {
            CheckResult::from_failure("timing", &engine::invalid_config_failure(&error))
        }
        _ => CheckResult::pass("timing", "these settings can keep the guarantees"),
    }
}

fn check_signing_keys(settings: &Settings) -> CheckResult {
    const CHECK_NAME: &str = "signing keys";
    if settings.signing_keys.is_empty() {
        return CheckResult::warn(CHECK_NAME, "not checked, because none was given", USE_SERVE_SETTINGS_HINT);
    }
    match plan::read_signing_keys(settings) {
        Ok(keys) => {
            let descriptions: Vec<String> =
                keys.iter().map(|key| format!("{} {}", key.algorithm(), key.kid())).collect();
            CheckResult::pass(CHECK_NAME, descriptions.join(", "))
        }
        Err(failure) => CheckResult::from_failure(CHECK_NAME, &failure),
    }
}

impl Settings {
    /// The signing keys if they can be read, and whether they sign for streams too.
    #[doc(hidden)]
    pub fn signing(&self) -> Option<(SigningKeys, bool)> {
        Some((plan::read_signing_keys(self).ok()?, self.ssf))
    }
}

/// `None` if no seal key, sender's domain or template is set.
fn check_custom_mail(settings: &Settings) -> Option<CheckResult> {
    const CHECK_NAME: &str = "mail settings";
    let plan = || MailChannels::new(settings, None);
    Some(match settings.has_custom_mail().then(plan)? {
        Ok(_) => CheckResult::pass(CHECK_NAME, "seal keys, domains and templates can be used"),
        Err(failure) => CheckResult::from_failure(CHECK_NAME, &failure),
    })
}

/// `None` unless a domain's mail is signed by Ed25519.
pub(crate) fn check_dkim_algorithm(settings: &Settings) -> Option<CheckResult> {
    let mut keys = settings.dkim_keys().filter_map(|key| key.read_signing_key().ok());
    let has_ed25519 = keys.any(|key| key.algorithm() == SigningAlgorithm::EdDsa);
    has_ed25519.then(|| CheckResult::warn("DKIM", ED25519_WARNING, ED25519_ADVICE))
}

/// `None` if there is a seal key or `none`, or no mail is sent. With a mail catcher, the start goes on without a key,
/// so this only warns: the catcher may be a real relay.
pub(crate) fn check_missing_seal_key(settings: &Settings) -> Option<CheckResult> {
    // The check of the relays reports a URL that cannot be read.
    if settings.real_relay_names().is_ok()
        && let Err(failure) = settings.check_sealing(&HostComponents::default())
    {
        return Some(CheckResult::from_failure("seal keys", &failure));
    }
    (settings.has_relay() && settings.seal_keys.is_empty()).then(|| {
        CheckResult::warn(
            "seal keys",
            "there is no seal key, so whoever reads the database or a backup can read the links and codes in mail \
             that is not sent yet",
            "create a key with `postrider keys generate-secret FILE`, set --seal-key (POSTRIDER_SEAL_KEYS) to that \
             file, and seal mail with the same key in each other program that records it; if no program can seal, \
             use `none` in place of the file",
        )
    })
}

/// `None` if there are no link keys.
fn check_link_keys(settings: &Settings) -> Option<CheckResult> {
    match settings.read_link_keys() {
        Ok(keys) => keys.map(|_| CheckResult::pass("link keys", "can be read")),
        Err(failure) => Some(CheckResult::from_failure("link keys", &failure)),
    }
}

/// `None` if no webhooks are sent.
fn check_webhook_key(settings: &Settings) -> Option<CheckResult> {
    Some(match crate::service::plan::webhooks::read_key(&settings.webhook_key).transpose()? {
        Ok(_) => CheckResult::pass("webhook key", "can be read"),
        Err(failure) => CheckResult::from_failure("webhook key", &failure),
    })
}

pub(crate) fn check_unused_admin_accounts(settings: &Settings) -> Option<CheckResult> {
    (settings.has_admin_accounts() && !settings.admin_page).then(|| {
        CheckResult::warn(
            "admin accounts",
            "the admin accounts have no effect, because --admin-page (POSTRIDER_ADMIN_PAGE) is off",
            "turn the page on, or remove the accounts",
        )
    })
}

/// Leaves out a file of accounts, which often only the service's user may read.
#[cfg(feature = "service")]
fn check_admin_accounts(settings: &Settings) -> Option<CheckResult> {
    settings.admin_accounts.as_ref()?;
    Some(match settings.admin_authentication(None).transpose()? {
        Ok(_) => CheckResult::pass("admin accounts", "can be read"),
        Err(failure) => CheckResult::from_failure("admin accounts", &failure),
    })
}

fn check_monitor(settings: &Settings) -> Option<CheckResult> {
    const CHECK_NAME: &str = "monitor";
    settings.monitor_url.as_ref()?;
    Some(match monitor::build_monitor(settings) {
        Ok(Some(_)) => CheckResult::pass(CHECK_NAME, "the URL is valid; not pinged, because that could hide an outage"),
        Ok(None) => CheckResult::warn(
            CHECK_NAME,
            monitor::NOT_PINGED_MESSAGE,
            "in a copy of production, remove --monitor-url (POSTRIDER_MONITOR_URL)",
        ),
        Err(failure) => CheckResult::from_failure(CHECK_NAME, &failure),
    })
}

/// A proxy would look up the receivers' names itself, so their addresses could not be checked.
fn check_proxy_variables() -> Option<CheckResult> {
    let is_set = |name: &&str| std::env::var_os(name).is_some_and(|value| !value.is_empty());
    let name = ["HTTPS_PROXY", "https_proxy", "ALL_PROXY", "all_proxy"].into_iter().find(is_set)?;
    Some(CheckResult::warn(
        "proxy",
        format!("{name} is set, but Postrider uses no proxy, because it checks each receiver's address itself"),
        "allow direct connections from this machine to the receivers",
    ))
}

async fn check_roots_and_dns(settings: &Settings) -> Vec<CheckResult> {
    const DNS_CHECK_NAME: &str = "name servers";
    let client = match plan::build_client(settings) {
        Ok(client) => client,
        Err(failure) => return vec![CheckResult::from_failure("way out", &failure)],
    };
    let roots_check = CheckResult::pass("roots", "found root certificates to verify receivers");

    // Any name shows whether a server answers. The issuer's host should have an address too.
    let host = match url_host(&settings.issuer) {
        host if host.is_empty() => "example.com".to_owned(),
        host => host,
    };
    let dns_check = match client.has_address(&host).await {
        Ok(true) => match client.failing_name_servers(&host).await.first() {
            None => CheckResult::pass(DNS_CHECK_NAME, format!("{host} has an address")),
            Some((server, fault)) => CheckResult::warn(
                DNS_CHECK_NAME,
                format!("name server {server} does not work, which slows look-ups down: {fault}"),
                "repair it, or remove it from /etc/resolv.conf",
            ),
        },
        Ok(false) => CheckResult::warn(
            DNS_CHECK_NAME,
            format!("{host} has no address, says the name server"),
            "use a name server that knows public names: set --name-server, or change /etc/resolv.conf",
        ),
        Err(error) => CheckResult::fail(
            DNS_CHECK_NAME,
            format!("cannot look up {host}: {error}"),
            "open port 53 (UDP and TCP) to the name server, or set another with --name-server (POSTRIDER_NAME_SERVER)",
        ),
    };
    vec![roots_check, dns_check]
}

/// Logs a relay that does not work. `serve` starts without it, because it may come back, and other channels need none.
pub(crate) async fn log_relay_problems(smtp: Option<Smtp>, naming: SettingNameStyle) {
    if let Some(smtp) = smtp {
        check_relay_logins(&smtp).await.iter().for_each(|check| check.log(naming));
    }
}

/// Opens a session with each relay and logs in, but sends no message.
async fn check_relays(settings: &Settings) -> Vec<CheckResult> {
    const CHECK_NAME: &str = "mail relay";
    let smtp = match settings.build_relay_check_client() {
        Ok(Some(smtp)) => smtp,
        Ok(None) => {
            return vec![CheckResult::warn(
                CHECK_NAME,
                "not checked, because none was given; without one, `serve` sends no e-mail",
                USE_SERVE_SETTINGS_HINT,
            )];
        }
        Err(failure) => return vec![CheckResult::from_failure(CHECK_NAME, &failure)],
    };
    let mut checks = check_relay_urls(settings);
    checks.extend(check_relay_logins(&smtp).await);
    checks
}

pub(crate) fn check_relay_urls(settings: &Settings) -> Vec<CheckResult> {
    let warnings = settings.smtp_urls.iter().enumerate().flat_map(|(index, url)| relay_url::find_warnings(index, url));
    warnings.map(|warning| CheckResult::warn("mail relay", warning.found, warning.fix)).collect()
}

async fn check_relay_logins(smtp: &Smtp) -> Vec<CheckResult> {
    const CHECK_NAME: &str = "mail relay";
    let evaluate = |(relay, result): (String, Result<KeyStatus, (Reason, Option<ErrorCause>)>)| match result {
        Ok(KeyStatus::Restricted) => CheckResult::pass(
            CHECK_NAME,
            format!(
                "{relay} accepts the key, which may not read the account; `postrider test email --to ADDRESS` shows whether it may send"
            ),
        ),
        Ok(KeyStatus::InSandbox) => CheckResult::warn(
            CHECK_NAME,
            format!("{relay} accepts the key, but is in a sandbox, which refuses or discards real mail"),
            "leave the provider's sandbox before you send to your users",
        ),
        Ok(KeyStatus::Unknown(status)) => CheckResult::warn(
            CHECK_NAME,
            format!("cannot tell whether {relay} accepts the key: it answered the check with HTTP status {status}"),
            "send a mail with `postrider test email --to ADDRESS`",
        ),
        Ok(KeyStatus::Valid) => CheckResult::pass(
            CHECK_NAME,
            format!(
                "{relay} is reachable and accepts the credentials; `postrider test email --to ADDRESS` shows whether it relays"
            ),
        ),
        Err((reason, cause)) => {
            let mut advice = cause.map_or_else(|| relay_fix_hint(reason).to_owned(), ErrorCause::message_for_mail);
            if matches!(reason, Reason::Code(code) if code.get() >= 400) {
                advice.push_str(READ_REFUSAL_HINT);
            } else if reason == TokenError::Refused.reason() {
                advice.push_str(&READ_REFUSAL_HINT.replace("relay's", "issuer's"));
            }
            CheckResult::fail(CHECK_NAME, format!("{relay} does not work: {reason}"), advice)
        }
    };
    smtp.check_relays().await.into_iter().map(evaluate).collect()
}

/// The next step for an operator whose relay failed its test without a known cause.
fn relay_fix_hint(reason: Reason) -> &'static str {
    match reason {
        Reason::Declared(kind) => kind.meaning(),
        Reason::Code(code) => code.kind().map_or(ErrorCause::SessionRefused.message(), |kind| kind.meaning()),
        Reason::Secret => {
            "create the file that --smtp-url (POSTRIDER_SMTP_URLS) names, with the password or token as its only line"
        }
        Reason::Dns => "the host name has no address: check --smtp-url and the name servers",
        Reason::Tls => {
            "the relay has no TLS, or its certificate is not trusted: check scheme and port in --smtp-url, or trust the \
             certificate or its root with --extra-roots"
        }
        Reason::Protocol => "the server speaks another protocol: check scheme and port in --smtp-url",
        _ => "no answer: check host and port in --smtp-url, and the firewall",
    }
}
