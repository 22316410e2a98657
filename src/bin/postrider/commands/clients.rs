//! `postrider clients`: manages the clients that are notified of logouts.

use clap::{Args, ValueEnum};
use postrider::channels::logout::{ClientSettings, Clients};
use postrider::identity::ListedClient;
use postrider::keys::signing::SigningAlgorithm;

use super::receivers::ReceiverFlags;

#[derive(Debug, Args)]
pub(crate) struct ClientIdArgument {
    /// The client id. If it exists, the named settings of that client change.
    id: String,
}

#[derive(Debug, Args)]
pub(crate) struct ClientFlags {
    /// Remove the logout URI, so that the client is not told.
    #[arg(long, conflicts_with = "url")]
    no_url: bool,
    /// A name for people. A new client gets its id.
    #[arg(long, value_name = "TEXT")]
    name: Option<String>,
    /// The algorithm of its ID tokens, which also signs its logout tokens: RS256, ES256 or EdDSA. A new client gets
    /// ES256.
    #[arg(long, value_name = "NAME")]
    algorithm: Option<SigningAlgorithm>,
    /// The jti of a logout token: `delivery` uses the delivery's id in every attempt, `attempt` uses a new jti each
    /// time.
    #[arg(long, value_name = "delivery|attempt", hide_possible_values = true)]
    jti: Option<Jti>,
    /// The typ in the token's header.
    #[arg(long, value_name = "logout+jwt|none", hide_possible_values = true)]
    typ: Option<Typ>,
    /// After an answer 400, the delivery fails or is retried.
    #[arg(long = "on-400", value_name = "fail|retry", hide_possible_values = true)]
    answer_400: Option<On400>,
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
enum On400 {
    Fail,
    Retry,
}

impl ReceiverFlags for ClientFlags {
    type Kind = Clients;
    type AddArguments = ClientIdArgument;
    const COMMAND_NAME: &'static str = "clients";
    const HAS_UUID: bool = false;
    const URL_ALIASES: &'static [&'static str] = &["logout-uri"];
    const NO_URL_LABEL: &'static str = "none: not told";

    fn settings(&self, added: Option<&ClientIdArgument>) -> ClientSettings {
        let mut settings = ClientSettings::default();
        settings.id = added.map(|added| added.id.clone());
        settings.name = self.name.clone();
        settings.algorithm = self.algorithm;
        settings.remove_url = self.no_url;
        settings.jti_per_attempt = self.jti.map(|jti| jti == Jti::Attempt);
        settings.omit_typ = self.typ.map(|typ| typ == Typ::None);
        settings.retry_400 = self.answer_400.map(|choice| choice == On400::Retry);
        settings
    }

    /// Shows the options as `set` takes them, without the usual ones.
    fn state_and_settings_cells(client: &ListedClient) -> (String, String) {
        let options = [
            (true, client.algorithm.as_str()),
            (client.jti_per_attempt, "--jti attempt"),
            (client.omit_typ, "--typ none"),
            (client.retry_400, "--on-400 retry"),
        ];
        let options: Vec<&str> = options.into_iter().filter_map(|(is_set, text)| is_set.then_some(text)).collect();
        ("enabled".to_owned(), options.join(" "))
    }
}
