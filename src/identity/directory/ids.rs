//! Typed ids for the rows of the host's tables.

use std::fmt;

use serde::{Deserialize, Serialize};
use uuid::Uuid;

macro_rules! define_id {
    ($(#[$doc:meta])* $name:ident) => {
        $(#[$doc])*
        #[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, PartialOrd, Ord, Serialize, Deserialize, sqlx::Type)]
        #[serde(transparent)]
        #[sqlx(transparent)]
        pub struct $name(pub Uuid);

        impl $name {
            pub(crate) fn generate() -> Self {
                Self(Uuid::now_v7())
            }
        }

        impl fmt::Display for $name {
            fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                self.0.fmt(f)
            }
        }
    };
}

define_id!(
    /// An account.
    AccountId
);
define_id!(
    /// A session.
    SessionId
);
define_id!(
    /// An e-mail address of an account. A replacement address has an id of its own.
    AddressId
);
define_id!(
    /// A recovery, which lets a user back into an account through a link to its primary address.
    RecoveryId
);
define_id!(
    /// A notification in an account's inbox.
    NotificationId
);
define_id!(
    /// An administrator's announcement.
    AnnouncementId
);
define_id!(
    /// A stream of security events to one receiver.
    StreamId
);
define_id!(
    /// A group of accounts.
    GroupId
);
define_id!(
    /// A SCIM destination that receives copies of accounts and groups.
    DestinationId
);
define_id!(
    /// An endpoint that receives webhooks.
    EndpointId
);
