//! The form of a client that is told of logouts.

use super::Editable;
use super::form::{Input, Mistake, Typed};
use crate::channels::logout::{ClientSettings, Clients};
use crate::identity::ListedClient;
use crate::keys::signing::SigningAlgorithm;
use crate::web::admin::Admin;

impl Editable for Clients {
    fn inputs(url: Option<&str>, client: Option<&ListedClient>) -> Vec<Input> {
        let is = |set: fn(&ListedClient) -> bool| client.is_some_and(set);
        let algorithm = client.map_or(SigningAlgorithm::Es256.as_str(), |client| &client.algorithm);
        let mut inputs = vec![
            Input::line("url", "Back-channel logout URL", url).hint("Without one, the client is not told of logouts."),
        ];
        let name = Input::line("name", "Name", client.map(|client| client.name.as_str()));
        match client {
            Some(_) => inputs.push(name.required()),
            None => inputs.extend([Input::line("id", "Client id", None).required(), name.hint("Default: the id.")]),
        }
        inputs.extend([
            Input::one_of("algorithm", "Algorithm", &SigningAlgorithm::ALL.map(SigningAlgorithm::as_str), algorithm)
                .hint("The one that signs its ID tokens."),
            Input::check("jti_per_attempt", "Give each attempt a jti of its own", is(|one| one.jti_per_attempt))
                .folded(),
            Input::check("omit_typ", "Leave out the header typ", is(|one| one.omit_typ)).folded(),
            Input::check("retry_400", "Retry the answer 400", is(|one| one.retry_400)).folded(),
        ]);
        inputs
    }

    fn settings(typed: &Typed<'_>, _: &Admin) -> Result<ClientSettings, Mistake> {
        Ok(ClientSettings {
            id: typed.text("id"),
            name: typed.text("name"),
            algorithm: typed.parsed("algorithm")?,
            remove_url: typed.text("url").is_some_and(|url| url.is_empty()),
            jti_per_attempt: typed.check("jti_per_attempt"),
            omit_typ: typed.check("omit_typ"),
            retry_400: typed.check("retry_400"),
        })
    }
}
