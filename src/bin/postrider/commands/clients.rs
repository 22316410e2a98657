//! `postrider clients`: shows and adds the clients of the reference domain, and sets their options for logout tokens.

use clap::{Args, Subcommand, ValueEnum};
use postrider::identity::{ListedClient, NewClient, RegistrationError, clients, register_client, set_logout_options};
use postrider::keys::signing::SigningAlgorithm;
use sqlx::PgConnection;

use super::deliveries::table::{Column, Table};
use crate::arguments::Global;
use crate::arguments::networks::NetworkArguments;
use crate::connection::{ask, failed};
use crate::failure::{Exit, Failure, exit_of};
use crate::json::to_json;
use crate::shell::quoted;
use crate::tell::tell;

const COLUMNS: [Column; 4] = [
    Column { heading: "ID", least: 12 },
    Column { heading: "ALGORITHM", least: 9 },
    Column { heading: "OPTIONS", least: 12 },
    Column { heading: "LOGOUT URI", least: 12 },
];

#[derive(Debug, Subcommand)]
pub(crate) enum ClientsCommand {
    /// List the clients with their options.
    List {
        /// A JSON array instead of a table; see docs/cli.md for its fields.
        #[arg(long)]
        json: bool,
    },
    /// Add a client that is told of logouts, or change the one with this id.
    Add(AddArguments),
    /// Set options of a client, for logouts that are recorded from now on. Those that are not named stay.
    Set(SetArguments),
}

#[derive(Debug, Args)]
pub(crate) struct AddArguments {
    /// The client id.
    id: String,
    /// The https URL that receives its logout tokens. Without one, the client is not told.
    #[arg(long, value_name = "URL")]
    logout_uri: Option<String>,
    /// A name for people. Default: the id.
    #[arg(long, value_name = "TEXT")]
    name: Option<String>,
    /// The algorithm of its ID tokens, which also signs its logout tokens: RS256, ES256 or EdDSA.
    #[arg(long, value_name = "NAME", default_value = "ES256")]
    algorithm: SigningAlgorithm,
    #[command(flatten)]
    networks: NetworkArguments,
}

#[derive(Debug, Args)]
pub(crate) struct SetArguments {
    /// The client id.
    id: String,
    #[command(flatten)]
    options: Options,
}

#[derive(Debug, Args)]
#[group(required = true, multiple = true)]
struct Options {
    /// The token's jti is the delivery id in every attempt, or another one in each attempt.
    #[arg(long, value_name = "delivery|attempt", hide_possible_values = true)]
    jti: Option<Jti>,
    /// The typ in the token's header.
    #[arg(long, value_name = "logout+jwt|none", hide_possible_values = true)]
    typ: Option<Typ>,
    /// After an answer 400, the delivery fails or is retried.
    #[arg(long = "on-400", value_name = "fail|retry", hide_possible_values = true)]
    answer_400: Option<Answer400>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum)]
enum Jti {
    Delivery,
    Attempt,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum)]
enum Typ {
    #[value(name = "logout+jwt")]
    LogoutJwt,
    None,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum)]
enum Answer400 {
    Fail,
    Retry,
}

pub(crate) async fn run(global: &Global, command: &ClientsCommand) -> Result<String, Failure> {
    let hint = "a long transaction may hold the client's row; see pg_stat_activity";
    ask(global, hint, async |connection| match command {
        ClientsCommand::List { json } => list(connection, *json).await,
        ClientsCommand::Add(arguments) => add(connection, arguments).await,
        ClientsCommand::Set(arguments) => set(connection, arguments).await,
    })
    .await
}

async fn list(connection: &mut PgConnection, json: bool) -> Result<String, Failure> {
    let rows = clients(connection).await.map_err(failed("listing clients"))?;
    if json {
        return to_json(&rows);
    }
    if rows.is_empty() {
        tell("no clients");
        return Ok(String::new());
    }
    let mut table = Table::new(COLUMNS);
    for row in rows {
        let (options, uri) = (flags(&row), row.backchannel_logout_uri.unwrap_or_else(|| "none: not told".to_owned()));
        table.push([row.id, row.algorithm, options, uri]);
    }
    Ok(table.fitted())
}

/// The options as `set` takes them, without the usual ones.
fn flags(client: &ListedClient) -> String {
    let unusual = [
        (client.jti_per_attempt, "--jti attempt"),
        (client.omit_typ, "--typ none"),
        (client.retry_400, "--on-400 retry"),
    ];
    unusual.into_iter().filter_map(|(is_set, flag)| is_set.then_some(flag)).collect::<Vec<_>>().join(" ")
}

async fn add(connection: &mut PgConnection, arguments: &AddArguments) -> Result<String, Failure> {
    let AddArguments { id, logout_uri, name, algorithm, networks } = arguments;
    let name = name.as_deref().unwrap_or(id);
    let (uri, session_required) = (logout_uri.as_deref(), false);
    let client = NewClient { id, name, backchannel_logout_uri: uri, session_required, algorithm: *algorithm };
    register_client(connection, &client, &networks.policy()).await.map_err(|error| match &error {
        RegistrationError::Database(source) => Failure::new(exit_of(source), "cannot add the client").because(source),
        _ => Failure::of(Exit::Usage, &error),
    })?;
    tell(match uri {
        Some(_) => format!("{id} is told of logouts; `postrider test logout --client {}` tries it", quoted(id)),
        None => format!("{id} is not told of logouts"),
    });
    Ok(String::new())
}

async fn set(connection: &mut PgConnection, arguments: &SetArguments) -> Result<String, Failure> {
    let SetArguments { id, options: Options { jti, typ, answer_400 } } = arguments;
    let known = clients(&mut *connection).await.map_err(failed("reading the client"))?;
    let unknown =
        || Failure::new(Exit::NotFound, format!("there is no client {id:?}")).advise("see `postrider clients list`");
    let client = known.into_iter().find(|client| client.id == *id).ok_or_else(unknown)?;
    let mut options = client.options();
    options.jti_per_attempt = jti.map_or(options.jti_per_attempt, |jti| jti == Jti::Attempt);
    options.omit_typ = typ.map_or(options.omit_typ, |typ| typ == Typ::None);
    options.retry_400 = answer_400.map_or(options.retry_400, |answer| answer == Answer400::Retry);
    if !set_logout_options(connection, id, options).await.map_err(failed("changing the client"))? {
        return Err(unknown());
    }
    tell(format!("client {id} has these options for logouts that are recorded from now on"));
    Ok(String::new())
}
