//! Checks the settings and builds the channels from them, before anything starts or is written.

#[cfg(all(test, feature = "service"))]
mod advice;
pub(crate) mod custom_mail;
pub(super) mod engine;
mod keyless;
pub(super) mod mail;
pub(super) mod monitor;
pub(super) mod own;
pub(super) mod relay_lists;
pub(super) mod relay_url;
#[cfg(test)]
mod released;
mod scim;
mod seal_keys;
pub(super) mod ssf;
pub(crate) mod webhooks;

use std::sync::Arc;

use postrider_actors::ChannelName;
use url::Url;

use self::mail::MailChannels;
use self::own::{ChannelFactory, LazyHttpsClient};
use super::http::pages::PagesPlan;
use super::monitor::Monitor;
use super::settings::naming::SettingNameStyle;
use super::settings::{Settings, redaction};
use crate::channels::BackchannelLogout;
use crate::channels::mail::links::LinkKeys;
use crate::channels::webhook::WebhookKey;
use crate::host::channel::{Channel, Channels};
use crate::host::subsystem::SubsystemConfig;
use crate::identity::ReferenceDirectory;
use crate::identity::directory::Directory;
use crate::keys::secrets::LocalSecrets;
use crate::keys::signing::SigningKeys;
use crate::keys::text_file::shown;
use crate::outbound::{AddressPolicy, Destination, HttpsClient, HttpsConfig, HttpsSetupError, is_loopback_host};
use crate::primary::Primary;
use crate::queue::Operator;
use crate::service::failure::{Exit, Failure};
use crate::service::settings::given_keys;
use crate::telemetry::observers::{Observer, Observers};

pub(super) const GENERATE_KEY_HINT: &str =
    "create one with `postrider keys generate-secret FILE`, and give every replica the same";

/// The parts that a host gives in code. A reload keeps them.
#[derive(Default)]
pub(super) struct HostComponents {
    pub(super) pool: Option<sqlx::PgPool>,
    pub(super) primary: Option<Primary>,
    pub(super) directory: Option<Arc<dyn Directory>>,
    pub(super) channels: Vec<ChannelFactory>,
    pub(super) has_simple_channel: bool,
    pub(super) observers: Vec<Arc<dyn Observer>>,
    pub(super) parent: Option<ractor::ActorCell>,
    pub(super) installs_metrics: bool,
    pub(super) local_operator: Option<Operator>,
    pub(super) pages: axum::Router,
}

impl HostComponents {
    pub(super) fn primary(&self) -> Option<Primary> {
        self.primary.clone().or_else(|| self.pool.as_ref().map(Primary::from_pool))
    }

    /// Names the component that stands in place of the database's URL.
    pub(super) fn describe_database_source(&self) -> Option<&'static str> {
        let pool = self.pool.as_ref().map(|_| "the pool of `database_of`");
        self.primary.as_ref().map(|_| "the URL of your `Primary`").or(pool)
    }

    pub(super) fn directory(&self) -> Arc<dyn Directory> {
        self.directory.clone().unwrap_or_else(|| Arc::new(ReferenceDirectory))
    }

    /// Links need no identity schema if the host's own directory has the accounts.
    pub(super) fn flag_needing_identity(&self, settings: &Settings) -> Option<&'static str> {
        settings.needs_identity().filter(|flag| *flag != "--link-key" || self.directory.is_none())
    }
}

impl Settings {
    /// Whether tokens are signed. One of these flags is enough, so that a forgotten other one is an error.
    pub(super) fn is_signing_enabled(&self) -> bool {
        !self.issuer.is_empty() || !self.signing_keys.is_empty() || self.ssf || self.ssf_management.is_some()
    }

    /// The first flag that switches on a channel of the identity schema, if there is one.
    #[doc(hidden)]
    pub fn needs_identity(&self) -> Option<&'static str> {
        let flags = [(self.ssf, "--ssf"), (self.scim, "--scim"), (self.sends_links(), "--link-key")];
        flags.into_iter().find_map(|(is_set, flag)| is_set.then_some(flag))
    }

    /// Without a relay, the mail channels drop their deliveries or leave them to other processes.
    pub(super) fn has_mail_channels(&self) -> bool {
        self.is_signing_enabled() || self.has_relay()
    }

    /// Whether any channel is switched on.
    pub(super) fn has_enabled_channel(&self) -> bool {
        self.needs_identity().is_some() || self.is_signing_enabled() || self.has_relay() || !self.webhook_key.is_empty()
    }

    /// The number of built-in channels in a [`StartupPlan`]. It reads no key, so it also works if one is missing.
    pub(super) fn count_built_in_channels(&self) -> usize {
        let logout = usize::from(self.is_signing_enabled());
        let email_and_announcement = if self.has_mail_channels() { 2 } else { 0 };
        let push_and_poll = if self.ssf { 2 } else { 0 };
        let webhook = usize::from(!self.webhook_key.is_empty());
        logout + email_and_announcement + push_and_poll + usize::from(self.scim) + webhook
    }

    /// The secrets of receivers: in the folder of --secrets, or else among the credentials that systemd passed.
    #[doc(hidden)]
    pub fn local_secrets(&self) -> LocalSecrets {
        local_secrets(self.secrets.clone())
    }
}

/// See [`Settings::local_secrets`].
pub fn local_secrets(folder: Option<std::path::PathBuf>) -> LocalSecrets {
    match (folder, std::env::var_os("CREDENTIALS_DIRECTORY")) {
        (None, Some(folder)) => LocalSecrets::new(Some(folder.into())).with_prefix("postrider_secrets_".to_owned()),
        (folder, _) => LocalSecrets::new(folder),
    }
}

/// Settings that fit each other, with the contents of the files that they name.
pub(super) struct StartupPlan {
    pub(super) channels: Channels,
    pub(super) config: SubsystemConfig,
    /// `None` if no channel signs tokens.
    pub(super) keys: Option<SigningKeys>,
    /// `None` if this process sends no links and takes no unsubscribes.
    pub(super) link_keys: Option<LinkKeys>,
    /// The key that the channel has got. A second read of its file could find another.
    pub(super) webhook_key: Option<WebhookKey>,
    pub(super) host_client: LazyHttpsClient,
    pub(super) pages: PagesPlan,
    pub(super) monitor: Option<Monitor>,
    /// A line for people about the sender and the relays.
    pub(super) mail_description: String,
}

impl StartupPlan {
    pub(super) fn new(settings: &Settings, parts: &HostComponents) -> Result<Self, Failure> {
        // Error messages quote these settings, and a host's code may have put a secret into one of them.
        let quoted_settings = [&settings.mail_from, &settings.pages].into_iter().flatten().chain([&settings.issuer]);
        quoted_settings
            .chain(&settings.mail_domains)
            .chain(&settings.bounce_addresses)
            .for_each(|text| redaction::register_secrets(text));

        check_enabled_channels(settings, parts)?;
        let identity = settings.is_signing_enabled().then(|| TokenIssuer::new(settings)).transpose()?;
        check_secrets_folder(settings)?;
        settings.networks.validate()?;
        settings.check_retry_statuses()?;

        let signing_keys = identity.as_ref().map(|identity| &identity.keys);
        let pages = PagesPlan::new(settings, parts.local_operator.as_ref(), signing_keys)?;
        let config =
            SubsystemConfig { observers: Observers::new(parts.observers.clone()), ..settings.subsystem_config() };

        let mut channels: Vec<Arc<dyn Channel>> = Vec::new();
        let mut link_keys = None;
        let mut mail_description = "e-mail is left to other processes, because --smtp-url is not set".to_owned();
        if let Some(TokenIssuer { issuer, keys }) = &identity {
            let logout =
                BackchannelLogout::new(parts.directory(), build_client(settings)?, issuer.clone(), keys.clone());
            channels.push(Arc::new(logout.with_limits(settings.shared_limits())));
        }
        if settings.has_mail_channels() {
            let mail_plan = MailChannels::new(settings, parts.directory.clone())?;
            channels.extend(mail_plan.channels);
            (link_keys, mail_description) = (mail_plan.link_keys, mail_plan.description);
        }
        if let Some(TokenIssuer { issuer, keys }) = identity.as_ref().filter(|_| settings.ssf) {
            channels.extend(ssf::build_channels(settings, issuer, keys)?);
        }

        channels.extend(scim::build_channel(settings)?);
        let webhook_key = webhooks::read_key(&settings.webhook_key)?;
        if let Some(key) = &webhook_key {
            channels.push(webhooks::build_channel(settings, key.clone())?);
        }

        let host_client = LazyHttpsClient::new(settings);
        let custom_channels =
            parts.channels.iter().map(|make| make(settings, &host_client)).collect::<Result<Vec<_>, _>>()?;
        let host_channels: Vec<ChannelName> =
            custom_channels.iter().map(|channel| channel.policy().name().clone()).collect();
        // A channel of the host replaces the built-in channel of the same name.
        channels.retain(|built_in| !host_channels.contains(built_in.policy().name()));
        channels.extend(custom_channels);

        let channels = Channels::new(channels).map_err(|error| engine::invalid_config_failure(&error.into()))?;
        settings.check_channel_names(&channels)?;
        let channels = channels.with_policies(|policy| settings.apply_to_policy(policy));
        config.prove(&channels).map_err(|error| engine::invalid_config_failure(&error))?;
        let channels = keyless::add_recording(&channels, settings, parts, link_keys.is_some(), &host_channels);

        settings.read_seal_keys()?;
        settings.check_sealing(parts)?;

        Ok(Self {
            channels,
            config,
            keys: identity.map(|identity| identity.keys),
            link_keys,
            webhook_key,
            host_client,
            pages,
            monitor: monitor::build_monitor(settings)?,
            mail_description,
        })
    }

    /// Lines for people about the channels, the keys and the relays.
    pub(super) fn describe(&self, settings: &Settings) -> Vec<String> {
        let names: Vec<String> = self.channels.policies().iter().map(|policy| policy.name.to_string()).collect();
        let mut lines = vec![format!("channels: {}", names.join(", "))];
        if !settings.send {
            lines.push("nothing is sent, because --send is off: deliveries wait".into());
        }

        if let Some(keys) = &self.keys {
            lines.extend(keys.iter().map(|key| {
                let signs = keys.signer(key.algorithm()).is_some_and(|signer| signer.kid() == key.kid());
                let role = if signs { "signs" } else { "is only published" };
                format!("key {} {role} ({})", key.kid(), key.algorithm())
            }));
            lines.push(
                "clients find these keys only in the issuer's key set: `postrider doctor` checks that they are there"
                    .into(),
            );
        }

        lines.push(self.mail_description.clone());
        if self.monitor.is_some() {
            lines.push("the monitor is pinged twice a minute, unless resets or logouts are stopped".into());
            if !settings.has_relay() {
                lines.push("this process has no mail relay, and dropped e-mail does not stop the pings".into());
            }
        } else if settings.monitor_url.is_some() {
            lines.push(monitor::NOT_PINGED_MESSAGE.into());
        }
        lines.extend(settings.describe_ineffective_flags(&names));
        lines
    }
}

/// The issuer of ID tokens, and the keys that sign for it.
struct TokenIssuer {
    issuer: String,
    keys: SigningKeys,
}

impl TokenIssuer {
    fn new(settings: &Settings) -> Result<Self, Failure> {
        let text = &settings.issuer;
        // `serve` is for production, and has `postrider dev` beside it. A host runs the same code on a developer's
        // machine.
        let is_embedded = settings.naming != SettingNameStyle::Flags;
        let is_local = text.starts_with("http://")
            && (Destination::parse_with(text, &settings.networks.policy()).is_ok()
                || (is_embedded && is_on_this_machine(text)));
        Ok(Self {
            issuer: if is_local { text.clone() } else { validate_issuer(text)? },
            keys: read_signing_keys(settings)?,
        })
    }
}

fn check_enabled_channels(settings: &Settings, parts: &HostComponents) -> Result<(), Failure> {
    if !settings.has_enabled_channel() && parts.channels.is_empty() {
        return Err(Failure::new(Exit::Usage, "no channel is switched on")
            .advise("for logout, set --issuer (POSTRIDER_ISSUER) and --signing-key (POSTRIDER_SIGNING_KEYS)")
            .advise("for e-mail, set --smtp-url (POSTRIDER_SMTP_URLS)")
            .advise(
                "for webhooks, set --webhook-key (POSTRIDER_WEBHOOK_KEY); for provisioning, --scim (POSTRIDER_SCIM)",
            ));
    }
    match parts.flag_needing_identity(settings) {
        Some(flag) if settings.without_identity => Err(Failure::new(
            Exit::Usage,
            format!(
                "{flag} needs the identity schema, but --without-identity (POSTRIDER_WITHOUT_IDENTITY) leaves it out"
            ),
        )
        .advise("remove one of the two")),
        _ => Ok(()),
    }
}

/// Checks the issuer and returns it byte for byte. It must be an https URL with a host and without user, query and
/// fragment (OpenID Connect Discovery 1.0, 3).
pub(super) fn validate_issuer(text: &str) -> Result<String, Failure> {
    if text.is_empty() {
        let what = "the issuer is missing: logout and security events need --issuer (POSTRIDER_ISSUER)";
        return Err(Failure::new(Exit::Usage, what));
    }
    if parse_bare_url(text).is_some() && text.starts_with("https://") {
        return Ok(text.to_owned());
    }
    Err(Failure::new(Exit::Usage, format!("--issuer (POSTRIDER_ISSUER) {text:?} is not a valid issuer"))
        .advise("use an https URL without user, query and fragment, exactly as in the `iss` of your ID tokens"))
}

/// Parses a URL of visible ASCII without user, query and fragment.
fn parse_bare_url(text: &str) -> Option<Url> {
    let url = Url::parse(text).ok()?;
    let is_bare =
        url.query().is_none() && url.fragment().is_none() && url.username().is_empty() && url.password().is_none();
    (is_bare && text.bytes().all(|byte| byte.is_ascii_graphic())).then_some(url)
}

pub(super) fn is_on_this_machine(issuer: &str) -> bool {
    parse_bare_url(issuer).is_some_and(|url| url.host().is_some_and(|host| is_loopback_host(&host.to_owned())))
}

pub(super) fn read_signing_keys(settings: &Settings) -> Result<SigningKeys, Failure> {
    if settings.signing_keys.is_empty() {
        return Err(Failure::new(
            Exit::Usage,
            "the signing key is missing: set --signing-key (POSTRIDER_SIGNING_KEYS)",
        )
        .advise("create one with `postrider keys generate signing.pem`, and pass --signing-key signing.pem")
        .advise("or leave out --issuer, if you send neither logouts nor security events"));
    }
    given_keys::read_signing_keys(&settings.signing_keys).map_err(|error| {
        Failure::new(Exit::Usage, "cannot use --signing-key (POSTRIDER_SIGNING_KEYS)")
            .because(&*error)
            .advise("create a new key with `postrider keys generate FILE`")
    })
}

/// Checks that the folder of secrets can be listed. The secrets themselves are read when they are needed.
fn check_secrets_folder(settings: &Settings) -> Result<(), Failure> {
    let Some(folder) = &settings.secrets else { return Ok(()) };
    std::fs::read_dir(folder).map(drop).map_err(|error| {
        let what = format!("cannot use --secrets (POSTRIDER_SECRETS) {}", shown(folder).display());
        Failure::new(Exit::Usage, what)
            .because(&error)
            .advise("create the folder, with one file for each secret, or correct the path")
    })
}

pub(super) fn build_client(settings: &Settings) -> Result<HttpsClient, Failure> {
    let client = build_client_with_policy(settings.networks.policy(), settings)?;
    Ok(client.with_retry_statuses(settings.retry_statuses.clone()))
}

pub(super) fn build_client_with_policy(policy: AddressPolicy, settings: &Settings) -> Result<HttpsClient, Failure> {
    let config = HttpsConfig::default();
    build_https_client(HttpsConfig {
        policy,
        extra_roots: settings.extra_roots.clone(),
        name_server: settings.name_server,
        connect_timeout: config.connect_timeout.min(settings.send_timeout),
        total_timeout: settings.send_timeout,
        ..config
    })
}

/// Makes a client, or names the setting that keeps it from being made.
pub fn build_https_client(config: HttpsConfig) -> Result<HttpsClient, Failure> {
    let has_extra_roots = config.extra_roots.is_some();
    HttpsClient::new(config).map_err(|error| {
        let what = match &error {
            HttpsSetupError::Tls(_) if has_extra_roots => "cannot use --extra-roots (POSTRIDER_EXTRA_ROOTS)",
            HttpsSetupError::Tls(_) => {
                "no root certificates: install the package ca-certificates, or set --extra-roots"
            }
            HttpsSetupError::Resolver { .. } => "no name server: set --name-server (POSTRIDER_NAME_SERVER)",
        };
        Failure::new(Exit::Usage, what).because(&error)
    })
}
