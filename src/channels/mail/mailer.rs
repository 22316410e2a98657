//! Renders a channel's letter into a message and hands it to the relays.

use std::collections::{BTreeMap, HashSet};
use std::sync::{Arc, Mutex};
use std::time::Duration;

use chrono::{DateTime, Utc};
use postrider_actors::internal::finish_locally;
use postrider_actors::{ChannelName, DeliveryId, ErrorKind, Outcome, Reason};

use super::dkim::DkimSigner;
use super::links::Links;
use super::message::{ComposeError, Draft, Mailbox, Message, compose_with_extras};
use super::relays::{AttemptContext, Smtp};
use super::unsent::BuildMessageError;
use crate::channels::mail::content::{Content, Renderer};
use crate::channels::offload::{MIN_OFFLOAD_BYTES, SigningThreads, offload};
use crate::identity::email_address::{AddressError, EmailAddress, normalize_host_name};
use crate::keys::seal_key::SealKey;
use crate::model::error_kinds::{MISSING_MAIL_DOMAIN, NO_RELAY, TEMPLATE_FIELDS};
use crate::model::mutex::IgnorePoison;
use crate::model::policy::ChannelPolicy;
use crate::model::service::SharedSetting;

/// The recipient and the content of one message.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Letter {
    /// The recipient's address, as the domain stores it.
    pub to: String,
    /// The content, to be rendered for each attempt.
    pub content: Content,
    /// The one-click unsubscribe link (RFC 8058), for messages that have a subscription.
    pub unsubscribe: Option<String>,
}

/// Renders letters into messages and hands them to the relays. Each channel has its own mailer. Give both a clone of
/// one [`Smtp`], so that urgent mail comes first at a relay with limits.
///
/// Most hosts never build one, because [`Postrider::builder`] does.
///
#[doc = embed_link!("Postrider::builder")]
#[derive(Debug)]
pub struct Mailer {
    pub(super) from: Mailbox,
    pub(super) renderer: Renderer,
    smtp: Option<Smtp>,
    /// The domains that mail may be from, each with its key if this mailer signs for it.
    domains: BTreeMap<String, Option<Arc<DkimSigner>>>,
    pub(super) seal_keys: Vec<SealKey>,
    bounce_addresses: Vec<EmailAddress>,
    /// The missing settings that the log has named.
    named: Mutex<HashSet<String>>,
    pub(super) answer_timeout: Duration,
    pub(super) always_drops: bool,
    threads: SigningThreads,
}

/// RFC 5321 4.5.3.2.6.
const DEFAULT_REPLY_TIMEOUT: Duration = Duration::from_secs(600);
/// A message with this many bytes of content is built on another thread even without DKIM, because all slots may begin
/// at once.
pub(super) const MIN_THREADED_BUILD_BYTES: usize = 16 * 1024;
/// Ids of missing keys come from the database, so their number needs a limit.
const MAX_LOGGED_MISSING_SETTINGS: usize = 100;
/// Stands for all domains, here and in `postrider.check_mail_offered`. No host name is spelt so.
const ANY_DOMAIN: &str = "*";

impl Mailer {
    /// Sends as `from`. Without `smtp`, the channels leave their deliveries to other processes. If the database has
    /// never been served with a relay, the deliveries fail with `no_relay` instead, so that none waits for ever.
    pub fn new(from: Mailbox, renderer: Renderer, smtp: Option<Smtp>) -> Self {
        let domains = BTreeMap::from([(from.address.domain().to_owned(), None)]);
        let seal_keys = Vec::new();
        let named = Mutex::default();
        Self {
            from,
            renderer,
            smtp,
            domains,
            seal_keys,
            bounce_addresses: Vec::new(),
            named,
            answer_timeout: DEFAULT_REPLY_TIMEOUT,
            always_drops: false,
            threads: SigningThreads::default(),
        }
    }

    /// Makes a mailer without a relay drop e-mail even if the database has been served with one.
    pub fn always_dropping(self) -> Self {
        Self { always_drops: true, ..self }
    }

    /// Adds to the `policy` of a channel what other processes must know about this mailer.
    pub(super) fn extend_policy(&self, policy: ChannelPolicy, links: Option<&Links>) -> ChannelPolicy {
        if self.smtp.is_none() {
            return policy.with_missing_setting("a mail relay (--smtp-url)", self.always_drops);
        }
        let links = links.map(|links| SharedSetting::should_match("--link-key", links.keys.fingerprints()));
        let seals = SharedSetting::should_match("--seal-key", self.seal_keys.iter().map(SealKey::id));
        policy.with_shared_settings(links.into_iter().chain((!self.seal_keys.is_empty()).then_some(seals)))
    }

    /// The senders' domains and the operator's templates, as `postrider.check_mail_offered` reads them.
    pub(super) fn advertised_capabilities(&self) -> BTreeMap<String, Vec<String>> {
        let domains = ("domains".to_owned(), self.domains.keys().cloned().collect());
        self.renderer.advertised_templates().chain([domains]).filter(|_| self.has_relay()).collect()
    }

    /// Signs the messages from the default sender's domain with `dkim`, for relays that do not sign.
    pub fn signing(mut self, dkim: Arc<DkimSigner>) -> Self {
        self.domains.insert(self.from.address.domain().to_owned(), Some(dkim));
        self
    }

    /// Allows mail from `domain` too, and signs it with `dkim` if there is one.
    ///
    /// # Errors
    /// `domain` is not a host name.
    pub fn with_domain(mut self, domain: &str, dkim: Option<Arc<DkimSigner>>) -> Result<Self, AddressError> {
        let signer = self.domains.entry(normalize_host_name(domain).ok_or(AddressError::Domain)?).or_default();
        *signer = dkim.or(signer.take());
        Ok(self)
    }

    /// Allows mail from every domain, for a relay that only catches mail.
    pub fn with_any_domain(mut self) -> Self {
        self.domains.insert(ANY_DOMAIN.to_owned(), None);
        self
    }

    /// Has bounces sent to `address`, which stands in the envelope in place of the address in `From`. Call it again for
    /// other domains: a mail gets the first address in or below its own domain, or else the first of all. A finished
    /// message whose sender differs from its `From` keeps that sender.
    pub fn with_bounce_address(mut self, address: EmailAddress) -> Self {
        self.bounce_addresses.push(address);
        self
    }

    fn bounce_address(&self, author: &EmailAddress) -> Option<&EmailAddress> {
        let is_of_author = |address: &&EmailAddress| {
            address.domain().strip_suffix(author.domain()).is_some_and(|rest| rest.is_empty() || rest.ends_with('.'))
        };
        self.bounce_addresses.iter().find(is_of_author).or(self.bounce_addresses.first())
    }

    /// Opens [sealed mail](super::Mail::sealed) with these keys. Mail that is sealed with another key waits.
    pub fn with_seal_keys(self, seal_keys: Vec<SealKey>) -> Self {
        Self { seal_keys, ..self }
    }

    /// Checks that mail may be from `address`. The error does not name it, because it may come from inside a seal.
    pub(super) fn check_sender_domain(&self, address: &EmailAddress) -> Result<(), BuildMessageError> {
        if self.domains.contains_key(address.domain()) || self.domains.contains_key(ANY_DOMAIN) {
            return Ok(());
        }
        let allowed: Vec<&str> = self.domains.keys().map(String::as_str).collect();
        let add = "add the domain (in Rust, to Settings.mail_domains or Mailer::with_domain)";
        Err(BuildMessageError::MissingSetting(
            &MISSING_MAIL_DOMAIN,
            format!("{add}; allowed are {}", allowed.join(", ")),
        ))
    }

    /// Sends the message as the domain of `author` does: with its bounce address, and signed if it has a key.
    pub(super) fn sign(&self, message: Message, author: &EmailAddress) -> Result<Message, Reason> {
        let message = match self.bounce_address(author) {
            Some(address) if message.from() == author => message.with_bounce_address(address),
            _ => message,
        };
        match self.domains.get(author.domain()) {
            Some(Some(dkim)) => dkim.sign(message).map_err(|_| Reason::SigningKey),
            _ => Ok(message),
        }
    }

    /// Runs `build`, which makes a message from so many `bytes` of content. It runs on another thread if it is slow.
    pub(super) async fn build_or_offload<T: Send + 'static>(
        self: &Arc<Self>,
        bytes: usize,
        build: impl FnOnce(&Self) -> Result<T, BuildMessageError> + Send + 'static,
    ) -> Result<T, BuildMessageError> {
        let has_dkim = self.domains.values().any(Option::is_some);
        if bytes < MIN_THREADED_BUILD_BYTES && !has_dkim {
            return build(self);
        }
        let mailer = Arc::clone(self);
        let build = move || build(&mailer);
        if bytes < MIN_OFFLOAD_BYTES {
            return self.threads.run(build).await.map_err(BuildMessageError::Overloaded)?;
        }
        // A large mail takes no signing thread, because a reset would wait for it. The slots limit how many are built
        // at once.
        finish_locally(offload(build)).await.map_err(BuildMessageError::Overloaded)?
    }

    /// Logs a missing setting for the first delivery that needs it.
    pub(super) fn log_missing_setting(&self, delivery: DeliveryId, kind: &ErrorKind, next: &str) {
        let mut named = self.named.locked();
        if named.len() < MAX_LOGGED_MISSING_SETTINGS && named.insert(format!("{} {next}", kind.name())) {
            tracing::warn!(%delivery, kind = kind.name(), next, "e-mail waits, because {}", kind.meaning());
        }
    }

    /// Sets how long [`Email`](crate::channels::Email) and [`Announcement`](crate::channels::Announcement) wait for a
    /// relay that has the whole message. 10 min by default, as RFC 5321 4.5.3.2.6 recommends. A message whose answer
    /// comes later is sent again. A provider's API gets at most 30 s, plus time for the upload.
    pub fn with_answer_timeout(self, answer_timeout: Duration) -> Self {
        Self { answer_timeout, ..self }
    }

    /// Whether a relay is configured.
    pub fn has_relay(&self) -> bool {
        self.smtp.is_some()
    }

    /// Creates the counters of `channel`, before its first delivery.
    pub(crate) fn init_metrics(&self, channel: &ChannelName) {
        crate::telemetry::metrics::init_mail_counters(channel);
        self.smtp.iter().for_each(Smtp::init_metrics);
    }

    /// Makes one attempt. It fails at once if no message can be made of the letter.
    pub async fn send(&self, delivery: DeliveryId, letter: &Letter) -> Outcome {
        let Some(smtp) = &self.smtp else { return no_relay_outcome() };
        match self.message(delivery, letter) {
            Ok(message) => smtp.send(&message).await,
            Err(reason) => build_failure_outcome(reason),
        }
    }

    /// Sends a message, in an attempt that can give a slow relay more time.
    pub(super) async fn send_with_context(&self, message: &Message, context: &dyn AttemptContext) -> Outcome {
        let Some(smtp) = &self.smtp else { return no_relay_outcome() };
        smtp.send_with_context(message, context).await
    }

    /// Builds the message. Every attempt in every process builds the same bytes from the same delivery and letter.
    ///
    /// # Errors
    /// [`Reason::InvalidAddress`] or [`Reason::InvalidMessage`]; [`Reason::UnreadablePayload`] if the delivery's id
    /// contains no time; [`Reason::SigningKey`] if the DKIM key cannot sign.
    pub fn message(&self, delivery: DeliveryId, letter: &Letter) -> Result<Message, Reason> {
        let summarise = |reason| if matches!(reason, Reason::Declared(_)) { Reason::InvalidMessage } else { reason };
        self.build_message(delivery, Duration::ZERO, letter, "").map_err(summarise)
    }

    /// Builds the message from the templates of `language`, or of the closest one that has it. An error names the
    /// cause.
    pub(super) fn build_message(
        &self,
        delivery: DeliveryId,
        delay: Duration,
        letter: &Letter,
        language: &str,
    ) -> Result<Message, Reason> {
        let (_, to) = EmailAddress::parse_with_name(&letter.to).map_err(|_| Reason::InvalidAddress)?;
        let rendered = self
            .renderer
            .render_in_language(&letter.content, language)
            .map_err(|_| Reason::declared(&TEMPLATE_FIELDS))?;
        let draft = Draft {
            delivery,
            date: delivery_created_at(delivery).ok_or(Reason::UnreadablePayload)? + delay,
            from: &self.from,
            reply_to: None,
            to: &to,
            subject: &rendered.subject,
            text: &rendered.text,
            html: &rendered.html,
            unsubscribe: letter.unsubscribe.as_deref(),
        };
        self.sign(compose_with_extras(&draft, &[], Vec::new()).map_err(ComposeError::to_reason)?, &self.from.address)
    }
}

pub(super) fn no_relay_outcome() -> Outcome {
    Outcome::failed(Reason::declared(&NO_RELAY))
}

/// The outcome if no message could be made. An operator can fix the key, so the delivery waits for that.
pub(super) fn build_failure_outcome(reason: Reason) -> Outcome {
    match reason {
        Reason::SigningKey => Outcome::retry(reason),
        _ => Outcome::failed(reason),
    }
}

/// The time in a delivery's id (UUIDv7, RFC 9562 5.7). With the mail's delay, it gives the `Date` of every attempt.
pub(super) fn delivery_created_at(delivery: DeliveryId) -> Option<DateTime<Utc>> {
    let (seconds, nanoseconds) = delivery.as_uuid().get_timestamp()?.to_unix();
    DateTime::from_timestamp(i64::try_from(seconds).ok()?, nanoseconds)
}
