//! `postrider scim`: manages the destinations that receive accounts and groups.

mod client;
mod differences;
mod sync;

use clap::{Args, Subcommand, ValueEnum};
use postrider::channels::scim::{ChangeMethod, DestinationDetails, DestinationSettings, Destinations};
use postrider::internal::has_host_directory;
use postrider::keys::secrets::SecretRef;
use sqlx::PgConnection;

use self::sync::SyncArguments;
use super::receivers::{self, NoArguments, ReceiverCommand, ReceiverFlags};
use crate::CommandOutput;
use crate::arguments::GlobalArguments;
use crate::failure::Failure;

#[derive(Debug, Subcommand)]
pub(crate) enum ScimCommand {
    #[command(flatten)]
    Shared(ReceiverCommand<DestinationFlags>),
    /// An alias for the verbs of `scim` itself.
    #[command(subcommand, hide = true)]
    Destinations(ReceiverCommand<DestinationFlags>),
    /// Compare destinations with every account and group, and send the differences. This replaces older pending
    /// deliveries. A failed one stays until the new delivery has a result, or is cancelled if nothing differs.
    ///
    /// The command reads Postrider's tables, so it refuses to run if your service provisions from its own directory.
    ///
    /// A sync that reads stops after 24 hours at the latest. Differences do not change the exit code.
    Sync(Box<SyncArguments>),
}

#[derive(Debug, Args)]
pub(crate) struct DestinationFlags {
    /// A unique name, for people. A new destination needs it.
    #[arg(long, value_name = "NAME")]
    name: Option<String>,
    /// The secret for the Authorization header, named as file:NAME or env:NAME. It includes the scheme, such as Bearer.
    /// With oauth:NAME, Postrider fetches access tokens, and that file or variable has the line
    /// token-url=URL&client-id=ID&scope=SCOPE&client-secret=SECRET. A new destination needs it.
    #[arg(long, value_name = "SECRET")]
    authorization: Option<SecretRef>,
    /// The HTTP method that changes accounts and groups there. auto uses the one that the destination declares, and
    /// tries the other if that one is refused.
    #[arg(long, value_name = "auto|patch|put", hide_possible_values = true)]
    method: Option<ChangeMethodArgument>,
}

#[derive(Debug, Clone, Copy, ValueEnum)]
enum ChangeMethodArgument {
    Auto,
    Patch,
    Put,
}

impl ReceiverFlags for DestinationFlags {
    type Kind = Destinations;
    type AddArguments = NoArguments;
    const COMMAND_NAME: &'static str = "scim";
    const CREDENTIALS_HINT: Option<&'static str> =
        Some("name the secret with the Authorization header in --authorization");
    const HOLD_ALIASES: &'static [&'static str] = &["pause"];
    const RELEASE_ALIASES: &'static [&'static str] = &["resume"];

    fn settings(&self, _: Option<&NoArguments>) -> DestinationSettings {
        let mut settings = DestinationSettings::default();
        settings.name = self.name.clone();
        settings.authorization = self.authorization.clone();
        settings.method = self.method.map(|method| match method {
            ChangeMethodArgument::Auto => ChangeMethod::Automatic,
            ChangeMethodArgument::Patch => ChangeMethod::Patch,
            ChangeMethodArgument::Put => ChangeMethod::Put,
        });
        settings
    }

    fn state_and_settings_cells(destination: &DestinationDetails) -> (String, String) {
        let DestinationDetails { status, method, unfinished, failed, last_error, .. } = destination;
        let error = last_error.as_ref().map(|error| format!(" ({error})")).unwrap_or_default();
        (format!("{status}: {unfinished} unfinished, {failed} failed{error}"), format!("--method {method}"))
    }

    async fn hint_after_add(&self, connection: &mut PgConnection, name: &str) -> String {
        // The destination exists by now, so an error must not fail the command. The sync checks again.
        if has_host_directory(connection).await.unwrap_or(false) {
            return "`scim::synchronise` in your service sends the existing accounts and groups".to_owned();
        }
        format!("`postrider scim sync {name}` sends the existing accounts and groups")
    }
}

pub(crate) async fn run(global: &GlobalArguments, command: &ScimCommand) -> Result<CommandOutput, Failure> {
    match command {
        ScimCommand::Shared(verb) | ScimCommand::Destinations(verb) => {
            receivers::run(global, verb).await.map(CommandOutput::from)
        }
        ScimCommand::Sync(arguments) => sync::run(global, arguments).await,
    }
}
