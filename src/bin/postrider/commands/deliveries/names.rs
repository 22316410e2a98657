//! Names owners for people, because the id of an endpoint, a stream or an account is a UUID.

use std::collections::HashMap;

use postrider::internal::holds::is_mail;
use postrider::internal::{receiver_names, unambiguous_names};
use postrider::receivers::Receiver;
use sqlx::PgConnection;
use uuid::Uuid;

use super::table::{Column, Table, terminal_width};

const CHOICE_COLUMNS: [Column; 3] = [
    Column { heading: "ID", min_width: 36 },
    Column { heading: "NAME", min_width: 24 },
    Column { heading: "URL", min_width: 40 },
];

/// Names by channel and owner.
type NamesByOwner = HashMap<(String, String), String>;

/// The names of the owners in a table.
pub(super) struct OwnerNames {
    names: NamesByOwner,
    /// How many owners each name means, by channel and name.
    owner_counts: HashMap<(String, String), usize>,
}

impl OwnerNames {
    /// Reads the name of each owner's receiver or account, or else the address of its hold or of one of its mails.
    pub(super) async fn read(connection: &mut PgConnection, owners: &[(&str, &str)]) -> Result<Self, sqlx::Error> {
        // $1 and $2 are parallel arrays: the channel and the id of each owner of mail.
        let address_query = sqlx::query_as(
            "select o.channel, o.owner, m.address
               from rows from (pg_catalog.unnest($1::text[]), pg_catalog.unnest($2::text[])) as o (channel, owner)
              cross join lateral (select coalesce(
                    (select h.address from postrider.delivery_holds h where h.channel = o.channel and h.owner = o.owner),
                    (select d.payload #>> '{message,address}' from postrider.deliveries d
                      where d.channel = o.channel and d.owner = o.owner and d.status <> 'succeeded'
                      order by d.status limit 1)) offset 0) as m (address)
              where m.address is not null",
        );
        let (channels, mail_owners): (Vec<&str>, Vec<&str>) =
            owners.iter().copied().filter(|(channel, _)| is_mail(channel)).unzip();
        let addresses: Vec<(String, String, String)> =
            address_query.bind(channels).bind(mail_owners).persistent(false).fetch_all(&mut *connection).await?;

        // A role that may only use the queue cannot read the receivers.
        let registered = receiver_names(connection, owners).await.unwrap_or_default();
        let addresses = addresses.into_iter().map(|(channel, owner, address)| ((channel, owner), address));
        let names: HashMap<_, _> = addresses.chain(registered).collect();

        let mut owner_counts = HashMap::new();
        for ((channel, _), name) in &names {
            *owner_counts.entry((channel.clone(), name.clone())).or_insert(0) += 1;
        }
        // A name can be ambiguous through a receiver that is not listed here: `acme` also matches `acme (billing)`.
        if terminal_width().is_some() {
            let labels = OwnerLabels::from_names(connection, names.clone()).await;
            for ((channel, owner), name) in names.iter().filter(|((channel, _), _)| !is_mail(channel)) {
                // Removing the count marks the name as ambiguous, so the table shows the id.
                if labels.get(channel, owner) != name {
                    owner_counts.remove(&(channel.clone(), name.clone()));
                }
            }
        }

        Ok(Self { names, owner_counts })
    }

    /// The cells OWNER and NAME. On a terminal, the name replaces a UUID unless it means another owner too. A pipe
    /// always gets the id, because scripts read it.
    pub(super) fn owner_and_name_cells(&self, channel: &str, owner: &str) -> (String, String) {
        let name = self.names.get(&(channel.to_owned(), owner.to_owned())).cloned().unwrap_or_default();
        let is_unique = self.owner_counts.get(&(channel.to_owned(), name.clone())) == Some(&1);
        if is_unique && is_uuid(owner) && terminal_width().is_some() {
            return (name, String::new());
        }
        (owner.to_owned(), name)
    }
}

fn is_uuid(owner: &str) -> bool {
    owner.parse::<Uuid>().is_ok()
}

/// The word for exactly one owner in a message or a suggested command: the owner's name if possible, or else the id.
pub(super) struct OwnerLabels {
    usable_names: NamesByOwner,
}

impl OwnerLabels {
    /// Reads the labels of these owners in a fixed number of statements.
    pub(super) async fn read(connection: &mut PgConnection, channel: &str, owners: &[&str]) -> Self {
        let owners = owners.iter().map(|owner| (channel, *owner));
        let owners: Vec<_> = owners.filter(|(channel, owner)| may_have_label(channel, owner)).collect();
        let names = receiver_names(connection, &owners).await.unwrap_or_default();
        Self::from_names(connection, names).await
    }

    /// Like [`read`](Self::read), for a caller that has the receivers' names.
    pub(super) async fn from_names(connection: &mut PgConnection, mut names: NamesByOwner) -> Self {
        // A command would take a name that begins with a dash for a flag.
        names.retain(|(channel, owner), name| may_have_label(channel, owner) && !name.starts_with('-'));
        Self { usable_names: unambiguous_names(connection, names).await.unwrap_or_default() }
    }

    pub(super) fn get<'a>(&'a self, channel: &str, owner: &'a str) -> &'a str {
        self.usable_names.get(&(channel.to_owned(), owner.to_owned())).map_or(owner, String::as_str)
    }
}

/// Mail has none, because a person's handle also stands for the owners of her addresses.
fn may_have_label(channel: &str, owner: &str) -> bool {
    is_uuid(owner) && !is_mail(channel)
}

/// The label of a single owner. For several, use [`OwnerLabels`].
pub(crate) async fn owner_label(connection: &mut PgConnection, channel: &str, owner: &str) -> String {
    OwnerLabels::read(connection, channel, &[owner]).await.get(channel, owner).to_owned()
}

/// Lists receivers that share a name, so that an operator can choose one.
pub(crate) fn render_choices(receivers: &[Receiver]) -> String {
    let mut table = Table::new(CHOICE_COLUMNS);
    for Receiver { id, name, url, .. } in receivers {
        // Errors end up in logs, and a query may hold a token.
        let url = url.as_deref().and_then(|url| url.split('?').next()).unwrap_or_default();
        table.push([id.clone(), name.clone(), url.to_owned()]);
    }
    table.render_to_fit().trim_end().to_owned()
}
