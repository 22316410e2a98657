//! The settings of a running Postrider. Each is a field and a variable, and most are a flag of `serve` and `doctor`.

pub mod addresses;
pub mod admin_accounts;
pub mod admin_page;
pub mod clean;
pub(crate) mod given_keys;
pub mod invalid_value;
pub mod key_variables;
pub(super) mod naming;
pub mod networks;
pub mod redaction;
pub mod secret_arguments;
mod shutdown_deadline;
mod values;
pub(super) mod variables;
pub mod warnings;

use std::fmt;
use std::net::SocketAddr;
use std::num::{NonZeroU32, NonZeroUsize};
use std::path::PathBuf;
use std::time::Duration;

use clap::builder::BoolishValueParser;
use clap::{ArgAction, Args};
use postrider_actors::{Backoff, ChannelName};
use uuid::Uuid;

use self::admin_page::AccessWithoutAccounts;
use self::given_keys::Key;
use self::naming::SettingNameStyle;
use self::networks::Networks;
use self::shutdown_deadline::ShutdownDeadlineSource;
pub(crate) use self::values::parse_retry_status;
use self::values::{on_off_parser, parse_backoff, parse_smtp_per_second, signing_key_parser};
pub use self::values::{parse_channel_number, parse_max_age};
use crate::model::limits::of_api;
use crate::model::time::duration;

// The headings of `serve --help`.
const ADMIN_HEADING: &str = "Admin page";
const API_HEADING: &str = "HTTP API";
const MAIL_HEADING: &str = "E-mail";
const SSF_HEADING: &str = "Security events";
const SCIM_HEADING: &str = "Provisioning";
const WEBHOOKS_HEADING: &str = "Webhooks";
const LIMITS_HEADING: &str = "Concurrency and rate limits";
const EACH_CHANNEL_HEADING: &str = "Each channel";
const TIMING_HEADING: &str = "Timing, sizes and retention";

/// Everything that can be set. Begin with [`Settings::default`] or [`Settings::from_env`], and assign to the fields.
///
/// ```
/// use postrider::{Key, Settings};
///
/// let mut settings = Settings::default();
/// settings.database_url = Some("postgresql://app@db.internal/app".into());
/// settings.smtp_urls = vec!["smtps://app@mail.example.com?password-file=smtp.password".into()];
/// settings.mail_from = Some("Example <no-reply@example.com>".into());
/// settings.seal_keys = vec![Key::file("seal.key")];
/// ```
///
/// A field's variable is its name in capitals after `POSTRIDER_`; those that begin with `allow_` have none.
/// The texts below are also the help of `postrider serve`, so they call the field `mail_from` --mail-from.
///
/// The defaults are those of `serve`, with three exceptions: a host migrates,
/// has no listener, and has no admin page without admin accounts. `Debug` shows no value.
#[derive(Clone, Args)]
#[command(about = None, long_about = None)]
#[non_exhaustive]
pub struct Settings {
    /// The database of your own transactions, as a postgresql:// URL. With several hosts, Postrider follows the primary
    /// among them. The variable is `DATABASE_URL`.
    #[arg(skip)]
    pub database_url: Option<String>,

    /// How long the start tries to connect to the database; 5 s by default.
    #[arg(skip = Duration::from_secs(5))]
    pub database_timeout: Duration,

    /// The issuer of your ID tokens, exactly as in their `iss`: an https URL. With a signing key, it switches
    /// logout on. Security events need both too.
    #[arg(long, env = "POSTRIDER_ISSUER", value_name = "URL", default_value = "", hide_default_value = true)]
    pub issuer: String,

    /// The file with a private key that signs tokens, in PEM or as a JWK. FILE#KID names the id (kid) under which the
    /// issuer publishes the key. Repeat it for other keys; the first of each algorithm signs. In the environment,
    /// separate files by commas; POSTRIDER_SIGNING_KEY may hold the key itself. Required with --issuer.
    #[arg(long = "signing-key", env = "POSTRIDER_SIGNING_KEYS", value_name = "FILE", value_delimiter = ',',
          value_parser = signing_key_parser())]
    pub signing_keys: Vec<Key>,

    /// The address for HTTP: /admin, /api, /jwks.json, /metrics and /health. Only the first two have authentication, so
    /// keep the port on this machine or a closed network.
    #[arg(long, env = "POSTRIDER_LISTEN", value_name = "ADDR:PORT", default_value = "127.0.0.1:8642",
          value_parser = addresses::parse_listen_address)]
    pub listen: Option<SocketAddr>,

    /// Create or update the tables first, as `postrider migrate` does. For a private PostgreSQL this is always on.
    #[arg(long, env = "POSTRIDER_MIGRATE", value_parser = BoolishValueParser::new())]
    pub migrate: bool,

    /// Do not create the schema postrider_identity. Webhooks and channels of your own need only the queue. A later
    /// `postrider migrate` without this flag adds it.
    #[arg(long, env = "POSTRIDER_WITHOUT_IDENTITY", value_parser = BoolishValueParser::new())]
    pub without_identity: bool,

    /// The database's present issuer or mail relay, if this process replaces it. Without it, the start refuses another
    /// issuer, and refuses mail catchers in place of a real relay. The refusal has the URL to pass. Remove it when all
    /// replicas are replaced. Repeat it for both; in the environment, separate them by commas.
    #[arg(long, env = "POSTRIDER_TAKE_OVER", value_name = "URL", value_delimiter = ',')]
    pub take_over: Vec<String>,

    /// A PEM file with root certificates, or certificates of single servers, to trust in addition to the system's.
    /// The variable may hold the PEM text itself.
    #[arg(long, env = "POSTRIDER_EXTRA_ROOTS", value_name = "FILE")]
    pub extra_roots: Option<PathBuf>,

    /// The name server for the addresses of receivers and mail relays. Default: those in /etc/resolv.conf.
    #[arg(long, env = "POSTRIDER_NAME_SERVER", value_name = "ADDR:PORT", value_parser = addresses::parse_name_server)]
    pub name_server: Option<SocketAddr>,

    /// The networks besides the public ones that receivers may be in.
    #[command(flatten)]
    pub networks: Networks,

    /// The folder with the secrets that streams and SCIM destinations refer to as file:NAME. Secrets that are referred
    /// to as env:NAME are environment variables: POSTRIDER_SECRET_ followed by the name.
    #[arg(long, env = "POSTRIDER_SECRETS", value_name = "DIR")]
    pub secrets: Option<PathBuf>,

    /// The https URL of a monitor such as Healthchecks or Uptime Kuma. It gets a GET twice a minute, unless resets or
    /// logouts are stopped, so it reports an outage when the pings end. Nothing is pinged with --send off.
    #[arg(long, env = "POSTRIDER_MONITOR_URL", hide_env_values = true, value_name = "URL")]
    pub monitor_url: Option<String>,

    // This must stand before `admin_page`, whose value clap removes from the matches when it fills that field.
    #[command(flatten)]
    pub(super) access_without_accounts: AccessWithoutAccounts,

    /// Whether to serve the admin page at /admin. Without admin accounts, `serve` lets you in by the link that
    /// `postrider admin-link` prints. With `open`, it needs no link: everyone who reaches --listen, which must be a
    /// loopback address, is an operator, also through a proxy.
    #[arg(
        long,
        env = "POSTRIDER_ADMIN_PAGE",
        value_name = "on|off|open",
        default_value = "on",
        hide_possible_values = true
    )]
    #[arg(ignore_case = true, action = ArgAction::Set, value_parser = admin_page::parser())]
    #[arg(help_heading = ADMIN_HEADING)]
    pub admin_page: bool,

    /// The file with the admin accounts. `postrider keys hash-password --name NAME` prints its lines. With accounts,
    /// the page opens only by a password. In place of a file, POSTRIDER_ADMIN_ACCOUNTS may hold the lines themselves.
    #[arg(long, env = "POSTRIDER_ADMIN_CREDENTIALS", value_name = "FILE")]
    #[arg(help_heading = ADMIN_HEADING)]
    pub admin_credentials: Option<PathBuf>,

    /// The admin accounts themselves, in place of [`admin_credentials`](Self::admin_credentials): the lines of that
    /// file, separated by line ends or by the two characters `\n`. It has no flag, because other users can read a
    /// command line.
    #[arg(skip)]
    pub admin_accounts: Option<String>,

    /// Says on the admin page's overview what this process is for.
    #[arg(skip)]
    pub(super) admin_notice: Option<String>,

    /// The API's rate limit: the most requests that this process accepts from one token in a second. The API is at
    /// /api/v1, and off until `postrider tokens add NAME` has made a token.
    #[arg(long, env = "POSTRIDER_API_PER_SECOND", value_name = "N", default_value_t = of_api::DEFAULT_REQUESTS_PER_SECOND)]
    #[arg(help_heading = API_HEADING)]
    pub api_per_second: NonZeroU32,

    /// A customer cannot add an endpoint, by token or in Rust, if it already has this many.
    #[arg(long, env = "POSTRIDER_API_ENDPOINTS_PER_CUSTOMER", value_name = "N", default_value_t = of_api::DEFAULT_MAX_ENDPOINTS_PER_CUSTOMER)]
    #[arg(help_heading = API_HEADING)]
    pub api_endpoints_per_customer: NonZeroU32,

    /// A mail relay: smtps://user:password@host:465, smtp://user:password@host:587 with STARTTLS, or
    /// smtp+plain://127.0.0.1:25. Or a provider's HTTP API: resend://api:KEY@api.resend.com,
    /// postmark://api:TOKEN@api.postmarkapp.com, ses://KEY_ID:SECRET@email.REGION.amazonaws.com or
    /// mailgun://DOMAIN:KEY@api.mailgun.net. Percent-encode user and password: / is %2F, ? is %3F, # is %23, @ is %40,
    /// a comma is %2C. The password can also be in a file: smtps://user@host?password-file=PATH. For OAuth, as at
    /// Microsoft 365: smtp://user:CLIENT_SECRET@host?token-url=URL&client-id=ID&scope=SCOPE. Or a token that another
    /// program renews: smtp://user@host?token-file=PATH. The option bulk=only or bulk=also chooses the relays for bulk
    /// mail, and per-second=N or per-minute=N sets one relay's rate. Repeat the flag for relays to try next; in the
    /// environment, separate them by commas. Without a relay, this process leaves e-mail to other processes. If no
    /// process on this database has ever had a relay, e-mail is dropped.
    #[arg(
        long = "smtp-url",
        env = "POSTRIDER_SMTP_URLS",
        hide_env_values = true,
        value_name = "URL",
        value_delimiter = ','
    )]
    #[arg(help_heading = MAIL_HEADING)]
    pub smtp_urls: Vec<String>,

    /// Drop e-mail if --smtp-url is not set, even if a process on this database has had a relay before.
    #[arg(long, env = "POSTRIDER_DROP_MAIL", value_parser = BoolishValueParser::new())]
    #[arg(help_heading = MAIL_HEADING)]
    pub drop_mail: bool,

    /// The default sender of e-mail, with or without a name. Default: no-reply at the host of the issuer, or
    /// else of --pages.
    #[arg(long, env = "POSTRIDER_MAIL_FROM", value_name = "ADDRESS")]
    #[arg(help_heading = MAIL_HEADING)]
    pub mail_from: Option<String>,

    /// The address that gets bounces: the envelope's sender, which becomes Return-Path. Repeat it for other domains: a
    /// mail uses the first bounce address in the domain of its From or in a subdomain. If there is none, the mail uses
    /// the first address given. In the environment, separate them by commas. Default: the address in From.
    #[arg(long = "bounce-address", env = "POSTRIDER_BOUNCE_ADDRESSES", value_name = "ADDRESS", value_delimiter = ',')]
    #[arg(help_heading = MAIL_HEADING)]
    pub bounce_addresses: Vec<String>,

    /// The name of your service in e-mails. Default: the host of the issuer, or else of --pages, or else the domain of
    /// --mail-from.
    #[arg(long, env = "POSTRIDER_SERVICE_NAME", value_name = "NAME")]
    #[arg(help_heading = MAIL_HEADING)]
    pub service_name: Option<String>,

    /// The base URL of the pages that e-mails link to. Default: the issuer.
    #[arg(long, env = "POSTRIDER_PAGES", value_name = "URL")]
    #[arg(help_heading = MAIL_HEADING)]
    pub pages: Option<String>,

    /// The page that lists alerts, as a path below --pages. E-mails about alerts link to it. Default: none.
    #[arg(long, env = "POSTRIDER_ALERTS_PAGE", value_name = "PATH")]
    #[arg(help_heading = MAIL_HEADING)]
    pub alerts_page: Option<String>,

    /// The file with a key for the tokens of links in e-mails. Repeat it for older keys, whose links stay valid. In the
    /// environment, separate files by commas; POSTRIDER_LINK_KEY may hold the key itself. Without it, announcements and
    /// the links of Postrider's own accounts wait.
    #[arg(long = "link-key", env = "POSTRIDER_LINK_KEYS", value_name = "FILE", value_delimiter = ',')]
    #[arg(help_heading = MAIL_HEADING)]
    pub link_keys: Vec<Key>,

    /// The name with which this machine greets relays (EHLO). Default: the domain of --mail-from.
    #[arg(long, env = "POSTRIDER_SMTP_HELO", value_name = "NAME")]
    #[arg(help_heading = MAIL_HEADING)]
    pub smtp_helo: Option<String>,

    /// Rate limit: the most messages to each relay in a second, over all replicas. For less than one, use
    /// --smtp-per-minute. Default: learned from the relay's replies.
    #[arg(long, env = "POSTRIDER_SMTP_PER_SECOND", value_name = "N", value_parser = parse_smtp_per_second)]
    #[arg(help_heading = MAIL_HEADING)]
    pub smtp_per_second: Option<NonZeroU32>,

    /// Rate limit: the most messages to each relay in any minute, over all replicas. They are evenly spaced. With
    /// --smtp-per-second, the slower rate counts. Default: learned from the relay's replies.
    #[arg(long, env = "POSTRIDER_SMTP_PER_MINUTE", value_name = "N")]
    #[arg(help_heading = MAIL_HEADING)]
    pub smtp_per_minute: Option<NonZeroU32>,

    /// The most bulk mails and announcements to each relay in any 24 hours, over all replicas. Set it below the relay's
    /// quota, to keep the rest for urgent mail. Default: no limit.
    #[arg(long, env = "POSTRIDER_BULK_PER_DAY", value_name = "N")]
    #[arg(help_heading = MAIL_HEADING)]
    pub bulk_per_day: Option<NonZeroU32>,

    /// The file with an RSA or Ed25519 key that signs messages (DKIM) for the domain of --mail-from. Not needed if the
    /// relay signs. The variable may hold the key itself.
    #[arg(long, env = "POSTRIDER_DKIM_KEY", value_name = "FILE")]
    #[arg(help_heading = MAIL_HEADING)]
    pub dkim_key: Option<Key>,

    /// The DKIM selector: the key is published as NAME._domainkey below the domain.
    #[arg(long, env = "POSTRIDER_DKIM_SELECTOR", value_name = "NAME")]
    #[arg(help_heading = MAIL_HEADING)]
    pub dkim_selector: Option<String>,

    /// Leave Date, Message-ID and Feedback-ID out of the DKIM signature, for a relay that replaces them, such as Amazon
    /// SES.
    #[arg(long, env = "POSTRIDER_DKIM_WITHOUT_DATE_AND_ID", value_parser = BoolishValueParser::new())]
    #[arg(help_heading = MAIL_HEADING)]
    pub dkim_without_date_and_id: bool,

    /// Allow smtp+plain relays on other machines. Everyone in between can then read and change the e-mails.
    #[arg(long)]
    #[arg(help_heading = MAIL_HEADING)]
    pub allow_plain_smtp_to_any_host: bool,

    /// The file with the key that your application seals mail with. Repeat it for other keys: each mail names the key
    /// that it needs. In the environment, separate files by commas; POSTRIDER_SEAL_KEY may hold the key itself.
    /// The word `none` says that messages are meant to wait in clear. A process that sends mail or simple messages
    /// starts only with a key or `none`, except on mocks.
    #[arg(long = "seal-key", env = "POSTRIDER_SEAL_KEYS", value_name = "FILE", value_delimiter = ',')]
    #[arg(help_heading = MAIL_HEADING)]
    pub seal_keys: Vec<Key>,

    /// A domain that mail may be from, in addition to that of --mail-from. With a selector and the file of a key, its
    /// mail is signed (DKIM); in place of the file, env:NAME takes the key from the variable POSTRIDER_SECRET_ followed
    /// by the name. Repeat it for other domains; in the environment, separate them by commas.
    #[arg(
        long = "mail-domain",
        env = "POSTRIDER_MAIL_DOMAINS",
        value_name = "DOMAIN[:SELECTOR:KEYFILE]",
        value_delimiter = ','
    )]
    #[arg(help_heading = MAIL_HEADING)]
    pub mail_domains: Vec<String>,

    /// A folder with templates that replace the built-in ones or add e-mails, and a folder in it for each language.
    #[arg(long, env = "POSTRIDER_MAIL_TEMPLATES", value_name = "DIR")]
    #[arg(help_heading = MAIL_HEADING)]
    pub mail_templates: Option<PathBuf>,

    /// Only `postrider dev` sets this.
    #[arg(skip)]
    #[doc(hidden)]
    pub allows_any_domain: bool,

    /// Send security events to the receivers of `postrider streams list` (channels ssf_push and ssf_poll).
    #[arg(long, env = "POSTRIDER_SSF", value_parser = BoolishValueParser::new())]
    #[arg(help_heading = SSF_HEADING)]
    pub ssf: bool,

    /// Let receivers set up their own streams, with access tokens of the issuer. They reach this server at the URL.
    #[arg(long, env = "POSTRIDER_SSF_MANAGEMENT", value_name = "URL")]
    #[arg(help_heading = SSF_HEADING)]
    pub ssf_management: Option<String>,

    /// The file with the key that seals the Authorization headers which receivers give. Repeat it for older keys. In
    /// the environment, separate files by commas; POSTRIDER_SSF_KEY may hold the key itself.
    #[arg(long = "ssf-key", env = "POSTRIDER_SSF_KEYS", value_name = "FILE", value_delimiter = ',')]
    #[arg(help_heading = SSF_HEADING)]
    pub ssf_keys: Vec<Key>,

    /// The audience (aud) that receivers' access tokens must have. Default: the URL of --ssf-management.
    #[arg(long, env = "POSTRIDER_SSF_TOKEN_AUDIENCE", value_name = "TEXT")]
    #[arg(help_heading = SSF_HEADING)]
    pub ssf_token_audience: Option<String>,

    /// The public keys (JWKS) that verify receivers' access tokens. Default: the jwks_uri in the issuer's metadata.
    #[arg(long, env = "POSTRIDER_SSF_TOKEN_KEYS", value_name = "URL")]
    #[arg(help_heading = SSF_HEADING)]
    pub ssf_token_keys: Option<String>,

    /// The most streams that one receiver may set up.
    #[arg(long, env = "POSTRIDER_SSF_STREAMS_PER_RECEIVER", value_name = "N", default_value = "1")]
    #[arg(help_heading = SSF_HEADING)]
    pub ssf_streams_per_receiver: NonZeroU32,

    /// Keep accounts and groups up to date in the destinations of `postrider scim list` (channel scim).
    #[arg(long, env = "POSTRIDER_SCIM", value_parser = BoolishValueParser::new())]
    #[arg(help_heading = SCIM_HEADING)]
    pub scim: bool,

    /// Link an account to an existing user at this destination if only their names match. By default, a verified
    /// address must match too. Use this only if people cannot choose their own handles. Repeatable.
    #[arg(long, env = "POSTRIDER_SCIM_LINK_BY_NAME", value_name = "ID", value_delimiter = ',')]
    #[arg(help_heading = SCIM_HEADING)]
    pub scim_link_by_name: Vec<Uuid>,

    /// Send webhooks to the endpoints of `postrider webhooks list` (channel webhook). The endpoints' secrets are
    /// derived from the key in this file, which `postrider keys generate-secret FILE` creates.
    ///
    /// Repeat it while one key replaces another. The variable takes files or the keys themselves, separated by commas.
    #[arg(long, env = "POSTRIDER_WEBHOOK_KEY", value_name = "FILE", value_delimiter = ',')]
    #[arg(help_heading = WEBHOOKS_HEADING)]
    pub webhook_key: Vec<Key>,

    /// Hold an endpoint that has accepted nothing for this long. An endpoint is held sooner if it answers 410, or if a
    /// failed message blocks its ordered messages. 0s turns these holds off.
    #[arg(long, env = "POSTRIDER_WEBHOOK_HOLD_AFTER", value_name = "TIME", default_value = "3d", value_parser = duration::parse)]
    #[arg(help_heading = WEBHOOKS_HEADING)]
    pub webhook_hold_after: Duration,

    /// Concurrency limit: the most attempts for one receiver at a time, over all replicas. Default: --slots-per-sender
    /// if that is set; otherwise the limit adapts to the receiver, up to 384, or 64 for each replica if that is more.
    /// This limit, --owner-per-second and --hold-after apply to mail only if you name its channel, as in email=1.
    #[arg(long, env = "POSTRIDER_OWNER_IN_FLIGHT", value_name = "[CHANNEL=]N", value_delimiter = ',',
          value_parser = parse_channel_number::<NonZeroU32>)]
    #[arg(help_heading = LIMITS_HEADING)]
    pub owner_in_flight: Vec<(Option<ChannelName>, NonZeroU32)>,

    /// Rate limit: the most attempts for one receiver in a second, over all replicas. Default: no limit.
    #[arg(long, env = "POSTRIDER_OWNER_PER_SECOND", value_name = "[CHANNEL=]N", value_delimiter = ',',
          value_parser = parse_channel_number::<NonZeroU32>)]
    #[arg(help_heading = LIMITS_HEADING)]
    pub owner_per_second: Vec<(Option<ChannelName>, NonZeroU32)>,

    /// Rate limit: the most attempts of each channel in a second, over all replicas. A number without a channel does
    /// not apply to email or to your own channels. announcement=5 limits only that channel. Repeat it for other
    /// channels; in the environment, separate them by commas. Default: no limit.
    #[arg(long, env = "POSTRIDER_CHANNEL_PER_SECOND", value_name = "[CHANNEL=]N", value_delimiter = ',',
          value_parser = parse_channel_number::<NonZeroU32>)]
    #[arg(help_heading = LIMITS_HEADING)]
    pub channel_per_second: Vec<(Option<ChannelName>, NonZeroU32)>,

    /// Hold a receiver automatically after this many attempts in a row have failed with a temporary error. The receiver
    /// is released when a test delivery succeeds. The circuit breaker pauses a receiver that is down even without this
    /// setting. Default: never.
    #[arg(long, env = "POSTRIDER_HOLD_AFTER", value_name = "[CHANNEL=]N", value_delimiter = ',',
          value_parser = parse_channel_number::<NonZeroU32>)]
    #[arg(help_heading = LIMITS_HEADING)]
    pub hold_after: Vec<(Option<ChannelName>, NonZeroU32)>,

    /// Whether to send. If off, deliveries wait and everything else works. Use it for a snapshot of production,
    /// and cancel what must not reach real people.
    #[arg(long, env = "POSTRIDER_SEND", value_name = "on|off", default_value = "on", hide_possible_values = true)]
    #[arg(ignore_case = true, action = ArgAction::Set, value_parser = on_off_parser())]
    #[arg(help_heading = EACH_CHANNEL_HEADING)]
    pub send: bool,

    /// The maximum age of a channel's deliveries, such as email=12h. Older ones fail unsent. Repeat it for other
    /// channels; in the environment, separate them by commas. Default: backchannel_logout 1h, announcement 3d, all
    /// others 24h.
    #[arg(long, env = "POSTRIDER_MAX_AGE", value_name = "CHANNEL=TIME", value_delimiter = ',', value_parser = parse_max_age)]
    #[arg(help_heading = EACH_CHANNEL_HEADING)]
    pub max_age: Vec<(ChannelName, Duration)>,

    /// A channel's exponential backoff with jitter, such as email=30s..2h. The wait after the first attempt is random,
    /// and at most FIRST. That limit doubles with each attempt, up to CAP. Repeat it for other channels; in the
    /// environment, separate them by commas. Default: --backoff-first and --backoff-cap.
    #[arg(long, env = "POSTRIDER_BACKOFF", value_name = "CHANNEL=FIRST..CAP", value_delimiter = ',', value_parser = parse_backoff)]
    #[arg(help_heading = EACH_CHANNEL_HEADING)]
    pub backoff: Vec<(ChannelName, Backoff)>,

    /// Further HTTP statuses from 400 to 499 to retry for logouts, security events and SCIM, such as 403,404. Set it if
    /// a proxy or firewall in front of a receiver gives them for a moment. 408, 429 and 5xx are always retried.
    #[arg(long, env = "POSTRIDER_RETRY_STATUSES", value_name = "STATUS", value_delimiter = ',', value_parser = parse_retry_status)]
    #[arg(help_heading = EACH_CHANNEL_HEADING)]
    pub retry_statuses: Vec<u16>,

    /// Concurrency: the most attempts that each of a channel's two senders makes at a time. Default: webhook
    /// 1024 with at most 384 for one server, backchannel_logout 256, ssf_push 64, scim 32, email 16 with pipelining,
    /// announcement 2 to 9. email=32 changes that channel alone. Any number for email turns its pipelining off, and any
    /// number for announcement is a fixed limit.
    #[arg(long, env = "POSTRIDER_SLOTS_PER_SENDER", value_name = "[CHANNEL=]N", value_delimiter = ',',
          value_parser = parse_channel_number::<NonZeroUsize>)]
    #[arg(help_heading = TIMING_HEADING)]
    pub slots_per_sender: Vec<(Option<ChannelName>, NonZeroUsize)>,

    /// The most deliveries in one claim or one write of outcomes.
    #[arg(long, env = "POSTRIDER_BATCH", value_name = "N", default_value = "500")]
    #[arg(help_heading = TIMING_HEADING)]
    pub batch: NonZeroUsize,

    /// How long a claim lasts. If a process dies, others send its deliveries after this time.
    #[arg(long, env = "POSTRIDER_LEASE", value_name = "TIME", default_value = "60s", value_parser = duration::parse)]
    #[arg(help_heading = TIMING_HEADING)]
    pub lease: Duration,

    /// The longest duration of an attempt, except for mail, whose longer times are in docs/relays.md. From 50s on,
    /// raise --lease too: it must exceed this and --recording-margin together.
    #[arg(long, env = "POSTRIDER_SEND_TIMEOUT", value_name = "TIME", default_value = "10s", value_parser = duration::parse)]
    #[arg(help_heading = TIMING_HEADING)]
    pub send_timeout: Duration,

    /// The part of the lease that is reserved for storing the outcome.
    #[arg(long, env = "POSTRIDER_RECORDING_MARGIN", value_name = "TIME", default_value = "10s", value_parser = duration::parse)]
    #[arg(help_heading = TIMING_HEADING)]
    pub recording_margin: Duration,

    /// The longest duration of a call to the database.
    #[arg(long, env = "POSTRIDER_QUEUE_TIMEOUT", value_name = "TIME", default_value = "5s", value_parser = duration::parse)]
    #[arg(help_heading = TIMING_HEADING)]
    pub queue_timeout: Duration,

    /// How often an idle claimer looks for new deliveries.
    #[arg(long, env = "POSTRIDER_POLL_INTERVAL", value_name = "TIME", default_value = "1s", value_parser = duration::parse)]
    #[arg(help_heading = TIMING_HEADING)]
    pub poll_interval: Duration,

    // This stands before the deadline, whose field takes the value out of the matches.
    #[command(flatten)]
    pub(super) shutdown_deadline_source: ShutdownDeadlineSource,

    /// How long a shutdown waits for attempts in progress. Default: 5s more than --send-timeout, and at least 15s.
    #[arg(
        long,
        env = "POSTRIDER_SHUTDOWN_DEADLINE",
        value_name = "TIME",
        default_value = "",
        hide_default_value = true
    )]
    #[arg(value_parser = shutdown_deadline::parse)]
    #[arg(help_heading = TIMING_HEADING)]
    pub shutdown_deadline: Duration,

    /// Retries use exponential backoff with jitter. This is the longest wait after the first attempt, and it doubles
    /// with each attempt.
    #[arg(long, env = "POSTRIDER_BACKOFF_FIRST", value_name = "TIME", default_value = "10s", value_parser = duration::parse)]
    #[arg(help_heading = TIMING_HEADING)]
    pub backoff_first: Duration,

    /// The longest backoff between attempts. The doubling of --backoff-first stops here.
    #[arg(long, env = "POSTRIDER_BACKOFF_CAP", value_name = "TIME", default_value = "1h", value_parser = duration::parse)]
    #[arg(help_heading = TIMING_HEADING)]
    pub backoff_cap: Duration,

    /// Retention: how long to keep succeeded deliveries.
    #[arg(long, env = "POSTRIDER_KEEP_SUCCEEDED", value_name = "TIME", default_value = "7d", value_parser = duration::parse)]
    #[arg(help_heading = TIMING_HEADING)]
    pub keep_succeeded: Duration,

    /// Retention: how long to keep failed deliveries (dead letters) and cancelled ones. A failed one blocks its
    /// ordering key for that long, except in SCIM and security events.
    #[arg(long, env = "POSTRIDER_KEEP_FAILED", value_name = "TIME", default_value = "30d", value_parser = duration::parse)]
    #[arg(help_heading = TIMING_HEADING)]
    pub keep_failed: Duration,

    /// Retention: how long to keep the rows of postrider.events, which include the actions of operators. Default: for
    /// ever.
    #[arg(long, env = "POSTRIDER_KEEP_EVENTS", value_name = "TIME", value_parser = duration::parse)]
    #[arg(help_heading = TIMING_HEADING)]
    pub keep_events: Option<Duration>,

    /// The most database connections of the actors, at least 4. Default: 6, and 2 for each channel.
    #[arg(long, env = "POSTRIDER_ACTORS_POOL_SIZE", value_name = "N")]
    #[arg(help_heading = TIMING_HEADING)]
    pub actors_pool_size: Option<u32>,

    /// Whether to send new deliveries at once. If off, claimers find them with the next poll.
    #[arg(long, env = "POSTRIDER_WAKE_UPS", value_name = "on|off", default_value = "on", hide_possible_values = true)]
    #[arg(ignore_case = true, action = ArgAction::Set, value_parser = on_off_parser())]
    #[arg(help_heading = TIMING_HEADING)]
    pub wake_ups: bool,

    #[arg(skip)]
    pub(super) naming: SettingNameStyle,
}

/// Puts a text at the top of the admin page's overview. This is no method, because no release promises it.
pub fn set_admin_notice(settings: &mut Settings, text: &str) {
    settings.admin_notice = Some(text.to_owned());
}

/// The text that [`set_admin_notice`] has set.
pub fn admin_notice(settings: &Settings) -> Option<String> {
    settings.admin_notice.clone()
}

impl Settings {
    /// Makes errors name flags, for `postrider dev`.
    #[doc(hidden)]
    pub fn named_as_flags(self) -> Self {
        Self { naming: SettingNameStyle::Flags, ..self }
    }
}

impl fmt::Debug for Settings {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Settings").finish_non_exhaustive()
    }
}
