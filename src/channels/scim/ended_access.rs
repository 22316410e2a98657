//! Deliveries are deleted after a week, and an auditor asks a year later. So each confirmed end of access gets an entry
//! in `postrider.events`, with ids but without names or addresses.
//!
//! The entry is written just before the link that forgets the access. A crash in between repeats the entry, and never
//! loses it. The outcome would be too late, because an attempt stores its link several times.

use postrider_actors::Lease;
use serde_json::json;
use sqlx::PgConnection;

use super::remote_ids::RemoteIds;
use super::subject::Subject;

/// The kind of the entries.
pub(crate) const ACCESS_ENDED: &str = "access_ended";

/// An end of access that an attempt has confirmed.
#[derive(Debug, Clone)]
pub(super) struct EndedAccess {
    pub(super) ending: Ending,
    /// Whether the destination has shown the result. Otherwise it has only accepted the request.
    pub(super) is_read_back: bool,
}

#[derive(Debug, Clone)]
pub(super) enum Ending {
    Disabled,
    Deleted,
    /// The remote ids of the users who are no longer in the group.
    LeftGroup(RemoteIds),
}

/// The link whose attempt has confirmed an end of access.
pub(super) struct Witness<'a> {
    pub(super) lease: &'a Lease,
    pub(super) subject: Subject,
    /// The host's id of `subject`, as far as the attempt knows it.
    pub(super) external_id: &'a str,
    /// Whether the accounts are in Postrider's own tables, which have the host's ids.
    pub(super) has_own_tables: bool,
}

/// Inserts an entry for the account `$2`, or for each user with one of the remote ids `$3`. `$1` is the destination,
/// and `$4` has the members that all entries share. `$5` is the host's id of `$2`. `$stored_id` selects that of any
/// account `a`; after its removal, only a delivery has it. An id that may be an address is left out.
macro_rules! insert_entries_sql {
    ($stored_id:literal) => {
        concat!(
            "insert into postrider.events (id, kind, payload)
             select postrider.new_id(), $6, jsonb_strip_nulls($4 || jsonb_build_object(
                        'owner_name', (select d.name from postrider_identity.scim_destinations d where d.id = $1::uuid),
                        'account_id', a.id, 'account', case when strpos(host.id, '@') = 0 then host.id end))
               from (select $2::uuid where $2 is not null
                      union all
                     select l.subject from postrider_identity.scim_links l
                      where l.destination_id = (select $1::uuid) and l.remote_id = any (string_to_array($3, E'\\n'))
                        and l.kind = 'user') as a (id)
              cross join lateral (
                    select coalesce(case when $2 is not null then nullif($5, a.id::text) end, ",
            $stored_id,
            ", (select d.payload ->> 'external_id' from postrider.deliveries d
                             where d.channel = 'scim' and d.owner = $1::text and d.subject = a.id::text
                               and d.status in ('pending', 'failed') and d.payload ? 'external_id'
                             limit 1),
                           a.id::text)
                    offset 0) as host (id)"
        )
    };
}

impl Witness<'_> {
    /// The UUID stands in for an id that may be an address.
    fn group_id(&self) -> String {
        if self.external_id.contains('@') { self.subject.id().to_string() } else { self.external_id.to_owned() }
    }

    pub(super) async fn store(&self, connection: &mut PgConnection, ended: &EndedAccess) -> Result<(), sqlx::Error> {
        let (account, members, what) = match &ended.ending {
            Ending::Disabled => (Some(self.subject.id()), None, "disabled"),
            Ending::Deleted => (Some(self.subject.id()), None, "deleted"),
            Ending::LeftGroup(members) => (None, Some(members.lines()), "left_group"),
        };
        let shared = json!({
            "channel": self.lease.delivery.channel.as_str(),
            "owner": self.lease.delivery.owner,
            "ended": what,
            "group": members.as_ref().map(|_| self.group_id()),
            "evidence": if ended.is_read_back { "read_back" } else { "believed" },
            "delivery": self.lease.delivery.id.as_uuid(),
        });

        // A host with its own directory may have no privileges on the accounts.
        let insert = if self.has_own_tables {
            insert_entries_sql!("(select own.external_id from postrider_identity.accounts own where own.id = a.id)")
        } else {
            insert_entries_sql!("null")
        };
        let insert = sqlx::query(insert).bind(&self.lease.delivery.owner).bind(account).bind(members).bind(shared);
        insert.bind(self.external_id).bind(ACCESS_ENDED).persistent(false).execute(connection).await.map(drop)
    }
}
