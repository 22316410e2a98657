//! `postrider tokens`: manages the tokens of the HTTP API.

use std::time::Duration;

use chrono::{DateTime, SecondsFormat, Utc};
use clap::Subcommand;
use postrider::web::api::tokens::{self, Permission, Scope, Token, TokenError};
use sqlx::PgConnection;

use super::deliveries::table::{Column, Table};
use crate::arguments::GlobalArguments;
use crate::connection::{TIMEOUT_HINT, query_failure, with_connection};
use crate::failure::{Exit, Failure};
use crate::json::to_json;
use crate::operator::OperatorArgument;
use crate::stderr::print_stderr;

const COLUMNS: [Column; 5] = [
    Column { heading: "NAME", min_width: 32 },
    Column { heading: "CUSTOMER", min_width: 36 },
    Column { heading: "ACCESS", min_width: 33 },
    Column { heading: "EXPIRES", min_width: 20 },
    Column { heading: "ADDED", min_width: 32 },
];

#[derive(Debug, Subcommand)]
pub(crate) enum TokensCommand {
    /// Add a token and print it. It cannot be shown again. The first token switches the API on.
    Add {
        /// A unique name. The history shows it as the author of the token's actions.
        name: String,
        /// Limit the token to the webhook endpoints of this customer, and to their deliveries.
        #[arg(long, value_name = "NAME")]
        customer: Option<String>,
        /// Let the token change nothing and see no secret.
        #[arg(long)]
        read_only: bool,
        /// Let the token send `events` or `mail`, or manage customers' `tokens`. Repeat it, or separate them by commas.
        /// A token that is allowed only `events` or `mail` only sends. With `tokens`, it also manages all receivers.
        #[arg(long, value_name = "PERMISSION", value_delimiter = ',')]
        allow: Vec<Permission>,
        /// Refuse an --allow with which the token would do more than send.
        #[arg(long, requires = "allow", hide = true)]
        send_only: bool,
        /// Let the token expire after this time, such as 12h or 90d. Default: never.
        #[arg(long, value_name = "DURATION", value_parser = crate::duration::parse)]
        expires_in: Option<Duration>,
        #[command(flatten)]
        by: OperatorArgument,
    },
    /// List the tokens that have not expired. The secret values are not shown.
    List {
        /// Print a JSON array instead of a table. docs/cli.md lists its fields.
        #[arg(long)]
        json: bool,
    },
    /// Revoke a token, and the customers' tokens that it has added. Every replica refuses them at once.
    Revoke {
        /// The token's name.
        name: String,
        #[command(flatten)]
        by: OperatorArgument,
    },
}

pub(crate) async fn run(global: &GlobalArguments, command: &TokensCommand) -> Result<String, Failure> {
    with_connection(global, TIMEOUT_HINT, async |connection| run_on_connection(connection, command).await).await
}

async fn run_on_connection(connection: &mut PgConnection, command: &TokensCommand) -> Result<String, Failure> {
    match command {
        TokensCommand::Add { name, customer, read_only, allow, send_only, expires_in, by } => {
            let mut scope = Scope::default();
            scope.customer = customer.clone();
            scope.is_read_only = *read_only;
            scope.permissions = allow.clone();
            scope.is_send_only = *send_only;
            scope.expires_in = *expires_in;
            let token = tokens::add(connection, name, &scope, &by.operator_or_uid()?).await.map_err(to_failure)?;

            print_stderr(
                "save the token now, because only its digest is stored; use the token for requests to /api/v1 of \
                 `serve`",
            );
            Ok(format!("{token}\n"))
        }
        TokensCommand::List { json } => {
            let listed = tokens::list(connection).await.map_err(query_failure("listing tokens"))?;
            if *json { to_json(&listed) } else { Ok(render_table(listed)) }
        }
        TokensCommand::Revoke { name, by } => {
            let revoked = tokens::revoke_and_count(connection, name, &by.operator_or_uid()?).await;
            let Some(added_count) = revoked.map_err(query_failure("revoking the token"))? else {
                // The argument is not repeated, because it may be the token itself.
                let unknown = Failure::new(Exit::NotFound, "no token has this name");
                return Err(unknown.advise("see `postrider tokens list`"));
            };

            print_stderr(format!("revoked the token {name}"));
            if added_count > 0 {
                print_stderr(format!("customers' tokens that it had added, and that are revoked too: {added_count}"));
            }
            Ok(String::new())
        }
    }
}

fn to_failure(error: TokenError) -> Failure {
    match error {
        TokenError::Database(error) => query_failure("adding the token")(error),
        TokenError::Taken => Failure::of(Exit::Usage, &error).advise("choose another name, or revoke that token first"),
        TokenError::Reserved => Failure::of(Exit::Usage, &error).advise("give this customer another name"),
        TokenError::Limited => {
            Failure::of(Exit::Usage, &error).advise("leave --allow out, or add a token for your backend")
        }
        TokenError::SendOnly => Failure::of(Exit::Usage, &error).advise("add another token for `tokens`"),
        TokenError::Random => Failure::of(Exit::Failed, &error),
        error => Failure::of(Exit::Usage, &error),
    }
}

fn render_table(listed: Vec<Token>) -> String {
    if listed.is_empty() {
        print_stderr("no tokens, so the API is off; add one with `postrider tokens add NAME`");
        return String::new();
    }
    let mut table = Table::new(COLUMNS);
    for Token { name, customer, is_read_only, created_at, created_by, expires_at, permissions, is_send_only, .. } in
        listed
    {
        let access = match (is_read_only, is_send_only) {
            (true, _) => "read-only",
            (_, true) => "send-only",
            _ => "read, write",
        };
        let access: Vec<&str> = [access].into_iter().chain(permissions.into_iter().map(Permission::as_str)).collect();
        let time = |at: DateTime<Utc>| at.to_rfc3339_opts(SecondsFormat::Secs, true);
        let expires = expires_at.map_or_else(|| "never".to_owned(), time);
        let added = format!("{} by {created_by}", time(created_at));
        table.push([name, customer.unwrap_or_else(|| "(all)".to_owned()), access.join(", "), expires, added]);
    }
    table.render_to_fit()
}
