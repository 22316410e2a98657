//! `postrider webhooks`: manages the endpoints that receive webhooks.

mod add;
mod list;
mod replay;

use std::path::{Path, PathBuf};

use clap::Subcommand;
use postrider::channels::Webhook;
use postrider::channels::webhook::{Endpoint, EndpointId, WebhookKey, endpoint, remove_endpoint, rotate_secret};
use postrider::queue::release;
use sqlx::PgConnection;
use uuid::Uuid;

use self::add::AddArguments;
use self::replay::ReplayArguments;
use crate::arguments::Global;
use crate::commands::test::webhook;
use crate::connection::{ask, failed};
use crate::failure::{Exit, Failure};
use crate::operator::By;
use crate::tell::tell;

#[derive(Debug, Subcommand)]
pub(crate) enum WebhooksCommand {
    /// List the endpoints.
    List {
        /// Only those of this customer.
        #[arg(long)]
        owner: Option<String>,
        /// Print a JSON array instead of a table. docs/cli.md lists its fields.
        #[arg(long)]
        json: bool,
    },
    /// Add an endpoint and print its id.
    Add(AddArguments),
    /// Print the secret with which an endpoint verifies messages.
    Secret {
        /// The endpoint's id.
        id: Uuid,
        #[command(flatten)]
        key: KeyArguments,
    },
    /// Give an endpoint a new secret and print it. For a day, messages are signed with the old one too.
    Rotate {
        /// The endpoint's id.
        id: Uuid,
        #[command(flatten)]
        key: KeyArguments,
    },
    /// Send a test message, and print what came of it.
    Test {
        /// The endpoint's id.
        id: Uuid,
    },
    /// Send to an endpoint again that is held because it failed for days. Messages that waited meanwhile follow.
    Resume {
        /// The endpoint's id.
        id: Uuid,
        #[command(flatten)]
        by: By,
    },
    /// Send the messages of a period again that an endpoint did not accept.
    Replay(ReplayArguments),
    /// Remove an endpoint and cancel its unfinished deliveries.
    Remove {
        /// The endpoint's id.
        id: Uuid,
    },
}

#[derive(Debug, clap::Args)]
pub(crate) struct KeyArguments {
    /// The file with the key that `serve` has too.
    #[arg(long, env = "POSTRIDER_WEBHOOK_KEY", value_name = "FILE")]
    webhook_key: PathBuf,
}

pub(crate) async fn run(global: &Global, command: &WebhooksCommand) -> Result<String, Failure> {
    let hint = "a long transaction may lock a row that this needs; `postrider doctor` names it";
    ask(global, hint, async |connection| match command {
        WebhooksCommand::List { owner, json } => list::list(connection, owner.as_deref(), *json).await,
        WebhooksCommand::Add(arguments) => add::add(connection, arguments).await,
        WebhooksCommand::Secret { id, key: KeyArguments { webhook_key } } => {
            let (key, endpoint) = (key(webhook_key)?, known(connection, *id).await?);
            Ok(format!("{}\n", key.secret(endpoint.id, endpoint.generation).to_text()))
        }
        WebhooksCommand::Rotate { id, key: KeyArguments { webhook_key } } => {
            let (key, id) = (key(webhook_key)?, EndpointId(*id));
            let rotated = rotate_secret(connection, id).await.map_err(failed("changing the secret"))?;
            let generation = rotated.ok_or_else(|| unknown(id))?;
            tell("give the receiver this secret within a day; until then, messages are signed with the old one too");
            Ok(format!("{}\n", key.secret(id, generation).to_text()))
        }
        WebhooksCommand::Test { id } => webhook(connection, *id).await,
        WebhooksCommand::Resume { id, by } => {
            let (endpoint, by) = (known(connection, *id).await?, by.operator()?);
            let channel = Webhook::channel_name();
            let released = release(connection, &channel, &endpoint.id.to_string(), &by).await;
            tell(match released.map_err(failed("resuming the endpoint"))? {
                true => "its messages are sent again, slowly at first; `postrider webhooks replay` sends what had failed before",
                false => "the endpoint is not held",
            });
            Ok(String::new())
        }
        WebhooksCommand::Replay(arguments) => {
            let endpoint = known(connection, arguments.id).await?;
            replay::replay(connection, &endpoint, arguments).await
        }
        WebhooksCommand::Remove { id } => {
            let id = EndpointId(*id);
            match remove_endpoint(connection, id).await.map_err(failed("removing the endpoint"))? {
                true => tell(format!("removed endpoint {id}")),
                false => return Err(unknown(id)),
            }
            Ok(String::new())
        }
    })
    .await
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
    let id = EndpointId(id);
    endpoint(connection, id).await.map_err(failed("reading the endpoint"))?.ok_or_else(|| unknown(id))
}

fn unknown(id: EndpointId) -> Failure {
    Failure::new(Exit::NotFound, format!("there is no endpoint {id}")).advise("see `postrider webhooks list`")
}
