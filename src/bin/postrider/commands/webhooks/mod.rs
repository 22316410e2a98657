//! `postrider webhooks`: manages the endpoints that receive webhooks.

mod replay;

use std::path::{Path, PathBuf};

use chrono::SecondsFormat;
use clap::{Args, Subcommand};
use postrider::channels::webhook::{
    Endpoint, EndpointId, EndpointSettings, Endpoints, WebhookKey, endpoint, rotate_secret,
};
use postrider::queue::replicas;
use sqlx::PgConnection;
use uuid::Uuid;

use self::replay::ReplayArguments;
use super::receivers::{self, BULK_TIMEOUT, Flags, HINT, Nothing, Verb, unknown};
use crate::arguments::Global;
use crate::connection::{ask, ask_for, failed};
use crate::failure::{Exit, Failure};
use crate::tell::tell;

#[derive(Debug, Subcommand)]
pub(crate) enum WebhooksCommand {
    #[command(flatten)]
    Shared(Verb<EndpointFlags>),
    /// Print the secret with which an endpoint verifies messages.
    Secret(SecretArguments),
    /// Give an endpoint a new secret and print it. For a day, messages are signed with the old one too.
    Rotate(SecretArguments),
    /// Send the messages of a period again that have failed.
    Replay(ReplayArguments),
}

#[derive(Debug, Args)]
pub(crate) struct SecretArguments {
    /// The endpoint's id.
    id: Uuid,
    /// The file with the key that `serve` has too.
    #[arg(long, env = "POSTRIDER_WEBHOOK_KEY", value_name = "FILE")]
    webhook_key: PathBuf,
    /// Print the secret even if the running replicas have another key, to prepare a change of the key.
    #[arg(long)]
    new_key: bool,
}

#[derive(Debug, Args)]
pub(crate) struct EndpointFlags {
    /// The customer or tenant that the endpoint belongs to, by the name that your service sends events with. A new
    /// endpoint needs it.
    #[arg(long = "customer", alias = "owner", value_name = "NAME")]
    owner: Option<String>,
    /// A type of events that it wants: invoice.paid, invoice.* for all that begin so, or * for all. Repeat it for several.
    /// A new endpoint gets all.
    #[arg(long = "event", value_name = "TYPE")]
    events: Option<Vec<String>>,
    /// A text for people.
    #[arg(long, value_name = "TEXT")]
    description: Option<String>,
    /// Send one message at a time, in order. One that fails for good holds back all later ones.
    #[arg(long)]
    ordered: bool,
    /// Send messages in any order, as a new endpoint gets them.
    #[arg(long, conflicts_with = "ordered")]
    unordered: bool,
    /// Send at most this many messages in a second. 0 removes the limit.
    #[arg(long, value_name = "N")]
    per_second: Option<u32>,
}

impl Flags for EndpointFlags {
    type Kind = Endpoints;
    type OnlyAdd = Nothing;
    const COMMAND: &'static str = "webhooks";
    const RELEASE_ALIASES: &'static [&'static str] = &["resume"];

    fn settings(&self, _: Option<&Nothing>) -> EndpointSettings {
        let mut settings = EndpointSettings::default();
        settings.customer = self.owner.clone();
        settings.event_types = self.events.clone();
        settings.description = self.description.clone();
        settings.is_ordered = (self.ordered || self.unordered).then_some(self.ordered);
        settings.per_second = self.per_second;
        settings
    }

    fn cells(endpoint: &Endpoint) -> (String, String) {
        let since = endpoint.failing_since.map(|since| since.to_rfc3339_opts(SecondsFormat::Secs, true));
        (since.map_or("enabled".to_owned(), |since| format!("failing since {since}")), endpoint.event_types.join(" "))
    }

    fn after_add(id: &str) -> String {
        format!("`postrider webhooks secret {id}` prints the secret for its receiver")
    }
}

pub(crate) async fn run(global: &Global, command: &WebhooksCommand) -> Result<String, Failure> {
    let secret = async |connection: &mut PgConnection, arguments: &SecretArguments, rotate: bool| {
        let key = key(&arguments.webhook_key)?;
        let Endpoint { id, mut generation, .. } = known(connection, arguments.id).await?;
        let replicas = replicas(connection).await.map_err(failed("reading the replicas"))?;
        if key.is_used_by(&replicas) == Some(false) && !arguments.new_key {
            let what = "the running replicas sign with another --webhook-key, so this secret would verify nothing";
            return Err(Failure::new(Exit::Usage, what)
                .advise("pass the file that `serve` has, or add --new-key if you are about to change the key"));
        }
        if rotate {
            let rotated = rotate_secret(connection, id).await.map_err(failed("changing the secret"))?;
            generation = rotated.ok_or_else(|| unknown::<EndpointFlags>(&id.to_string()))?;
            tell("give the receiver this secret within a day; until then, messages are signed with the old one too");
        }
        Ok(format!("{}\n", key.secret(id, generation).to_text()))
    };
    match command {
        WebhooksCommand::Shared(verb) => receivers::run(global, verb).await,
        WebhooksCommand::Secret(of) => ask(global, HINT, async |connection| secret(connection, of, false).await).await,
        WebhooksCommand::Rotate(of) => ask(global, HINT, async |connection| secret(connection, of, true).await).await,
        WebhooksCommand::Replay(arguments) => {
            ask_for(BULK_TIMEOUT, global, HINT, async |connection| {
                let endpoint = known(connection, arguments.id).await?;
                replay::replay(connection, &endpoint, arguments).await
            })
            .await
        }
    }
}

/// Reads the key that endpoints' secrets are derived from.
pub(crate) fn key(file: &Path) -> Result<WebhookKey, Failure> {
    WebhookKey::from_file(file).map_err(|error| {
        Failure::new(Exit::Usage, "cannot use --webhook-key (POSTRIDER_WEBHOOK_KEY)")
            .because(&error)
            .advise("create one with `postrider keys generate-link-key FILE`, and give every replica the same")
    })
}

async fn known(connection: &mut PgConnection, id: Uuid) -> Result<Endpoint, Failure> {
    let found = endpoint(connection, EndpointId(id)).await.map_err(failed("reading the endpoint"))?;
    found.ok_or_else(|| unknown::<EndpointFlags>(&id.to_string()))
}
