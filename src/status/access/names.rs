//! Gives the best name that is known for a user or group: its name in Postrider's tables, or else the host's id, or
//! else its id at the destination.

use std::collections::HashMap;

use sqlx::PgConnection;
use uuid::Uuid;

use crate::channels::scim::remaining_access::{AccessHolder, AccessHolders, OverdueChange, if_readable};

const MAX_NAME_CHARS: usize = 100;

pub(super) struct Name {
    pub(super) text: String,
    /// The name as it follows "the user" or "the group".
    pub(super) words: String,
}

pub(super) struct Names {
    /// The accounts of former members, by destination and remote id.
    members: HashMap<(Uuid, String), Uuid>,
    /// The names in Postrider's own tables, and the host's ids of removed accounts and groups.
    own: HashMap<Uuid, String>,
}

impl Names {
    pub(super) async fn read(connection: &mut PgConnection, found: &AccessHolders) -> Result<Self, sqlx::Error> {
        let change_of = |holder: &AccessHolder| &found.changes[holder.change];
        let members =
            found.holders.iter().filter_map(|holder| Some((change_of(holder).destination, holder.member.as_deref()?)));
        let members = if_readable(read_accounts_of_members(connection, members.unzip()).await)?.unwrap_or_default();

        let subjects = found.holders.iter().map(|holder| change_of(holder).subject).chain(members.values().copied());
        let current = if_readable(read_current_names(connection, subjects.collect()).await)?.unwrap_or_default();
        let removed = found.changes.iter().filter_map(|change| Some((change.subject, change.external_id.clone()?)));
        Ok(Self { members, own: removed.chain(current).collect() })
    }

    pub(super) fn of_subject(&self, change: &OverdueChange) -> Name {
        self.find(change, change.subject, change.link.remote_id.as_deref())
    }

    pub(super) fn of_member(&self, change: &OverdueChange, remote_id: &str) -> Name {
        match self.members.get(&(change.destination, remote_id.to_owned())) {
            Some(account) => self.find(change, *account, Some(remote_id)),
            None => Name::remote(remote_id),
        }
    }

    /// A host's directory knows a subject by its UUID. With Postrider's own tables, the host may never have seen that.
    fn find(&self, change: &OverdueChange, subject: Uuid, remote_id: Option<&str>) -> Name {
        match (self.own.get(&subject), remote_id) {
            (Some(name), _) => Name::own(name),
            (None, None) => Name::own(&subject.to_string()),
            (None, Some(remote_id)) if change.is_in_own_tables => Name::remote(remote_id),
            (None, Some(remote_id)) => {
                let Name { text, words } = Name::own(&subject.to_string());
                Name { text, words: format!("{words} {}", Name::remote(remote_id).words) }
            }
        }
    }
}

impl Name {
    fn own(text: &str) -> Self {
        Self { text: text.to_owned(), words: quote(text) }
    }

    fn remote(id: &str) -> Self {
        Self { text: id.to_owned(), words: format!("with the id {} at the destination", quote(id)) }
    }
}

fn quote(text: &str) -> String {
    match text.char_indices().nth(MAX_NAME_CHARS) {
        Some((end, _)) => format!("“{}…”", &text[..end]),
        None => format!("“{text}”"),
    }
}

async fn read_accounts_of_members(
    connection: &mut PgConnection,
    (destinations, remote_ids): (Vec<Uuid>, Vec<&str>),
) -> Result<HashMap<(Uuid, String), Uuid>, sqlx::Error> {
    let links: Vec<(Uuid, String, Uuid)> = sqlx::query_as(
        "select l.destination_id, l.remote_id, l.subject
           from unnest($1::uuid[], $2::text[]) as m (destination, remote_id)
           join postrider_identity.scim_links l
             on l.destination_id = m.destination and l.remote_id = m.remote_id and l.kind = 'user'",
    )
    .bind(destinations)
    .bind(remote_ids)
    .persistent(false)
    .fetch_all(connection)
    .await?;
    Ok(links.into_iter().map(|(destination, remote_id, account)| ((destination, remote_id), account)).collect())
}

async fn read_current_names(connection: &mut PgConnection, ids: Vec<Uuid>) -> Result<Vec<(Uuid, String)>, sqlx::Error> {
    sqlx::query_as(
        "select a.id, a.handle from postrider_identity.accounts a where a.id = any ($1)
          union all
         select g.id, g.name from postrider_identity.groups g where g.id = any ($1)",
    )
    .bind(ids)
    .persistent(false)
    .fetch_all(connection)
    .await
}
