//! The e-mail channels of `serve`, and their flags.

use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use clap::Args;
use clap::builder::BoolishValueParser;
use postrider::channels::mail::content::Letterhead;
use postrider::channels::mail::links::{LinkKey, LinkKeyProblem, LinkKeys, Links, Page, Pages};
use postrider::channels::mail::smtp::{Relay, Smtp, SmtpConfig, SmtpSetupError};
use postrider::channels::mail::{DkimSigner, EmailAddress, Mailbox, Mailer, SealKey};
use postrider::channels::{Announcement, Email};
use postrider::host::channel::Channel;
use postrider::identity::ReferenceDirectory;
use postrider::keys::text_file::{self, SMALL};
use url::Url;

use super::arguments::ServeArguments;
use super::custom_mail::CustomMailArguments;
use crate::failure::{Exit, Failure};
use crate::given_keys;

/// The part of an attempt's time that is kept for rendering. The relay's time limit ends first, so the error names the
/// slow relay.
const BEFORE_THE_SEND_TIMEOUT: Duration = Duration::from_millis(500);
/// A comma is in the list because it separates URLs.
const PASSWORD_ADVICE: &str = "if the URL has a password, percent-encode it: / is %2F, ? is %3F, # is %23, @ is %40, \
                               a comma is %2C; or put it in a file: smtps://user@host?password-file=PATH";

#[derive(Debug, Args)]
#[command(next_help_heading = "E-mail")]
pub(super) struct MailArguments {
    /// A mail relay: smtps://user:password@host:465, smtp://user:password@host:587 with STARTTLS, or
    /// smtp+plain://127.0.0.1:25. Percent-encode user and password: / is %2F, ? is %3F, # is %23, @ is %40, a comma is
    /// %2C. The password can also be in a file: smtps://user@host?password-file=PATH. An access token
    /// (XOAUTH2, for Microsoft 365 and Google) is always in a file, which another program renews:
    /// smtp://user@host?token-file=PATH. Repeat it for relays to try next; in the environment, separate them by commas.
    /// Without a relay, e-mail is left to other processes, or dropped if the database has never been served with one.
    #[arg(
        long = "smtp-url",
        env = "POSTRIDER_SMTP_URLS",
        hide_env_values = true,
        value_name = "URL",
        value_delimiter = ','
    )]
    smtp_urls: Vec<String>,

    /// Without a relay, drop e-mail even if the database has been served with one.
    #[arg(long, env = "POSTRIDER_DROP_MAIL", value_parser = BoolishValueParser::new())]
    drop_mail: bool,

    /// The default sender of e-mail, with or without a name. Default: no-reply at the host of the issuer, or
    /// else of --pages.
    #[arg(long, env = "POSTRIDER_MAIL_FROM", value_name = "ADDRESS")]
    mail_from: Option<String>,

    /// The address that gets bounces: the envelope's sender, which becomes Return-Path. Repeat it for other domains: a
    /// mail gets the first one in or below the domain of its From, or else the first of all. In the environment, separate
    /// them by commas. Default: the address in From.
    #[arg(long = "bounce-address", env = "POSTRIDER_BOUNCE_ADDRESSES", value_name = "ADDRESS", value_delimiter = ',')]
    bounce_addresses: Vec<String>,

    /// The name of your service in e-mails. Default: the host of the issuer, or else of --pages, or else the domain of
    /// --mail-from.
    #[arg(long, env = "POSTRIDER_SERVICE_NAME", value_name = "NAME")]
    service_name: Option<String>,

    /// The base URL of the pages that e-mails link to. Default: the issuer.
    #[arg(long, env = "POSTRIDER_PAGES", value_name = "URL")]
    pages: Option<String>,

    /// The page that lists alerts, as a path below --pages. E-mails about alerts link to it. Default: none.
    #[arg(long, env = "POSTRIDER_ALERTS_PAGE", value_name = "PATH")]
    alerts_page: Option<String>,

    /// The file with a key for the tokens of links in e-mails. Repeat it for older keys, whose links stay valid. In the
    /// environment, separate files by commas; POSTRIDER_LINK_KEY may hold the key itself. Without it, announcements and
    /// the links of Postrider's own accounts wait.
    #[arg(long = "link-key", env = "POSTRIDER_LINK_KEYS", value_name = "FILE", value_delimiter = ',')]
    link_keys: Vec<PathBuf>,

    /// The name with which this machine greets relays (EHLO). Default: the domain of --mail-from.
    #[arg(long, env = "POSTRIDER_SMTP_HELO", value_name = "NAME")]
    smtp_helo: Option<String>,

    /// The file with an RSA or Ed25519 key that signs messages (DKIM) for the domain of --mail-from. Not needed if the
    /// relay signs. The variable may hold the key itself.
    #[arg(long, env = "POSTRIDER_DKIM_KEY", value_name = "FILE")]
    dkim_key: Option<PathBuf>,

    /// The DKIM selector: the key is published as NAME._domainkey below the domain.
    #[arg(long, env = "POSTRIDER_DKIM_SELECTOR", value_name = "NAME")]
    dkim_selector: Option<String>,

    /// Leave Date, Message-ID and Feedback-ID out of the DKIM signature, for a relay that replaces them, such as Amazon
    /// SES.
    #[arg(long, env = "POSTRIDER_DKIM_WITHOUT_DATE_AND_ID", value_parser = BoolishValueParser::new())]
    dkim_without_date_and_id: bool,

    /// Allow smtp+plain relays on other machines. Everyone in between can then read and change the e-mails.
    #[arg(long)]
    allow_plain_smtp_to_any_host: bool,

    #[command(flatten)]
    pub(super) custom: CustomMailArguments,
}

/// The mail channels, and the keys of their links if there are any.
pub(super) struct MailPlan {
    pub(super) channels: Vec<Arc<dyn Channel>>,
    pub(super) link_keys: Option<LinkKeys>,
    /// A line for people about the sender and the relays.
    pub(super) told: String,
}

impl MailPlan {
    pub(super) fn new(arguments: &ServeArguments, send_timeout: Duration) -> Result<Self, Failure> {
        let mail = &arguments.mail;
        let (pages, link_keys) = (mail.pages(&arguments.issuer)?, mail.link_keys()?);
        if link_keys.is_some() && pages.is_none() {
            let what = "the address of your pages is missing: with --link-key, e-mail needs --pages (POSTRIDER_PAGES)";
            return Err(Failure::new(Exit::Usage, what)
                .advise("set it to the URL that e-mails link to, such as https://example.com"));
        }
        let host = mail.host(&arguments.issuer);
        let from = mail.from(&host)?;
        let host = if host.is_empty() { from.address.domain().to_owned() } else { host };
        let home = pages.as_ref().map_or_else(|| format!("https://{host}/"), Pages::home);
        let letterhead = Letterhead { service: mail.service_name.clone().unwrap_or(host), home };
        let links = match (pages, link_keys.clone()) {
            (Some(pages), Some(keys)) => Some(Links { pages, keys }),
            // Without a relay no link is sent, so any key will do.
            (Some(pages), None) if !mail.has_relay() => Some(Links { pages, keys: unused_keys()? }),
            _ => None,
        };
        let dkim = mail.dkim(&from)?;
        let renderer = mail.custom.renderer(&letterhead)?;
        let mailer = || {
            let smtp = mail.smtp(arguments, &from, send_timeout)?;
            let mailer = Mailer::new(from.clone(), renderer.clone(), smtp);
            let mailer = if mail.drop_mail { mailer.always_dropping() } else { mailer };
            let mailer = mail.bounce_addresses()?.into_iter().fold(mailer, Mailer::with_bounce_address);
            let mailer = match &dkim {
                Some(dkim) => mailer.signing(Arc::clone(dkim)),
                None => mailer,
            };
            mail.custom.allow_domains(mailer.with_seal_keys(mail.custom.seal_keys()?), |signer| mail.adjusted(signer))
        };
        let told = mail.told(&from, &mail.custom.seal_keys()?)?;
        let of_email = mailer()?;
        let channels: Vec<Arc<dyn Channel>> = match links {
            Some(links) => {
                let directory = Arc::new(ReferenceDirectory);
                let email = Email::new(directory.clone(), links.clone(), of_email);
                vec![Arc::new(email), Arc::new(Announcement::new(directory, links, mailer()?))]
            }
            None => vec![Arc::new(Email::without_links(of_email)), Arc::new(Announcement::without_links(mailer()?))],
        };
        Ok(Self { channels, link_keys, told })
    }
}

/// The host of a URL, or an empty string if there is none.
pub(super) fn host_of(url: &str) -> String {
    let url = Url::parse(url).ok();
    url.and_then(|url| url.host_str().map(str::to_owned)).unwrap_or_default()
}

impl MailArguments {
    pub(super) fn has_relay(&self) -> bool {
        !self.smtp_urls.is_empty()
    }

    /// Whether it sends the links and announcements of the identity schema.
    pub(super) fn sends_links(&self) -> bool {
        self.has_relay() && !self.link_keys.is_empty()
    }

    fn pages(&self, issuer: &str) -> Result<Option<Pages>, Failure> {
        let base = self.pages.as_deref().unwrap_or(issuer);
        if base.is_empty() {
            return Ok(None);
        }
        let pages = Pages::new(base).map_err(|error| refused("cannot use --pages (POSTRIDER_PAGES)", &error))?;
        let Some(path) = &self.alerts_page else { return Ok(Some(pages)) };
        let pages = pages.with_path(Page::Alerts, path);
        pages.map(Some).map_err(|error| refused("cannot use --alerts-page (POSTRIDER_ALERTS_PAGE)", &error))
    }

    /// The host that the sender's address and the service's name default to.
    fn host(&self, issuer: &str) -> String {
        host_of(if issuer.is_empty() { self.pages.as_deref().unwrap_or_default() } else { issuer })
    }

    /// The relays without the channels, for a test login. `None` if no relay is configured.
    pub(super) fn relays_alone(&self, arguments: &ServeArguments) -> Result<Option<Smtp>, Failure> {
        let from = self.from(&self.host(&arguments.issuer))?;
        self.smtp(arguments, &from, arguments.engine.config().engine.send_timeout)
    }

    fn from(&self, host: &str) -> Result<Mailbox, Failure> {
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
            refused(format!("--mail-from (POSTRIDER_MAIL_FROM) {text:?} is not an e-mail address"), &error)
        })?;
        Ok(Mailbox { name: name.or_else(|| self.service_name.clone()), address })
    }

    fn bounce_addresses(&self) -> Result<Vec<EmailAddress>, Failure> {
        let parse = |text: &String| {
            EmailAddress::parse(text.trim()).map_err(|error| {
                refused(
                    format!("--bounce-address (POSTRIDER_BOUNCE_ADDRESSES) {text:?} is not an e-mail address"),
                    &error,
                )
                .advise("write it without a name, such as bounces@example.com")
            })
        };
        self.bounce_addresses.iter().map(parse).collect()
    }

    fn relays(&self) -> Result<Vec<Relay>, Failure> {
        let relays = self.smtp_urls.iter().enumerate().map(|(index, url)| {
            Relay::parse(url).map_err(|error| refused(number(index), &error).advise(PASSWORD_ADVICE))
        });
        relays.collect()
    }

    fn told(&self, from: &Mailbox, seal_keys: &[SealKey]) -> Result<String, Failure> {
        let relays: Vec<String> = self.relays()?.iter().map(Relay::to_string).collect();
        if relays.is_empty() {
            let unless = if self.drop_mail { "" } else { ", unless the database has been served with a relay" };
            return Ok(format!("--smtp-url is not set, so e-mail is dropped{unless}"));
        }
        let keys: String = seal_keys.iter().map(|key| format!("; seal key {}", key.id())).collect();
        let links = if self.sends_links() { "" } else { "; without --link-key, announcements and built-in links wait" };
        Ok(format!("e-mail from {} through {}{keys}{links}", from.address, relays.join(", else ")))
    }

    /// Reads the link keys, if there are any.
    pub(super) fn link_keys(&self) -> Result<Option<LinkKeys>, Failure> {
        const ADVICE: &str = "create one with `postrider keys generate-secret FILE`, and give every replica the same";
        if !self.link_keys.is_empty() {
            let keys = given_keys::secrets(&self.link_keys);
            return keys.map(|keys| LinkKeys::new(&keys).ok()).map_err(|error| {
                let failure = refused("cannot use --link-key (POSTRIDER_LINK_KEYS)", &error);
                let length = text_file::read_line(&error.path, SMALL).map(|line| line.len());
                let malformed = matches!(error.problem, LinkKeyProblem::Length | LinkKeyProblem::NotHexNorBase64);
                match length.ok().filter(|_| malformed) {
                    Some(length) => failure.advise(format!(
                        "copy the whole key again: the file has {length} characters, and a key of 32 bytes has 64 hex digits \
                         or 44 characters of base64"
                    )),
                    None => failure.advise(ADVICE),
                }
            });
        }
        Ok(None)
    }

    fn dkim(&self, from: &Mailbox) -> Result<Option<Arc<DkimSigner>>, Failure> {
        const NAMES: &str = "--dkim-key (POSTRIDER_DKIM_KEY) and --dkim-selector (POSTRIDER_DKIM_SELECTOR)";
        let (file, selector) = match (&self.dkim_key, &self.dkim_selector) {
            (Some(file), Some(selector)) => (file, selector),
            (None, None) => return Ok(None),
            _ => return Err(Failure::new(Exit::Usage, format!("{NAMES} need each other")).advise("give both or none")),
        };
        let key = given_keys::private(file);
        let key = key.map_err(|error| refused("cannot use --dkim-key (POSTRIDER_DKIM_KEY)", &error))?;
        let signer = DkimSigner::new(from.address.domain(), selector, key);
        let what = "cannot use --dkim-key or --dkim-selector (POSTRIDER_DKIM_SELECTOR)";
        let signer = signer.map_err(|error| refused(what, &error))?;
        Ok(Some(Arc::new(self.adjusted(signer))))
    }

    fn adjusted(&self, signer: DkimSigner) -> DkimSigner {
        if self.dkim_without_date_and_id { signer.without_date_and_message_id() } else { signer }
    }

    fn smtp(
        &self,
        arguments: &ServeArguments,
        from: &Mailbox,
        send_timeout: Duration,
    ) -> Result<Option<Smtp>, Failure> {
        if self.smtp_urls.is_empty() {
            return Ok(None);
        }
        let helo = self.smtp_helo.clone().unwrap_or_else(|| from.address.domain().to_owned());
        let mut config = SmtpConfig::new(self.relays()?, helo);
        config.extra_roots = arguments.extra_roots.clone();
        config.name_server = arguments.name_server;
        config.allow_plain_to_any_host = self.allow_plain_smtp_to_any_host;
        config.total_timeout = send_timeout.saturating_sub(BEFORE_THE_SEND_TIMEOUT).max(send_timeout / 2);
        Smtp::new(config).map(Some).map_err(|error| unusable(&error))
    }
}

fn unused_keys() -> Result<LinkKeys, Failure> {
    let key = LinkKey::generate().map_err(|error| Failure::of(Exit::Failed, &error))?;
    LinkKeys::new(&[key]).map_err(|error| Failure::of(Exit::Failed, &error))
}

/// Names the flags that an error of the library is about.
fn unusable(error: &SmtpSetupError) -> Failure {
    match error {
        SmtpSetupError::Helo => {
            let what = "cannot greet relays with the name of --smtp-helo (POSTRIDER_SMTP_HELO), by default the domain \
                        of --mail-from (POSTRIDER_MAIL_FROM)";
            refused(what, error).advise("set --smtp-helo to this machine's full name, such as mail.example.com")
        }
        SmtpSetupError::PlainToOtherHost { index } => {
            refused(number(*index), error).advise("use smtps or smtp, or pass --allow-plain-smtp-to-any-host")
        }
        SmtpSetupError::TlsName { index } | SmtpSetupError::LoginInClear { index } => refused(number(*index), error),
        _ => refused("cannot send e-mail with these settings", error),
    }
}

/// Names a relay by its position, because its URL may hold a password.
fn number(index: usize) -> String {
    format!("cannot use --smtp-url (POSTRIDER_SMTP_URLS) number {}", index + 1)
}

fn refused(what: impl Into<String>, error: &dyn std::error::Error) -> Failure {
    Failure::new(Exit::Usage, what).because(error)
}
