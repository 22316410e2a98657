//! The indexes over payloads, metadata and subjects. The planner uses one only if its text is that of the migration
//! `periods`.

use crate::queue::SearchIndex;

pub(super) const REFERENCE: SearchIndex = SearchIndex {
    key: "pg_catalog.lower(d.metadata ->> 'reference')",
    predicate: "(d.metadata ? 'reference') is true",
    is_lower_case: true,
};

/// It also has the addresses in security events, for `erase`.
pub(super) const ADDRESS: SearchIndex = SearchIndex {
    key: "pg_catalog.lower(coalesce(d.payload #>> '{message,address}', d.payload #>> '{subject,user,email}'))",
    predicate: "(d.channel = any ('{email,announcement,ssf_poll,ssf_push}')) is true",
    is_lower_case: true,
};

pub(super) const MESSAGE_ID: SearchIndex = SearchIndex {
    key: "pg_catalog.lower(coalesce(d.metadata ->> 'message_id',
              pg_catalog.substring(pg_catalog.split_part(pg_catalog.replace(pg_catalog.encode(pg_catalog.decode(
                  pg_catalog.substring(pg_catalog.left(d.payload #>> '{message,mime}', 8192), '^(?:[A-Za-z0-9+/]{4})*'),
                  'base64'), 'escape'), pg_catalog.chr(13), ''), pg_catalog.repeat(pg_catalog.chr(10), 2), 1),
                  '(?in)^message-id:[[:space:]]*<([^>]+)>')))",
    predicate: "(d.channel = any ('{email,announcement}') and (d.metadata ? 'message_id' or d.payload -> 'message' ? 'mime')) is true",
    is_lower_case: true,
};

/// It lacks webhooks, and mail whose subject is its owner. Sealed mail to several people stands under the empty key.
pub(super) const SUBJECT: SearchIndex = SearchIndex {
    key: "case when d.channel = any ('{email,announcement}') and d.payload #> '{message,recipients,1}' is not null then ''
               else d.subject end",
    predicate: "case when d.channel = any ('{email,announcement}')
                     then d.subject <> d.owner or d.payload #> '{message,recipients,1}' is not null
                     else d.channel <> 'webhook' and d.subject is not null end",
    is_lower_case: false,
};
