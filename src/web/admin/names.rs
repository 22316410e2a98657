//! Shows receivers by their names instead of their ids.

use std::collections::HashMap;

use sqlx::PgConnection;

use super::context::RequestContext;
use super::fields::build_query;
use crate::channels::holds::is_mail;
use crate::channels::mail::addresses::addresses_of_owners;
use crate::channels::receiver_names;

/// The names of some receivers, by channel and owner.
pub(super) struct ReceiverNames(HashMap<(String, String), String>);

impl ReceiverNames {
    /// Reads the names. There are none if the page's role may only use the queue.
    pub(super) async fn read(connection: &mut PgConnection, owners: &[(&str, &str)]) -> Self {
        let names = receiver_names(connection, owners).await;
        Self(
            names
                .inspect_err(|error| tracing::debug!(%error, "cannot read the names of receivers"))
                .unwrap_or_default(),
        )
    }

    /// Like [`Self::read`], and names a person without an account by the address of her mail.
    pub(super) async fn read_with_addresses(
        connection: &mut PgConnection,
        owners: &[(&str, &str)],
    ) -> Result<Self, sqlx::Error> {
        let Self(mut names) = Self::read(connection, owners).await;
        let people = Vec::from_iter(owners.iter().filter(|(channel, _)| is_mail(channel)));
        let addresses =
            addresses_of_owners(connection, &Vec::from_iter(people.iter().map(|(_, owner)| *owner))).await?;

        for &(channel, owner) in people {
            if let Some(address) = addresses.get(owner) {
                names.entry((channel.to_owned(), owner.to_owned())).or_insert_with(|| address.clone());
            }
        }
        Ok(Self(names))
    }

    pub(super) fn get(&self, channel: &str, owner: &str) -> Option<&str> {
        self.0.get(&(channel.to_owned(), owner.to_owned())).map(String::as_str)
    }
}

impl RequestContext {
    /// The query of a receiver's page. A link contains the text itself, so a masked owner gets none.
    pub(super) fn receiver_query(&self, owner: &str) -> Option<String> {
        (self.mask(owner) == owner).then(|| build_query(&[], &[&[("owner", owner)], self.masking_params()].concat()))
    }

    /// The name of the receiver that the query's filter asks for.
    pub(super) async fn filtered_receiver_name(
        &self,
        connection: &mut PgConnection,
        channels: &[String],
    ) -> Option<String> {
        let owner = self.query.get("owner")?;
        let owners: Vec<_> = channels.iter().map(|channel| (channel.as_str(), owner)).collect();
        let names = ReceiverNames::read(connection, &owners).await;
        channels.iter().find_map(|channel| names.get(channel, owner)).map(|name| self.mask(name))
    }
}
