//! Provisioning: keeps copies of the host's accounts and groups in other systems up to date by SCIM 2.0 (RFC 7643, RFC
//! 7644).
//!
//! A host needs this module only for SCIM: to register [`Destinations`], to [`synchronise()`] one, or to build [`Scim`]
//! on its own tables. For the reference domain, [`Postrider::builder`] builds the channel.
//!
//! A *destination* is a SCIM service provider. Each change of an account or a group is recorded as one delivery to each
//! destination that gets it, in the channel [`Scim`], and is in order with the others about the same subject. The
//! delivery names only its [`Subject`]; the sender reads the current state when it sends. A *link* remembers the state
//! of a subject at a destination. It also knows which parts are unknown. So a request contains only what is different
//! or unknown, and there is no request if nothing is. A [comparison](Scim::compare) reads the destination, and marks
//! the wrong links dirty.
//!
//! Accounts and groups belong to the host: see
//! [`ProvisioningDirectory`](crate::identity::directory::ProvisioningDirectory).
//!
#![doc = embed_link!("Postrider::builder")]

/// The examples of the manual are compiled with the documentation's tests.
#[cfg(doctest)]
#[doc = include_str!("../../../docs/scim.md")]
struct Guide;

pub(crate) mod assignment;
mod attempt;
mod attempt_start;
mod authorization;
mod backlog;
mod body;
mod channel;
mod comparison;
mod conflicts;
mod content;
mod creation;
pub(crate) mod destinations;
mod dirty;
pub(crate) mod done;
pub(crate) mod ended_access;
mod failed_revocations;
mod flat_attributes;
mod group_refresh;
mod known;
mod link_proof;
mod links;
mod member_list;
mod open_link;
pub(crate) mod order;
pub(crate) mod other_directory;
mod pace;
mod paging;
mod peer;
mod plan;
mod provision;
mod quirks;
mod reading;
mod receivers;
#[cfg(feature = "embed")]
pub(crate) mod recording;
pub(crate) mod remaining_access;
mod remote_ids;
mod request;
mod request_body;
mod response;
mod send_decision;
mod shared_ids;
mod shown;
mod subject;
mod subject_state;
mod synchronise;
mod tried;
mod writing;

pub use self::channel::{Scim, ScimPayload};
pub use self::comparison::{Action, CompareError, Comparison, ComparisonProgress, Difference, Gap, Repaired};
pub use self::destinations::{ChangeMethod, ScimDestination, change_method, destination, destinations};
pub use self::receivers::{DestinationDetails, DestinationSettings, Destinations};
pub use self::subject::Subject;
pub use self::synchronise::{SynchroniseError, Synchronised, resend, synchronise};

pub(crate) use self::attempt::ScimSender;
#[cfg(feature = "embed")]
pub(crate) use self::authorization::OAuthClients;
pub(crate) use self::synchronise::SynchronisationRequested;

/// If row security hid rows of these, an account would be deleted at the destination, or a member removed.
const REQUIRED_TABLES: &[&str] = &[
    "accounts",
    "email_addresses",
    "group_members",
    "groups",
    "scim_assignments",
    "scim_creations",
    "scim_destinations",
    "scim_links",
    "scim_seen_members",
];

async fn check_row_security(connection: &mut sqlx::PgConnection) -> Result<(), sqlx::Error> {
    use crate::queue::row_security::{RowAccess, check_hidden_rows};
    check_hidden_rows(connection, REQUIRED_TABLES, RowAccess::Read).await?.map_or(Ok(()), |hidden| Err(hidden.into()))
}
