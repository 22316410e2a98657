//! Builds the e-mail channels.

use std::sync::Arc;
use std::time::Duration;

use url::Url;

use super::GENERATE_KEY_HINT;
use super::relay_lists::RelayLists;
use super::relay_url::setting_name;
use crate::channels::mail::announcement::reference_announcement;
use crate::channels::mail::content::Letterhead;
use crate::channels::mail::links::{LinkKeys, Links, Page, Pages};
#[cfg(feature = "cli")]
use crate::channels::mail::relays::Relay;
use crate::channels::mail::relays::{Smtp, SmtpConfig, SmtpSetupError};
use crate::channels::mail::{DkimSigner, EmailAddress, Mailbox, Mailer, SealKey};
use crate::channels::{Announcement, Email};
use crate::host::channel::Channel;
use crate::identity::ReferenceDirectory;
use crate::identity::directory::Directory;
use crate::keys::link_key::LinkKeyProblem;
use crate::keys::text_file::reading::{self, SMALL};
use crate::service::failure::{Exit, Failure};
use crate::service::settings::Settings;
use crate::service::settings::given_keys;
use crate::telemetry::metrics::RelayList;

/// The part of an attempt's time that is kept for rendering. The relay's time limit ends first, so the error names the
/// slow relay.
const SEND_TIMEOUT_MARGIN: Duration = Duration::from_millis(500);

/// The mail channels, and the keys of their links if there are any.
pub(crate) struct MailChannels {
    pub(crate) channels: Vec<Arc<dyn Channel>>,
    pub(crate) link_keys: Option<LinkKeys>,
    /// A line for people about the sender and the relays.
    pub(crate) description: String,
}

impl MailChannels {
    /// Without a `host_directory`, the channels read the reference tables.
    pub(crate) fn new(settings: &Settings, host_directory: Option<Arc<dyn Directory>>) -> Result<Self, Failure> {
        let pages = settings.build_link_pages()?;
        let link_keys = settings.read_link_keys()?;
        if link_keys.is_some() && pages.is_none() {
            let message =
                "the address of your pages is missing: with --link-key, e-mail needs --pages (POSTRIDER_PAGES)";
            return Err(Failure::new(Exit::Usage, message)
                .advise("set it to the URL that e-mails link to, such as https://example.com"));
        }

        let from = settings.default_sender(&settings.default_mail_host())?;
        let letterhead = settings.build_letterhead(&from, pages.as_ref());
        let links = pages.zip(link_keys.clone()).map(|(pages, keys)| Links { pages, keys });

        let dkim = settings.build_dkim_signer(&from)?;
        let renderer = settings.build_renderer(&letterhead)?;
        let smtp = settings.build_smtp(&from)?;
        let relays = settings.parse_relays()?;
        let build_mailer = |list| {
            let smtp = smtp.as_ref().map(|smtp| relays.select(smtp, list));
            let mailer = Mailer::new(from.clone(), renderer.clone(), smtp);
            let mailer = if settings.drop_mail { mailer.always_dropping() } else { mailer };
            let mailer = settings.parse_bounce_addresses()?.into_iter().fold(mailer, Mailer::with_bounce_address);
            let mailer = dkim.iter().cloned().fold(mailer, Mailer::signing);
            settings.allow_sender_domains(mailer.with_seal_keys(settings.read_seal_keys()?), |signer| {
                settings.apply_dkim_options(signer)
            })
        };
        let description = settings.describe_mail(&from, &settings.read_seal_keys()?)?;

        let email_mailer = build_mailer(RelayList::Main)?;
        let bulk_mailer = build_mailer(RelayList::Bulk)?;
        let channels: Vec<Arc<dyn Channel>> = match links {
            Some(links) => {
                let directory = host_directory.clone().unwrap_or_else(|| Arc::new(ReferenceDirectory));
                let email = Email::new(directory, links.clone(), email_mailer);
                let announcement = match host_directory {
                    Some(directory) => Announcement::new(directory, links, bulk_mailer),
                    None => reference_announcement(links, bulk_mailer),
                };
                vec![Arc::new(email), Arc::new(announcement)]
            }
            None => {
                vec![Arc::new(Email::without_links(email_mailer)), Arc::new(Announcement::without_links(bulk_mailer))]
            }
        };
        Ok(Self { channels, link_keys, description })
    }
}

/// The host of a URL, or an empty string if there is none.
pub(crate) fn url_host(url: &str) -> String {
    let url = Url::parse(url).ok();
    url.and_then(|url| url.host_str().map(str::to_owned)).unwrap_or_default()
}

impl Settings {
    pub(crate) fn has_relay(&self) -> bool {
        !self.smtp_urls.is_empty()
    }

    /// Whether it sends the links and announcements of the identity schema.
    pub(crate) fn sends_links(&self) -> bool {
        self.has_relay() && !self.link_keys.is_empty()
    }

    pub(super) fn build_link_pages(&self) -> Result<Option<Pages>, Failure> {
        let base = self.pages.as_deref().unwrap_or(&self.issuer);
        if base.is_empty() {
            return Ok(None);
        }
        let pages = Pages::new(base).map_err(|error| usage_failure("cannot use --pages (POSTRIDER_PAGES)", &error))?;
        let Some(path) = &self.alerts_page else { return Ok(Some(pages)) };
        let pages = pages.with_path(Page::Alerts, path);
        pages.map(Some).map_err(|error| usage_failure("cannot use --alerts-page (POSTRIDER_ALERTS_PAGE)", &error))
    }

    /// The host that the sender's address and the service's name default to.
    fn default_mail_host(&self) -> String {
        url_host(if self.issuer.is_empty() { self.pages.as_deref().unwrap_or_default() } else { &self.issuer })
    }

    fn build_letterhead(&self, from: &Mailbox, pages: Option<&Pages>) -> Letterhead {
        let host = self.default_mail_host();
        let host = if host.is_empty() { from.address.domain().to_owned() } else { host };
        let home = pages.map_or_else(|| format!("https://{host}/"), Pages::home);
        Letterhead { service: self.service_name.clone().unwrap_or(host), home }
    }

    /// For each relay, a mailer that sends only there, as the default sender. It needs no link key and no seal key.
    #[cfg(feature = "cli")]
    pub(crate) fn mailer_for_each_relay(&self) -> Result<Vec<(Relay, Mailer)>, Failure> {
        let from = self.default_sender(&self.default_mail_host())?;
        let smtp = self.build_smtp(&from)?;
        let renderer = self.build_renderer(&self.build_letterhead(&from, self.build_link_pages()?.as_ref()))?;
        let mut mailers = Vec::new();
        for (position, relay) in self.parse_relays()?.all.into_iter().enumerate() {
            let smtp = smtp.as_ref().map(|smtp| smtp.select_relays(&[position], RelayList::Main));
            let mailer = Mailer::new(from.clone(), renderer.clone(), smtp);
            let mailer = self.parse_bounce_addresses()?.into_iter().fold(mailer, Mailer::with_bounce_address);
            mailers.push((relay, self.build_dkim_signer(&from)?.into_iter().fold(mailer, Mailer::signing)));
        }
        Ok(mailers)
    }

    /// A mailer that builds mail from any sender, and neither signs nor sends it.
    pub(crate) fn mailer_without_relay(&self) -> Result<Mailer, Failure> {
        let from = self.default_sender(&self.default_mail_host())?;
        let renderer = self.build_renderer(&self.build_letterhead(&from, self.build_link_pages()?.as_ref()))?;
        Ok(Mailer::new(from, renderer, None).with_any_domain().with_seal_keys(self.read_seal_keys()?))
    }

    /// The relays without the channels, for a test login. `None` if no relay is configured.
    pub(crate) fn build_relay_check_client(&self) -> Result<Option<Smtp>, Failure> {
        let from = self.default_sender(&self.default_mail_host())?;
        self.build_smtp(&from)
    }

    fn default_sender(&self, host: &str) -> Result<Mailbox, Failure> {
        if host.is_empty() && self.mail_from.is_none() && self.has_relay() {
            return Err(Failure::new(
                Exit::Usage,
                "the sender is missing: e-mail needs --mail-from (POSTRIDER_MAIL_FROM)",
            )
            .advise("set it to an address that the relay lets you send as, such as no-reply@example.com"));
        }
        let default = || match self.smtp_urls.is_empty() {
            // Nothing is sent, so the issuer's host need not be valid in an address.
            true => "no-reply@not-configured.invalid".to_owned(),
            false => format!("no-reply@{host}"),
        };
        let text = self.mail_from.clone().unwrap_or_else(default);
        let (name, address) = EmailAddress::parse_with_name(&text).map_err(|error| {
            usage_failure(format!("--mail-from (POSTRIDER_MAIL_FROM) {text:?} is not an e-mail address"), &error)
        })?;
        Ok(Mailbox { name: name.or_else(|| self.service_name.clone()), address })
    }

    fn parse_bounce_addresses(&self) -> Result<Vec<EmailAddress>, Failure> {
        let parse = |text: &String| {
            EmailAddress::parse(text.trim()).map_err(|error| {
                usage_failure(
                    format!("--bounce-address (POSTRIDER_BOUNCE_ADDRESSES) {text:?} is not an e-mail address"),
                    &error,
                )
                .advise("write it without a name, such as bounces@example.com")
            })
        };
        self.bounce_addresses.iter().map(parse).collect()
    }

    fn parse_relays(&self) -> Result<RelayLists, Failure> {
        RelayLists::parse(&self.smtp_urls)
    }

    fn describe_mail(&self, from: &Mailbox, seal_keys: &[SealKey]) -> Result<String, Failure> {
        if !self.has_relay() {
            let unless = if self.drop_mail { "" } else { ", unless the database has been served with a relay" };
            return Ok(format!("--smtp-url is not set, so e-mail is dropped{unless}"));
        }
        let keys: String = seal_keys.iter().map(|key| format!("; seal key {}", key.id())).collect();
        let links = if self.sends_links() {
            ""
        } else {
            "; no --link-key (only announcements and Postrider's own links need one)"
        };
        Ok(format!("e-mail from {} {}{keys}{links}", from.address, self.parse_relays()?.describe()))
    }

    /// Reads the link keys, if there are any.
    pub(crate) fn read_link_keys(&self) -> Result<Option<LinkKeys>, Failure> {
        if !self.link_keys.is_empty() {
            let keys = given_keys::read_secrets(&self.link_keys);
            return keys.map(|keys| LinkKeys::new(&keys).ok()).map_err(|error| {
                let failure = usage_failure("cannot use --link-key (POSTRIDER_LINK_KEYS)", &error);
                let length = reading::read_line(&error.path, SMALL).map(|line| line.len());
                let malformed = matches!(error.problem, LinkKeyProblem::Length | LinkKeyProblem::NotHexNorBase64);
                match length.ok().filter(|_| malformed) {
                    Some(length) => failure.advise(format!(
                        "copy the whole key again: the file has {length} characters, and a key of 32 bytes has 64 hex digits \
                         or 44 characters of base64"
                    )),
                    None => failure.advise(GENERATE_KEY_HINT),
                }
            });
        }
        Ok(None)
    }

    fn build_dkim_signer(&self, from: &Mailbox) -> Result<Option<Arc<DkimSigner>>, Failure> {
        const DKIM_FLAGS: &str = "--dkim-key (POSTRIDER_DKIM_KEY) and --dkim-selector (POSTRIDER_DKIM_SELECTOR)";
        let (file, selector) = match (&self.dkim_key, &self.dkim_selector) {
            (Some(file), Some(selector)) => (file, selector),
            (None, None) => return Ok(None),
            _ => {
                return Err(
                    Failure::new(Exit::Usage, format!("{DKIM_FLAGS} need each other")).advise("give both or none")
                );
            }
        };
        let key = file.read_signing_key();
        let key = key.map_err(|error| usage_failure("cannot use --dkim-key (POSTRIDER_DKIM_KEY)", &error))?;
        let signer = DkimSigner::new(from.address.domain(), selector, key);
        let what = "cannot use --dkim-key or --dkim-selector (POSTRIDER_DKIM_SELECTOR)";
        let signer = signer.map_err(|error| usage_failure(what, &error))?;
        Ok(Some(Arc::new(self.apply_dkim_options(signer))))
    }

    fn apply_dkim_options(&self, signer: DkimSigner) -> DkimSigner {
        if self.dkim_without_date_and_id { signer.without_date_and_message_id() } else { signer }
    }

    fn build_smtp(&self, from: &Mailbox) -> Result<Option<Smtp>, Failure> {
        if self.smtp_urls.is_empty() {
            return Ok(None);
        }
        let helo = self.smtp_helo.clone().unwrap_or_else(|| from.address.domain().to_owned());
        let mut config = SmtpConfig::new(self.parse_relays()?.all, helo);
        config.extra_roots = self.extra_roots.clone();
        config.name_server = self.name_server;
        config.allow_plain_to_any_host = self.allow_plain_smtp_to_any_host;
        let send_timeout = self.send_timeout;
        config.total_timeout = send_timeout.saturating_sub(SEND_TIMEOUT_MARGIN).max(send_timeout / 2);
        let smtp = Smtp::new(config).map_err(|error| smtp_setup_failure(&error))?;
        Ok(Some(smtp.with_limits(self.smtp_per_second, self.bulk_per_day).with_limit_per_minute(self.smtp_per_minute)))
    }
}

/// Names the flags that an error of the library is about.
fn smtp_setup_failure(error: &SmtpSetupError) -> Failure {
    match error {
        SmtpSetupError::Helo => {
            let what = "cannot greet relays with the name of --smtp-helo (POSTRIDER_SMTP_HELO), by default the domain \
                        of --mail-from (POSTRIDER_MAIL_FROM)";
            usage_failure(what, error).advise("set --smtp-helo to this machine's full name, such as mail.example.com")
        }
        SmtpSetupError::PlainToOtherHost { index } => usage_failure(invalid_relay_message(*index), error)
            .advise("use smtps or smtp, or pass --allow-plain-smtp-to-any-host"),
        SmtpSetupError::TlsName { index } | SmtpSetupError::LoginInClear { index } => {
            usage_failure(invalid_relay_message(*index), error)
        }
        _ => usage_failure("cannot send e-mail with these settings", error),
    }
}

fn invalid_relay_message(index: usize) -> String {
    format!("cannot use {}", setting_name(index))
}

fn usage_failure(what: impl Into<String>, error: &dyn std::error::Error) -> Failure {
    Failure::new(Exit::Usage, what).because(error)
}
