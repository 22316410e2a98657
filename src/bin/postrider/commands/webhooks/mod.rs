//! `postrider webhooks`: manages the endpoints that receive webhooks.

mod replay;
mod sealed;

use chrono::SecondsFormat;
use clap::{Args, Subcommand};
use postrider::Key;
use postrider::channels::webhook::{
    EndpointDetails, EndpointId, EndpointSettings, Endpoints, WebhookKey, confirm_key, endpoint_secret, reseal,
    rotate_endpoint_secret,
};
use postrider::internal::webhook_key;
use postrider::keys::text_file::shown;
use postrider::queue::{Operator, replicas};
use sqlx::PgConnection;

use self::replay::ReplayArguments;
use self::sealed::HeaderAndSecretFlags;
use super::receivers::{self, NoArguments, ReceiverCommand, ReceiverFlags, not_found_failure};
use crate::arguments::GlobalArguments;
use crate::connection::{BULK_TIMEOUT, TIMEOUT_HINT, query_failure, with_connection, with_connection_within};
use crate::failure::{Exit, Failure};
use crate::operator::OperatorArgument;
use crate::shell::shell_quote;
use crate::stderr::print_stderr;

#[derive(Debug, Subcommand)]
pub(crate) enum WebhooksCommand {
    #[command(flatten)]
    Shared(ReceiverCommand<EndpointFlags>),
    /// Print the secret with which an endpoint verifies messages.
    Secret(SecretArguments),
    /// Give an endpoint a new secret and print it. For a day, messages are signed with the old one too.
    Rotate {
        #[command(flatten)]
        of: SecretArguments,
        #[command(flatten)]
        by: OperatorArgument,
    },
    /// Seal the secrets and headers of all endpoints under the first key, so that the other keys can be removed.
    Reseal {
        #[command(flatten)]
        keys: WebhookKeyArguments,
        #[command(flatten)]
        by: OperatorArgument,
    },
    /// Resend an endpoint's failed messages from a period of time.
    Replay(ReplayArguments),
}

#[derive(Debug, Args)]
pub(crate) struct SecretArguments {
    /// The endpoint's id, or its customer.
    id: String,
    #[command(flatten)]
    keys: WebhookKeyArguments,
    /// Confirm that this key replaces a lost one, and print the secret that it gives. Replicas then send with it.
    #[arg(long)]
    new_key: bool,
}

#[derive(Debug, Args)]
pub(crate) struct WebhookKeyArguments {
    /// The file with the key that `serve` has too. Repeat it if `serve` has several, in the same order.
    #[arg(long, env = "POSTRIDER_WEBHOOK_KEY", value_name = "FILE", value_delimiter = ',')]
    webhook_key: Vec<Key>,
}

impl WebhookKeyArguments {
    fn read_required(&self) -> Result<WebhookKey, Failure> {
        webhook_key(&self.webhook_key)?.ok_or_else(|| {
            Failure::new(Exit::Usage, "--webhook-key (POSTRIDER_WEBHOOK_KEY) is missing")
                .advise("pass the same --webhook-key file as to `serve`")
        })
    }
}

#[derive(Debug, Args)]
pub(crate) struct EndpointFlags {
    /// The customer or tenant that the endpoint belongs to, by the name that your service sends events with. A new
    /// endpoint needs it.
    #[arg(long = "customer", value_name = "NAME")]
    owner: Option<String>,
    /// An event type to send to the endpoint: invoice.paid, invoice.* for all types with that prefix, or * for all
    /// types. Repeat it for several. A new endpoint gets all types.
    #[arg(long = "event", value_name = "TYPE")]
    events: Option<Vec<String>>,
    /// A text for people.
    #[arg(long, value_name = "TEXT")]
    description: Option<String>,
    /// Send one message at a time, in order. One that fails for good blocks all later ones.
    #[arg(long)]
    ordered: bool,
    /// Send messages in any order, as a new endpoint gets them.
    #[arg(long, conflicts_with = "ordered")]
    unordered: bool,
    /// Rate limit: send at most this many messages in a second. 0 removes the limit.
    #[arg(long, value_name = "N")]
    per_second: Option<u32>,
    #[command(flatten)]
    sealed: HeaderAndSecretFlags,
    #[command(flatten)]
    keys: WebhookKeyArguments,
}

impl ReceiverFlags for EndpointFlags {
    type Kind = Endpoints;
    type AddArguments = NoArguments;
    const COMMAND_NAME: &'static str = "webhooks";
    const CREDENTIALS_HINT: Option<&'static str> = Some("write user:password into a file, and pass --basic-file FILE");

    fn settings(&self, _: Option<&NoArguments>) -> EndpointSettings {
        let mut settings = EndpointSettings::default();
        settings.customer = self.owner.clone();
        settings.event_types = self.events.clone();
        settings.description = self.description.clone();
        settings.is_ordered = (self.ordered || self.unordered).then_some(self.ordered);
        settings.per_second = self.per_second;
        settings
    }

    fn read_files(&self, settings: &mut EndpointSettings, has_new_url: bool) -> Result<(), Failure> {
        (settings.headers, settings.secret) = self.sealed.read()?;
        if has_new_url || settings.secret.is_some() || !settings.headers.is_empty() {
            settings.key = webhook_key(&self.keys.webhook_key)?;
        }
        Ok(())
    }

    fn state_and_settings_cells(EndpointDetails { endpoint, header_names, .. }: &EndpointDetails) -> (String, String) {
        let since = endpoint.failing_since.map(|since| since.to_rfc3339_opts(SecondsFormat::Secs, true));
        let mut settings = endpoint.event_types.join(" ");
        if !header_names.is_empty() {
            settings += &format!("; headers: {}", header_names.join(" "));
        }
        (since.map_or("enabled".to_owned(), |since| format!("failing since {since}")), settings)
    }

    async fn hint_after_add(&self, _: &mut PgConnection, name: &str) -> String {
        if self.keys.webhook_key.iter().any(Key::is_text) {
            return format!("`postrider webhooks secret {name}` prints the secret for its receiver");
        }
        let flag = |key: &Key| format!(" --webhook-key {}", shell_quote(&shown(key.name()).to_string_lossy()));
        match self.keys.webhook_key.iter().map(flag).collect::<String>().as_str() {
            "" => format!(
                "with the file that `serve` has, `postrider webhooks secret {name} --webhook-key FILE` prints its secret"
            ),
            flags => format!("`postrider webhooks secret {name}{flags}` prints the secret for its receiver"),
        }
    }
}

pub(crate) async fn run(global: &GlobalArguments, command: &WebhooksCommand) -> Result<String, Failure> {
    match command {
        WebhooksCommand::Shared(verb) => receivers::run(global, verb).await,
        WebhooksCommand::Secret(arguments) => {
            let key = arguments.keys.read_required()?;
            let rotated_by = None;
            with_connection(global, TIMEOUT_HINT, async |connection| {
                show_or_rotate_secret(connection, arguments, &key, rotated_by).await
            })
            .await
        }
        WebhooksCommand::Rotate { of, by } => {
            let key = of.keys.read_required()?;
            let by = by.operator_or_uid()?;
            with_connection(global, TIMEOUT_HINT, async |connection| {
                show_or_rotate_secret(connection, of, &key, Some(&by)).await
            })
            .await
        }
        WebhooksCommand::Reseal { keys, by } => {
            let key = keys.read_required()?;
            let by = by.operator_or_uid()?;
            with_connection_within(BULK_TIMEOUT, global, TIMEOUT_HINT, async |connection| {
                let count = reseal(connection, &key, &by).await?;
                print_stderr(format!(
                    "endpoints resealed: {count}; they need none of these keys but the first any more"
                ));
                Ok(String::new())
            })
            .await
        }
        WebhooksCommand::Replay(arguments) => {
            with_connection_within(BULK_TIMEOUT, global, TIMEOUT_HINT, async |connection| {
                let id = find_endpoint(connection, &arguments.id).await?;
                replay::replay(connection, id, arguments).await
            })
            .await
        }
    }
}

/// Prints an endpoint's secret, after a rotation if there is an operator who asks for one.
async fn show_or_rotate_secret(
    connection: &mut PgConnection,
    arguments: &SecretArguments,
    key: &WebhookKey,
    rotated_by: Option<&Operator>,
) -> Result<String, Failure> {
    let id = find_endpoint(connection, &arguments.id).await?;
    let replicas = replicas(connection).await.map_err(query_failure("reading the replicas"))?;
    if key.is_used_by(&replicas) == Some(false) && !arguments.new_key {
        let what = "a running replica signs with another --webhook-key, so this secret would not verify its messages";
        return Err(Failure::new(Exit::Usage, what)
            .advise("pass the file that `serve` has, or add --new-key if you are about to change the key"));
    }
    if arguments.new_key {
        confirm_key(connection, key).await.map_err(query_failure("confirming the new key"))?;
        print_stderr(
            "this key may sign from the next start or reload of `serve` on; give each receiver its new secret",
        );
    }

    let secret = match rotated_by {
        Some(by) => rotate_endpoint_secret(connection, key, id, by).await?,
        None => endpoint_secret(connection, key, id).await?,
    };
    let secret = secret.ok_or_else(|| not_found_failure::<EndpointFlags>(&id.to_string()))?;
    if rotated_by.is_some() {
        print_stderr(
            "give the receiver this secret within a day; until then, messages are signed with the old one too",
        );
    }
    Ok(format!("{}\n", secret.to_text()))
}

async fn find_endpoint(connection: &mut PgConnection, text: &str) -> Result<EndpointId, Failure> {
    let receiver = receivers::find_receiver::<EndpointFlags>(connection, text).await?;
    receiver.id.parse().map(EndpointId).map_err(|_| not_found_failure::<EndpointFlags>(text))
}
