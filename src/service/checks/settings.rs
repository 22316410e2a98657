//! Checks the settings of `serve`, the name servers and the mail relays for `postrider doctor`. The relays are also tried at
//! each start.

use postrider_actors::Reason;

use super::check::Check;
use super::published_keys;
use crate::channels::mail::relays::{KeyStatus, Smtp};
use crate::keys::signing::SigningKeys;
use crate::model::cause::ErrorCause;
use crate::service::plan::mail::{MailPlan, host_of};
use crate::service::plan::{self, HostParts, engine};
use crate::service::settings::Settings;
use crate::service::settings::naming::Naming;

const HOW_TO_READ_REFUSAL: &str =
    "; to read the relay's reply, run `postrider test email --direct --to ADDRESS` with the same settings";
const SETTINGS_OF_SERVE: &str = "run this command with the same flags or environment as `postrider serve`";

/// `jwks_uri` is where the issuer publishes its keys, if its metadata does not say so.
pub async fn examine(settings: &Settings, jwks_uri: Option<&str>) -> Vec<Check> {
    // Without any channel, the settings of `serve` were probably not passed, and each missing one gets a warning.
    let is_login = settings.signs() || !settings.has_channel();
    let mut checks = vec![timing(settings)];
    checks.extend(is_login.then(|| signing_keys(settings)));
    checks.extend(link_keys(settings));
    checks.extend(custom_mail(settings));
    checks.extend(unsealed_mail(settings));
    checks.extend(webhook_key(settings));
    checks.extend(proxy());
    checks.extend(way_out(settings).await);
    checks.extend(published_keys::examine(settings, jwks_uri).await);
    if is_login || settings.has_relay() {
        checks.extend(relays(settings).await);
    }
    checks
}

fn timing(settings: &Settings) -> Check {
    match settings.prove() {
        // If `serve` accepts the settings, the channel that they do not fit is switched off.
        Err(error) if plan::Plan::new(settings, &HostParts::default()).is_err() => {
            Check::failed("timing", &engine::refused(&error))
        }
        _ => Check::pass("timing", "these settings can keep the guarantees"),
    }
}

fn signing_keys(settings: &Settings) -> Check {
    const NAME: &str = "signing keys";
    if settings.signing_keys.is_empty() {
        return Check::warn(NAME, "not checked, because none was given", SETTINGS_OF_SERVE);
    }
    match plan::signing_keys(settings) {
        Ok(keys) => {
            let told: Vec<String> = keys.iter().map(|key| format!("{} {}", key.algorithm(), key.kid())).collect();
            Check::pass(NAME, told.join(", "))
        }
        Err(failure) => Check::failed(NAME, &failure),
    }
}

impl Settings {
    /// The signing keys if they can be read, and whether they sign for streams too.
    #[doc(hidden)]
    pub fn signing(&self) -> Option<(SigningKeys, bool)> {
        Some((plan::signing_keys(self).ok()?, self.ssf))
    }
}

/// `None` if no seal key, sender's domain or template is set.
fn custom_mail(settings: &Settings) -> Option<Check> {
    const NAME: &str = "mail settings";
    let plan = || MailPlan::new(settings, HostParts::default().directory());
    Some(match settings.has_custom_mail().then(plan)? {
        Ok(_) => Check::pass(NAME, "seal keys, domains and templates can be used"),
        Err(failure) => Check::failed(NAME, &failure),
    })
}

/// `None` if there is a seal key, or no mail is sent.
pub(crate) fn unsealed_mail(settings: &Settings) -> Option<Check> {
    (settings.has_relay() && settings.seal_keys.is_empty()).then(|| {
        Check::warn(
            "seal keys",
            "there is no seal key, so whoever reads the database or a backup can read the links and codes in your own \
             mail, also for days after it was sent",
            "create a key with `postrider keys generate-secret FILE`, set --seal-key (POSTRIDER_SEAL_KEYS) to that \
             file, and seal mail with the same key in each other program that records it",
        )
    })
}

/// `None` if there are no link keys.
fn link_keys(settings: &Settings) -> Option<Check> {
    match settings.read_link_keys() {
        Ok(keys) => keys.map(|_| Check::pass("link keys", "can be read")),
        Err(failure) => Some(Check::failed("link keys", &failure)),
    }
}

/// `None` if no webhooks are sent.
fn webhook_key(settings: &Settings) -> Option<Check> {
    Some(match crate::service::plan::webhooks::key(&settings.webhook_key).transpose()? {
        Ok(_) => Check::pass("webhook key", "can be read"),
        Err(failure) => Check::failed("webhook key", &failure),
    })
}

/// A proxy would look up the receivers' names itself, so their addresses could not be checked.
fn proxy() -> Option<Check> {
    let is_set = |name: &&str| std::env::var_os(name).is_some_and(|value| !value.is_empty());
    let name = ["HTTPS_PROXY", "https_proxy", "ALL_PROXY", "all_proxy"].into_iter().find(is_set)?;
    Some(Check::warn(
        "proxy",
        format!("{name} is set, but Postrider uses no proxy, because it checks each receiver's address itself"),
        "allow direct connections from this machine to the receivers",
    ))
}

/// Checks the root certificates and the name servers.
async fn way_out(settings: &Settings) -> Vec<Check> {
    const NAMES: &str = "name servers";
    let client = match plan::client(settings) {
        Ok(client) => client,
        Err(failure) => return vec![Check::failed("way out", &failure)],
    };
    let roots = Check::pass("roots", "found root certificates to verify receivers");
    // Any name shows whether a server answers. The issuer's host should have an address too.
    let host = match host_of(&settings.issuer) {
        host if host.is_empty() => "example.com".to_owned(),
        host => host,
    };
    let names = match client.has_address(&host).await {
        Ok(true) => match client.failing_name_servers(&host).await.first() {
            None => Check::pass(NAMES, format!("{host} has an address")),
            Some((server, fault)) => Check::warn(
                NAMES,
                format!("name server {server} does not work, which slows look-ups down: {fault}"),
                "repair it, or remove it from /etc/resolv.conf",
            ),
        },
        Ok(false) => Check::warn(
            NAMES,
            format!("{host} has no address, says the name server"),
            "use a name server that knows public names: set --name-server, or change /etc/resolv.conf",
        ),
        Err(error) => Check::fail(
            NAMES,
            format!("cannot look up {host}: {error}"),
            "open port 53 (UDP and TCP) to the name server, or set another with --name-server (POSTRIDER_NAME_SERVER)",
        ),
    };
    vec![roots, names]
}

/// Logs a relay that does not work. `serve` starts without it, because it may come back, and other channels need none.
pub(crate) async fn watch_relays(smtp: Option<Smtp>, naming: Naming) {
    if let Some(smtp) = smtp {
        tried(&smtp).await.iter().for_each(|check| check.log(naming));
    }
}

/// Opens a session with each relay and logs in, but sends no message.
async fn relays(settings: &Settings) -> Vec<Check> {
    const NAME: &str = "mail relay";
    let smtp = match settings.relays_alone() {
        Ok(Some(smtp)) => smtp,
        Ok(None) => {
            return vec![Check::warn(
                NAME,
                "not checked, because none was given; without one, `serve` sends no e-mail",
                SETTINGS_OF_SERVE,
            )];
        }
        Err(failure) => return vec![Check::failed(NAME, &failure)],
    };
    tried(&smtp).await
}

async fn tried(smtp: &Smtp) -> Vec<Check> {
    const NAME: &str = "mail relay";
    let judged = |(relay, tried): (String, Result<KeyStatus, (Reason, Option<ErrorCause>)>)| match tried {
        Ok(KeyStatus::Restricted) => Check::pass(
            NAME,
            format!(
                "{relay} accepts the key, which may not read the account; `postrider test email --to ADDRESS` shows whether it may send"
            ),
        ),
        Ok(KeyStatus::InSandbox) => Check::warn(
            NAME,
            format!("{relay} accepts the key, but is in a sandbox, which refuses or discards real mail"),
            "leave the provider's sandbox before you send to your users",
        ),
        Ok(KeyStatus::Unknown(status)) => Check::warn(
            NAME,
            format!("cannot tell whether {relay} accepts the key: it answered the check with HTTP status {status}"),
            "send a mail with `postrider test email --to ADDRESS`",
        ),
        Ok(KeyStatus::Valid) => Check::pass(
            NAME,
            format!(
                "{relay} is reachable and accepts the credentials; `postrider test email --to ADDRESS` shows whether it relays"
            ),
        ),
        Err((reason, cause)) => {
            let mut advice = cause.map_or_else(|| mend(reason).to_owned(), ErrorCause::message_for_mail);
            if matches!(reason, Reason::Code(code) if code.get() >= 400) {
                advice.push_str(HOW_TO_READ_REFUSAL);
            }
            Check::fail(NAME, format!("{relay} does not work: {reason}"), advice)
        }
    };
    smtp.check_relays().await.into_iter().map(judged).collect()
}

/// The next step for an operator whose relay failed its test without a known cause.
fn mend(reason: Reason) -> &'static str {
    match reason {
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
