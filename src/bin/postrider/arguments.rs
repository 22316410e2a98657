//! Defines the program's commands, and the flags and environment variables that all of them share.

#[cfg(test)]
mod documented;
pub(super) mod help;
#[cfg(test)]
mod manual;
#[cfg(test)]
mod promised;

use std::path::PathBuf;
use std::time::Duration;

use clap::{Args, Parser, Subcommand};
use postrider::Settings;
pub(crate) use postrider::internal::settings::{addresses, networks};

use super::doctor::DoctorArguments;
use super::duration;
use super::public_listen::PublicListenArguments;
use super::serve::DevArguments;
use super::top::TopArguments;
use crate::commands::admin_link::AdminLinkArguments;
use crate::commands::announce::AnnounceArguments;
use crate::commands::audit::AuditArguments;
use crate::commands::clients::ClientFlags;
use crate::commands::deliveries::DeliveriesCommand;
use crate::commands::demo::DemoArguments;
use crate::commands::erase::EraseArguments;
use crate::commands::health::HealthArguments;
use crate::commands::history::HistoryArguments;
use crate::commands::keys::KeysCommand;
use crate::commands::mail::MailCommand;
use crate::commands::manuals::{CompletionsArguments, ManArguments};
use crate::commands::migrate::MigrateCommand;
use crate::commands::receivers::ReceiverCommand;
use crate::commands::scim::ScimCommand;
use crate::commands::streams::StreamsCommand;
use crate::commands::test::TestCommand;
use crate::commands::tokens::TokensCommand;
use crate::commands::webhooks::WebhooksCommand;

const AFTER_HELP: &str = "Examples:
  postrider dev
  postrider migrate --database-url postgresql://host/db
  postrider keys generate signing.pem
  postrider serve --issuer https://id.example.com --signing-key signing.pem
  postrider demo
  postrider deliveries summary
  postrider deliveries list --status failed
  postrider deliveries retry --channel email --error 503 --dry-run
  postrider audit
  postrider doctor
  postrider top
  postrider announce --subject 'We move' --text-file move.txt --dry-run
  postrider mail preview --serve
  postrider deliveries retry 0190b5a4-8c7e-7c3a-9d52-3f1e6a7b8c9d

Exit codes:
  0  done
  1  failed
  2  wrong arguments or settings
  3  no such delivery, receiver, hold or token
  5  the delivery's status does not allow it
  7  the database or `serve` is unreachable
  8  audit, doctor or health found a problem
  130  interrupted";

/// A transactional outbox: delivers the messages that your service records in its own PostgreSQL transactions.
#[derive(Debug, Parser)]
#[command(name = "postrider", version, after_help = AFTER_HELP, disable_help_subcommand = true)]
pub(super) struct Arguments {
    #[command(flatten)]
    pub(super) global: GlobalArguments,
    #[command(subcommand)]
    pub(super) command: Command,
}

/// Flags that every command has.
#[derive(Debug, Clone, Args)]
#[command(next_help_heading = "Database and log")]
pub(super) struct GlobalArguments {
    /// A file with settings: lines such as POSTRIDER_LISTEN=127.0.0.1:8642, with the names of the environment
    /// variables. Flags and environment variables override the file. Default: /etc/postrider/environment, if it exists.
    #[arg(long, global = true, env = "POSTRIDER_SETTINGS", value_name = "FILE")]
    settings: Option<PathBuf>,

    /// The database, as a postgresql:// URL. Only `dev` and `demo` run without it or --data.
    #[arg(long, global = true, env = "DATABASE_URL", hide_env_values = true, value_name = "URL")]
    pub(super) database_url: Option<String>,

    /// The folder of the private PostgreSQL, which is used without --database-url. `serve` creates it if necessary.
    #[arg(long, global = true, env = "POSTRIDER_DATA", value_name = "DIR")]
    pub(super) data: Option<PathBuf>,

    /// The folder with initdb and postgres for the private PostgreSQL. Default: found on this machine.
    #[arg(long, global = true, env = "POSTRIDER_PG_BIN", value_name = "DIR")]
    pub(super) pg_bin: Option<PathBuf>,

    /// The longest wait for the database to accept a connection. `serve` and `migrate` try again until then.
    #[arg(long, global = true, env = "POSTRIDER_DATABASE_TIMEOUT", value_name = "TIME", default_value = "5s",
          value_parser = duration::parse)]
    pub(super) database_timeout: Duration,

    /// The filter of the log on stderr: a level such as info, or targets with levels such as info,postrider=debug.
    #[arg(long, global = true, env = "POSTRIDER_LOG", value_name = "FILTER", default_value = "info")]
    pub(super) log: String,

    /// The form of the log: text for people, or one JSON object in each line.
    #[arg(long, global = true, env = "POSTRIDER_LOG_FORMAT", value_name = "FORMAT", default_value = "text")]
    pub(super) log_format: LogFormat,
}

/// The form of the log.
#[derive(Debug, Clone, Copy, PartialEq, Eq, clap::ValueEnum)]
pub(super) enum LogFormat {
    Text,
    Json,
}

#[derive(Debug, Subcommand)]
pub(super) enum Command {
    /// Create or update the tables of Postrider in the database.
    Migrate(MigrateCommand),
    /// Send deliveries, and serve the admin page, the API and metrics.
    Serve {
        #[command(flatten)]
        settings: Box<Settings>,
        #[command(flatten)]
        public: PublicListenArguments,
    },
    /// Print a one-time link that opens the admin page.
    ///
    /// Without admin accounts, the page opens only by such a link. It works once, within 10 minutes, at any replica of
    /// this database. The session lasts 12 hours, or until that replica stops or reloads. The history shows your
    /// actions on the page under the name in --by.
    ///
    /// The command needs only the database. Behind an ssh tunnel or a port-forward, pass the address of its local end
    /// as --listen.
    AdminLink(AdminLinkArguments),
    /// Catch all e-mail and webhooks, and show them in the browser. Needs no settings.
    ///
    /// Of the settings of `serve`, it takes only those below. The backoff is 1s..30s, and the log level is warn.
    ///
    /// It refuses a database in which a replica is running, even with --take-over. It stops within about a second if a
    /// service starts there, and may take that service's messages until then.
    Dev(Box<DevArguments>),
    /// Deliver to local receivers that work, fail and hang. With --live, watch it heal.
    ///
    /// It works in a folder of its own, unless --database-url or --data is set. It exits with 1 if a result is not the
    /// expected one, or if a message was lost. It first deletes the deliveries and receivers of earlier demos. At its
    /// end, it cancels its waiting messages and releases the holds that were set on its page.
    ///
    /// The demo only pretends to send, so it refuses a database if a real service has ever started there, if another
    /// demo or `dev` is running, or if another program has pending deliveries, accounts or endpoints there.
    ///
    /// It stops if a service starts there, or if another program records a message during the live demo, but it may
    /// have taken messages by then. It does not release a channel that an operator holds.
    Demo(DemoArguments),
    /// See what is wrong (summary); list, explain, retry, cancel, hold.
    #[command(subcommand)]
    Deliveries(Box<DeliveriesCommand>),
    /// Send an announcement to every account. It goes to its inbox and by e-mail.
    Announce(AnnounceArguments),
    /// Show the audit log: operators' actions and their changes.
    History(HistoryArguments),
    /// Erase a person's account, mail and address (GDPR erasure).
    ///
    /// The command shows whom it has found, and asks for confirmation. If the name fits several people, it lists them
    /// and exits with 2. If nobody matches, it stores nothing and exits with 0. If another database session keeps the
    /// account or one of its deliveries locked, it erases nothing and exits with 1.
    Erase(EraseArguments),
    /// Check the stored deliveries for broken guarantees. Changes and locks nothing.
    ///
    /// It finds deliveries that are late or out of order, and missing constraints and indexes. It reads one snapshot,
    /// so you can run it at any time. A transaction of yours that is open for longer than --older-than can cause a
    /// false alarm, so run it again. Only --repair writes, and it locks one ordering key at a time.
    Audit(AuditArguments),
    /// Manage the clients that receive back-channel logouts.
    #[command(subcommand)]
    Clients(ReceiverCommand<ClientFlags>),
    /// Manage the receivers of security events.
    #[command(subcommand)]
    Streams(StreamsCommand),
    /// Start here: check the database, settings and mail relays. Changes nothing.
    ///
    /// Pass the flags or the environment of `serve`. It authenticates to mail relays, but sends no message. It exits
    /// with 8 if a check fails, and with 0 if there are only warnings.
    ///
    /// It skips channels that are off, and checks that depend on a failed check. If a query fails or takes over 15s,
    /// its whole group of checks fails. Of a large backlog, it checks the seal keys of only a sample. It reads
    /// POSTRIDER_ADMIN_ACCOUNTS, but no file of accounts. It does not ping the monitor, because a ping could hide an
    /// outage. The database role needs `pg_monitor` to see standbys and the transactions of other roles.
    Doctor(Box<DoctorArguments>),
    /// Ask a running `serve` whether it is ready, for probes.
    ///
    /// It waits 3s for the answer. It exits with 8 if `serve` is not ready, and with 7 if there is no answer.
    Health(HealthArguments),
    /// Watch the channels and actors of a running `serve`. Press q to quit.
    Top(TopArguments),
    /// Keep accounts and groups up to date in other services (SCIM).
    #[command(subcommand)]
    Scim(ScimCommand),
    /// Send a test message through the queue, and print the result.
    ///
    /// It needs a running `serve`, and waits up to 20s for the first attempt. It exits with 1 if the receiver did not
    /// accept the message, with 2 if no process has ever served the channel, and with 7 if nothing was sent.
    #[command(subcommand)]
    Test(TestCommand),
    /// Manage the endpoints that receive webhooks.
    #[command(subcommand)]
    Webhooks(WebhooksCommand),
    /// Manage the tokens of the HTTP API.
    #[command(subcommand)]
    Tokens(TokensCommand),
    /// Create keys, secrets and password hashes; print public keys.
    #[command(subcommand)]
    Keys(KeysCommand),
    /// Print a completion script for a shell. An example is `postrider completions bash`.
    Completions(CompletionsArguments),
    /// Write the manual pages.
    Man(ManArguments),
    /// Preview e-mails.
    #[command(subcommand)]
    Mail(MailCommand),
}
