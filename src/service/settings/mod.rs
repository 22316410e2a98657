//! The flags of `postrider serve`. `postrider doctor` has the same, to check them.

use std::net::SocketAddr;
use std::path::PathBuf;

use clap::Args;
use clap::builder::{BoolishValueParser, PathBufValueParser, TypedValueParser};
use postrider::channels::mail::SealKey;
use postrider::keys::secrets::LocalSecrets;
use postrider::keys::signing::KeyFile;

use super::admin::AdminArguments;
use super::api::ApiArguments;
use super::engine::{EngineArguments, LimitArguments, PolicyArguments};
use super::mail::MailArguments;
use super::scim::ScimArguments;
use super::ssf::SsfArguments;
use super::webhooks::WebhookArguments;
use crate::arguments::addresses;
use crate::arguments::networks::NetworkArguments;
use crate::commands::migrate::MigrateArguments;
use crate::systemd;

#[derive(Debug, Args)]
pub(crate) struct ServeArguments {
    /// The issuer of your ID tokens, exactly as in their `iss`: an https URL. With a signing key, it switches
    /// logout on. Security events need both too.
    #[arg(long, env = "POSTRIDER_ISSUER", value_name = "URL", default_value = "", hide_default_value = true)]
    pub(super) issuer: String,

    /// The file with a private key that signs tokens, in PEM or as a JWK. FILE#KID names the id (kid) under which the
    /// issuer publishes the key. Repeat it for other keys; the first of each algorithm signs. In the environment,
    /// separate files by commas; POSTRIDER_SIGNING_KEY may hold the key itself. Required with --issuer.
    #[arg(long = "signing-key", env = "POSTRIDER_SIGNING_KEYS", value_name = "FILE", value_delimiter = ',',
          value_parser = PathBufValueParser::new().try_map(KeyFile::parse))]
    pub(super) signing_keys: Vec<KeyFile>,

    /// The address for HTTP: /admin, /api, /jwks.json, /metrics and /health. Only the first two have a login, so keep the
    /// port on this machine or a closed network.
    #[arg(long, env = "POSTRIDER_LISTEN", value_name = "ADDR:PORT", default_value = "127.0.0.1:8642",
          value_parser = addresses::listen)]
    pub(super) listen: SocketAddr,

    /// Create or update the tables first, as `postrider migrate` does. For a private PostgreSQL this is always on.
    #[arg(long, env = "POSTRIDER_MIGRATE", value_parser = BoolishValueParser::new())]
    pub(super) migrate: bool,

    #[command(flatten)]
    pub(super) schema: MigrateArguments,

    /// A PEM file with root certificates, or certificates of single servers, to trust in addition to the system's.
    #[arg(long, env = "POSTRIDER_EXTRA_ROOTS", value_name = "FILE")]
    pub(super) extra_roots: Option<PathBuf>,

    /// The name server for the addresses of receivers and mail relays. Default: those in /etc/resolv.conf.
    #[arg(long, env = "POSTRIDER_NAME_SERVER", value_name = "ADDR:PORT", value_parser = addresses::name_server)]
    pub(super) name_server: Option<SocketAddr>,

    #[command(flatten)]
    pub(super) networks: NetworkArguments,

    /// The folder with the secrets that streams and SCIM destinations refer to as file:NAME. Secrets that are referred
    /// to as env:NAME are environment variables: POSTRIDER_SECRET_ followed by the name.
    #[arg(long, env = "POSTRIDER_SECRETS", value_name = "DIR")]
    pub(super) secrets: Option<PathBuf>,

    #[command(flatten)]
    pub(super) admin: AdminArguments,

    #[command(flatten)]
    pub(super) api: ApiArguments,

    #[command(flatten)]
    pub(super) mail: MailArguments,

    #[command(flatten)]
    pub(super) ssf: SsfArguments,

    #[command(flatten)]
    pub(super) scim: ScimArguments,

    #[command(flatten)]
    pub(super) webhooks: WebhookArguments,

    #[command(flatten)]
    pub(super) limits: LimitArguments,

    #[command(flatten)]
    pub(super) policies: PolicyArguments,

    #[command(flatten)]
    pub(super) engine: EngineArguments,
}

impl ServeArguments {
    /// Whether tokens are signed. One of these flags is enough, so that a forgotten other one is an error.
    pub(super) fn signs(&self) -> bool {
        !self.issuer.is_empty() || !self.signing_keys.is_empty() || self.ssf.ssf || self.ssf.management.is_on()
    }

    /// The first flag that switches on a channel of the identity schema, if there is one.
    pub(crate) fn needs_identity(&self) -> Option<&'static str> {
        let flags = [(self.ssf.ssf, "--ssf"), (self.mail.sends_links(), "--link-key"), (self.scim.scim, "--scim")];
        flags.into_iter().find_map(|(is_set, flag)| is_set.then_some(flag))
    }

    /// Whether any channel is switched on.
    pub(super) fn has_channel(&self) -> bool {
        self.needs_identity().is_some()
            || self.signs()
            || self.mail.has_relay()
            || !self.webhooks.webhook_key.is_empty()
    }

    /// The ids of the seal keys; none if one cannot be read.
    pub(crate) fn seal_key_ids(&self) -> Vec<String> {
        self.mail.custom.seal_keys().unwrap_or_default().iter().map(SealKey::id).collect()
    }

    /// The secrets of receivers: in the folder of --secrets, or else among the credentials that systemd passed.
    pub(crate) fn secrets(&self) -> LocalSecrets {
        match (&self.secrets, systemd::credentials_directory()) {
            (None, Some(folder)) => LocalSecrets::new(Some(folder)).with_prefix(systemd::secrets_prefix()),
            (folder, _) => LocalSecrets::new(folder.clone()),
        }
    }
}
