//! `postrider scim`: manages the destinations that receive accounts and groups.

mod client;
mod differences;
mod sync;

use clap::{Args, Subcommand, ValueEnum};
use postrider::channels::scim::{ChangeMethod, DestinationDetails, DestinationSettings, Destinations};
use postrider::internal::has_host_directory;
use postrider::keys::secrets::SecretRef;
use postrider::receivers::AccessChange;
use sqlx::PgConnection;

use self::sync::SyncArguments;
use super::deliveries::bulk::ask;
use super::receivers::{self, NoArguments, ReceiverCommand, ReceiverFlags};
use crate::CommandOutput;
use crate::arguments::GlobalArguments;
use crate::failure::Failure;
use crate::shell::shell_quote;
use crate::stderr::print_stderr;

#[derive(Debug, Subcommand)]
pub(crate) enum ScimCommand {
    #[command(flatten)]
    Shared(ReceiverCommand<DestinationFlags>),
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
    /// Send only this group and its members, by the id that put_group has got. Repeat the flag for more. With set,
    /// these replace the present groups. A destination without groups gets everyone.
    #[arg(long = "group", value_name = "ID")]
    groups: Vec<String>,
    /// End the assignment of groups, and send every account and group.
    #[arg(long, conflicts_with = "groups")]
    everyone: bool,
    /// Do not ask before a change of the groups adds or disables people.
    #[arg(long)]
    yes: bool,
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

    fn settings(&self, _: Option<&NoArguments>) -> DestinationSettings {
        let mut settings = DestinationSettings::default();
        settings.name = self.name.clone();
        settings.authorization = self.authorization.clone();
        settings.method = self.method.map(|method| match method {
            ChangeMethodArgument::Auto => ChangeMethod::Automatic,
            ChangeMethodArgument::Patch => ChangeMethod::Patch,
            ChangeMethodArgument::Put => ChangeMethod::Put,
        });
        settings.groups = Some(self.groups.clone()).filter(|groups| !groups.is_empty());
        settings.everyone = self.everyone;
        settings
    }

    fn may_ask(&self) -> bool {
        self.everyone || !self.groups.is_empty()
    }

    async fn confirm(&self, settings: &mut DestinationSettings, change: AccessChange) -> Result<(), Failure> {
        if self.yes {
            print_stderr(format!("the new groups will {change}"));
            // A script means the groups, even if a member joins meanwhile.
            settings.confirmed = AccessChange::new(u64::MAX, u64::MAX);
            return Ok(());
        }
        ask(&format!("The new groups will {change}. Change them?"), "pass --yes to confirm").await?;
        settings.confirmed = change;
        Ok(())
    }

    fn state_and_settings_cells(destination: &DestinationDetails) -> (String, String) {
        let DestinationDetails { status, method, groups, unfinished, failed, last_error, .. } = destination;
        let error = last_error.as_ref().map(|error| format!(" ({error})")).unwrap_or_default();
        let groups = match groups.as_deref() {
            Some([]) => "; gets nobody, because its groups were removed".to_owned(),
            groups => groups.into_iter().flatten().map(|id| format!(" --group {}", shell_quote(id))).collect(),
        };
        (format!("{status}: {unfinished} unfinished, {failed} failed{error}"), format!("--method {method}{groups}"))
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
        ScimCommand::Shared(verb) => receivers::run(global, verb).await.map(CommandOutput::from),
        ScimCommand::Sync(arguments) => sync::run(global, arguments).await,
    }
}
