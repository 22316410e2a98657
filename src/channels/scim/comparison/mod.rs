//! Compares what a destination really has with the host's accounts and groups, and repairs the differences.
//!
//! A comparison only reads. The host and the deliveries go on meanwhile, so it may be out of date when it ends. The
//! repair therefore sends nothing that the comparison has seen: it marks links [dirty](super::dirty) and records
//! deliveries, which read the host's state in their turn.

mod attributes;
mod comparer;
mod error;
mod memberships;
mod repair;
mod report;
mod unlinked;

use sqlx::PgConnection;

use self::comparer::Comparer;
pub use self::error::CompareError;
pub use self::report::{Action, Comparison, ComparisonProgress, Difference, Gap, Repaired};
use super::attempt::PeerSetupError;
use super::pace::RequestPacer;
use super::peer::RequestPurpose;
use super::{Scim, destination};
use crate::identity::directory::ids::DestinationId;
use crate::queue::Operator;

impl Scim {
    /// Reads all users and groups of a destination, also of a held one, and compares them with the directory's. It
    /// changes nothing, here or there; [`repair`](Self::repair) does.
    ///
    /// With `takeover_by`, it also plans to link the users and groups that carry another provider's `externalId`,
    /// and the groups that have the same name and members of their own.
    ///
    /// It sends one request at a time, within
    /// [`Limits::owner_per_second`](crate::model::limits::Limits::owner_per_second), and waits as long as the
    /// destination asks. Pass a `connection` that is in no transaction, because this can take minutes. `progress` is
    /// called after each page and each group.
    ///
    /// Reading takes about one request for each 100 users, and one for each group. If the destination shows no members,
    /// each group takes at least three. The requests of deliveries come on top of that.
    ///
    /// Only the attributes that Postrider sends are compared, without regard to the case of user names and addresses or
    /// the order of lists. A value that the destination rewrites, such as a name that it shortens, differs every time.
    /// A `userName` that is the user's address does not differ.
    ///
    /// ```no_run
    /// use postrider::Recorder;
    /// use postrider::channels::Scim;
    /// use postrider::channels::scim::{Action, CompareError};
    /// use postrider::identity::DestinationId;
    ///
    /// async fn check(
    ///     scim: &Scim,
    ///     recorder: &Recorder,
    ///     connection: &mut sqlx::PgConnection,
    ///     id: DestinationId,
    /// ) -> Result<(), CompareError> {
    ///     // Pass an operator instead of `None` to plan a takeover.
    ///     let comparison =
    ///         scim.compare(connection, id, None, &mut |progress| println!("{} read", progress.read)).await?;
    ///     println!("{} unmanaged, {} not compared", comparison.count(Action::Unmanaged), comparison.gaps.len());
    ///     let repaired = scim.repair(connection, recorder, &comparison, &mut |_| ()).await?;
    ///     println!("{} changes to send", repaired.recorded);
    ///     Ok(())
    /// }
    /// ```
    ///
    /// # Errors
    /// See [`CompareError`].
    pub async fn compare(
        &self,
        connection: &mut PgConnection,
        id: DestinationId,
        takeover_by: Option<Operator>,
        progress: &mut (dyn FnMut(ComparisonProgress) + Send),
    ) -> Result<Comparison, CompareError> {
        let sender = self.sender.as_ref().ok_or(CompareError::CannotSend)?;
        super::check_row_security(connection).await?;
        let found = destination(connection, id).await?.ok_or(CompareError::NoDestination)?;
        let purpose = RequestPurpose::Comparison(RequestPacer::new(self.limits.owner_per_second));
        let peer = sender.build_peer(&found, purpose).map_err(|setup_error| match setup_error {
            PeerSetupError::Url(error) => CompareError::Url(error),
            PeerSetupError::Secret(error) => CompareError::Secret(error),
        })?;
        let comparison = Comparison::new(id, takeover_by);
        let links_by_name = self.linking_by_name.contains(&id);
        let comparison =
            Comparer::new(connection, &*self.directory, peer, links_by_name, comparison, progress).run().await?;
        // A destination that was removed meanwhile has lost its links, so everything there has looked unmanaged.
        destination(connection, id).await?.ok_or(CompareError::NoDestination)?;
        Ok(comparison)
    }
}
