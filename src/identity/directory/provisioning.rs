//! The accounts and groups that the SCIM channel copies to other systems.

use async_trait::async_trait;
use sqlx::PgConnection;
use uuid::Uuid;

use crate::identity::directory::ids::{AccountId, DestinationId, GroupId};
use crate::model::directory::DirectoryTables;

/// An e-mail address of an account.
#[derive(Clone, PartialEq, Eq)]
pub struct ProvisionedEmail {
    /// The address.
    pub address: String,
    /// True for the address to write to. An account has at most one.
    pub is_primary: bool,
}

impl std::fmt::Debug for ProvisionedEmail {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("ProvisionedEmail").field("is_primary", &self.is_primary).finish_non_exhaustive()
    }
}

/// An account in the form that a destination receives.
#[derive(Clone, PartialEq, Eq)]
pub struct ProvisionedUser {
    /// The name that the user signs in with. It is unique among the current accounts.
    pub user_name: String,
    /// Whether the user may sign in.
    pub is_active: bool,
    /// The user's name for display.
    pub display_name: Option<String>,
    /// The verified addresses of the account.
    pub emails: Vec<ProvisionedEmail>,
}

/// A group in the form that a destination receives.
#[derive(Clone, PartialEq, Eq)]
pub struct ProvisionedGroup {
    /// The group's name for display.
    pub name: String,
    /// The group's members, ordered by id.
    pub members: Vec<AccountId>,
}

/// Shows only `is_active`, because the other fields are personal data.
impl std::fmt::Debug for ProvisionedUser {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("ProvisionedUser").field("is_active", &self.is_active).finish_non_exhaustive()
    }
}

/// Shows only the number of members, because names and members are personal data.
impl std::fmt::Debug for ProvisionedGroup {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("ProvisionedGroup").field("members", &self.members.len()).finish_non_exhaustive()
    }
}

/// The host's accounts and groups, as the channel [`Scim`](crate::channels::Scim) reads them.
///
/// The channel reads at each send, so a destination always gets the current data. `None` means that the destination
/// should not have the account or group, so the channel deletes it there.
#[async_trait]
pub trait ProvisioningDirectory: Send + Sync + 'static {
    /// Returns an account in the form that `destination` should have.
    async fn user(
        &self,
        connection: &mut PgConnection,
        destination: DestinationId,
        account: AccountId,
    ) -> Result<Option<ProvisionedUser>, sqlx::Error>;

    /// Returns further attributes of an account for `destination` (RFC 7643 4.1), for example `title`, `name` with
    /// `givenName` and `familyName`, or an extension under its URN. They replace the ones that Postrider makes of
    /// [`ProvisionedUser`]. Without a `name` here, the display name is split at its last space; without a display name,
    /// the user name serves as both. A `password` is sent only when the user is created, and nothing about it is
    /// stored. None by default.
    async fn user_attributes(
        &self,
        connection: &mut PgConnection,
        destination: DestinationId,
        account: AccountId,
    ) -> Result<serde_json::Map<String, serde_json::Value>, sqlx::Error> {
        let _ = (connection, destination, account);
        Ok(serde_json::Map::new())
    }

    /// Returns the `externalId` of the account or group with this id, if that is not the id itself. None by default.
    async fn external_id(&self, connection: &mut PgConnection, id: Uuid) -> Result<Option<String>, sqlx::Error> {
        let _ = (connection, id);
        Ok(None)
    }

    /// The reverse of [`external_id`](Self::external_id): the ids that an account and a group with this `externalId`
    /// have or had. The channel asks if such a resource holds a name that another one needs. None by default.
    async fn ids_of(
        &self,
        connection: &mut PgConnection,
        external_id: &str,
    ) -> Result<Option<(AccountId, GroupId)>, sqlx::Error> {
        let _ = (connection, external_id);
        Ok(None)
    }

    /// Returns a group in the form that `destination` should have.
    async fn group(
        &self,
        connection: &mut PgConnection,
        destination: DestinationId,
        group: GroupId,
    ) -> Result<Option<ProvisionedGroup>, sqlx::Error>;

    /// Returns up to `limit` accounts, ordered by id and starting after `after`.
    async fn accounts(
        &self,
        connection: &mut PgConnection,
        after: Option<AccountId>,
        limit: u32,
    ) -> Result<Vec<AccountId>, sqlx::Error>;

    /// Returns up to `limit` groups, ordered by id and starting after `after`.
    async fn groups(
        &self,
        connection: &mut PgConnection,
        after: Option<GroupId>,
        limit: u32,
    ) -> Result<Vec<GroupId>, sqlx::Error>;

    /// Whether this directory reads Postrider's own tables. Return true if yours only wraps
    /// [`ReferenceDirectory`](crate::identity::ReferenceDirectory). It then shares all deliveries with
    /// `postrider serve`, and the `None` of either ends one. By default, each leaves the other's deliveries alone.
    fn reads_reference_tables(&self) -> bool {
        false
    }

    /// Whether this is `ReferenceDirectory` itself, whose users the channel may read without the methods above. A
    /// wrapper may change what those return, so it must not forward this method.
    #[doc(hidden)]
    fn is_reference_directory(&self) -> bool {
        false
    }
}

impl dyn ProvisioningDirectory {
    pub(crate) fn tables(&self) -> DirectoryTables {
        DirectoryTables::new(self.reads_reference_tables())
    }
}
