//! The handle with which a host acts for one webhook customer. The rules are in [`crate::customer`].

mod calls;
mod error;

use postrider_actors::DeliveryId;

pub use self::error::CustomerError;
use super::running::Postrider;
use crate::channels::webhook::{EndpointDetails, EndpointId, EndpointSecret, EndpointSettings};
use crate::customer::{Caller, check_name};
use crate::queue::{Cursor, Filter, Found, Operator, Period};
use crate::receivers::{Change, Changed, Listed, Tested};

/// One customer's webhook endpoints and their deliveries, for the pages on which customers manage them. Get it from
/// [`Postrider::customer`].
///
/// It has the rights of a customer's token in the HTTP API, so you can pass it the ids and URLs of a request unchecked.
/// Another customer's id is [`CustomerError::NotFound`], no URL reaches a private network, and an operator's holds and
/// limits apply. **It does not limit the rate of calls,** so limit that in your routes, most of all for
/// [`test`](Self::test) and [`resend`](Self::resend).
///
/// ```
/// use postrider::channels::webhook::{EndpointId, EndpointSettings};
/// use postrider::{CustomerError, Postrider, queue::Operator};
///
/// async fn add_endpoint(post: &Postrider, user: &Operator, url: &str) -> Result<EndpointId, CustomerError> {
///     post.customer("acme", user)?.add(url, EndpointSettings::default()).await
/// }
/// ```
///
/// Each call commits by itself, on one of four connections that Postrider opens on demand. A customer uses one at a
/// time. A call takes at most 30 s, and goes on if you drop its future. Commit your own transaction first: a call that
/// needs one of its locks is [`CustomerError::Busy`] after 5 s.
///
/// The handle follows a [reload](Postrider::reload), and is cheap to create for each request.
#[derive(Debug, Clone)]
pub struct Customer {
    post: Postrider,
    name: String,
    by: Operator,
}

impl Customer {
    pub(super) fn new(post: &Postrider, name: &str, by: &Operator) -> Result<Self, CustomerError> {
        check_name(name).map_err(CustomerError::from_name)?;
        Ok(Self { post: post.clone(), name: name.to_owned(), by: by.clone() })
    }

    /// Reads the settings for each call, because a reload replaces them.
    fn caller(&self) -> Caller {
        Caller::new(self.post.action_config(), Some(self.name.clone()), self.by.clone())
    }

    /// Adds an endpoint, which gets the customer's events from now on. Leave `settings.customer` and `settings.key`
    /// unset.
    ///
    /// # Errors
    /// - `Invalid`: the URL or a setting is not valid or too long, the URL's address is not public, or the customer
    ///   has an endpoint with this URL and these event types.
    /// - `Forbidden`: an operator holds one of the customer's endpoints separately, or the settings ask for order, for
    ///   more than the operator's rate or for another customer.
    /// - `Conflict`: the customer has as many endpoints as
    ///   [`api_endpoints_per_customer`](crate::Settings::api_endpoints_per_customer) allows.
    pub async fn add(&self, url: &str, settings: EndpointSettings) -> Result<EndpointId, CustomerError> {
        calls::add(self.caller(), url.to_owned(), settings).await
    }

    /// Lists the customer's endpoints, the oldest first. `hold_kind` says who holds one. `held_by` is always `None`,
    /// because it would name an operator.
    ///
    /// ```
    /// # async fn page(customer: postrider::Customer) -> Result<(), postrider::CustomerError> {
    /// for listed in customer.list().await? {
    ///     let endpoint = listed.details.endpoint;
    ///     println!("{} {} {:?}", endpoint.id, endpoint.url, listed.hold_kind);
    /// }
    /// # Ok(()) }
    /// ```
    ///
    /// # Errors
    /// The database is busy or failed.
    pub async fn list(&self) -> Result<Vec<Listed<EndpointDetails>>, CustomerError> {
        calls::list(self.caller()).await
    }

    /// Reads one endpoint, as [`list`](Self::list) shows it.
    ///
    /// # Errors
    /// `NotFound`: the customer has no such endpoint. Every other call with an id can return this too.
    pub async fn get(&self, id: EndpointId) -> Result<Listed<EndpointDetails>, CustomerError> {
        calls::get(self.caller(), id).await
    }

    /// Changes the settings that `change` names, and keeps all others. A value that the endpoint already has always
    /// passes. The customer's pending and failed messages follow a new URL, unless [`Change::keep_waiting`] is set.
    ///
    /// ```
    /// use postrider::channels::webhook::{EndpointId, EndpointSettings};
    /// use postrider::receivers::Change;
    ///
    /// # async fn page(customer: postrider::Customer, id: EndpointId) -> Result<(), postrider::CustomerError> {
    /// let mut change = Change::<EndpointSettings>::default();
    /// change.url = Some("https://hooks.acme.example/new".into());
    /// customer.change(id, change).await?;
    /// # Ok(()) }
    /// ```
    ///
    /// # Errors
    /// - `Invalid`: as for [`add`](Self::add), or stored headers would follow the endpoint to another server.
    /// - `Forbidden`: the change names another customer, changes the order, widens the event types of an ordered
    ///   endpoint, or exceeds the operator's rate.
    pub async fn change(&self, id: EndpointId, change: Change<EndpointSettings>) -> Result<Changed, CustomerError> {
        calls::change(self.caller(), id, change).await
    }

    /// Stops sending to an endpoint. The messages wait for the [release](Self::release), and are cancelled after the
    /// retention of failures. An endpoint that is held already stays so.
    ///
    /// # Errors
    /// The customer has no such endpoint.
    #[doc(alias = "pause")]
    pub async fn hold(&self, id: EndpointId) -> Result<(), CustomerError> {
        calls::hold(self.caller(), id).await
    }

    /// Ends the customer's own hold, or an automatic one. Does nothing if the endpoint is not held.
    ///
    /// # Errors
    /// `Forbidden`: an operator holds the endpoint.
    #[doc(alias = "resume")]
    pub async fn release(&self, id: EndpointId) -> Result<(), CustomerError> {
        calls::release(self.caller(), id).await
    }

    /// Removes an endpoint, and cancels its pending and failed deliveries. More than 1,000 are cancelled in steps, so
    /// repeat a call that was `Busy`.
    ///
    /// # Errors
    /// `Forbidden`: an operator holds the endpoint separately, and not the whole customer.
    pub async fn remove(&self, id: EndpointId) -> Result<(), CustomerError> {
        calls::remove(self.caller(), id).await
    }

    /// Sends an event of the type `postrider.test`, and waits up to 15 s for its first attempt. The message passes the
    /// customer's own hold and an automatic one. If the endpoint does not accept it, it is cancelled.
    ///
    /// ```
    /// use postrider::receivers::Tested;
    ///
    /// # async fn page(customer: postrider::Customer, id: postrider::channels::webhook::EndpointId) -> Result<(), postrider::CustomerError> {
    /// match customer.test(id).await? {
    ///     Tested::Accepted => println!("It works."),
    ///     Tested::NotAccepted { error, meaning } => println!("{}", meaning.unwrap_or(error)),
    ///     Tested::NotSent => println!("The message still waits."),
    /// }
    /// # Ok(()) }
    /// ```
    ///
    /// # Errors
    /// - `Forbidden`: an operator holds the endpoint.
    /// - `Conflict`: an operator holds all webhooks.
    /// - `Busy`: the message may have been recorded, and is then retried like any other.
    pub async fn test(&self, id: EndpointId) -> Result<Tested, CustomerError> {
        calls::test(self.caller(), id).await
    }

    /// The secret that the endpoint verifies messages with.
    ///
    /// # Errors
    /// `Conflict`: this process lacks the [`webhook_key`](crate::Settings::webhook_key) that signs the messages.
    pub async fn secret(&self, id: EndpointId) -> Result<EndpointSecret, CustomerError> {
        calls::secret(self.caller(), id).await
    }

    /// Gives the endpoint a new secret, and returns it. For a day, messages are signed with the old one too.
    ///
    /// # Errors
    /// `Conflict`: as for [`secret`](Self::secret), or the secret was rotated ten times within a day.
    pub async fn rotate(&self, id: EndpointId) -> Result<EndpointSecret, CustomerError> {
        calls::rotate(self.caller(), id).await
    }

    /// Sends the endpoint's failed messages again that were recorded in `period`, and returns their number. They go to
    /// its current URL, and so do the pending messages of the period. `Period::default()` means all.
    ///
    /// # Errors
    /// The customer has no such endpoint.
    pub async fn replay(&self, id: EndpointId, period: Period) -> Result<usize, CustomerError> {
        calls::replay(self.caller(), id, period).await
    }

    /// Lists up to `limit` of the customer's deliveries that match `filter`, the newest first. The pages are those of
    /// [`queue::page`](crate::queue::page). `filter.owner` is the id of an endpoint.
    ///
    /// The list has no deliveries of removed endpoints, and none that were recorded while an endpoint had another
    /// customer. A row has no `dedup_key`, and no metadata but its [reference](crate::queue::DeliveryRow::reference).
    ///
    /// ```
    /// use postrider::queue::Filter;
    ///
    /// # async fn print_all(customer: postrider::Customer) -> Result<(), postrider::CustomerError> {
    /// let mut after = None;
    /// loop {
    ///     let found = customer.deliveries(&Filter::default(), after, 50).await?;
    ///     for row in &found.rows {
    ///         println!("{} {}", row.id, row.status);
    ///     }
    ///     after = found.next_cursor();
    ///     if after.is_none() {
    ///         break;
    ///     }
    /// }
    /// # Ok(()) }
    /// ```
    ///
    /// # Errors
    /// - `NotFound`: `filter.owner` is no endpoint of the customer.
    /// - `Invalid`: `limit` is not from 1 to 100.
    pub async fn deliveries(&self, filter: &Filter, after: Option<Cursor>, limit: u32) -> Result<Found, CustomerError> {
        calls::search(self.caller(), filter.clone(), after, limit).await
    }

    /// The body of a delivery, as JSON text with the members `type`, `timestamp` and `data`.
    ///
    /// # Errors
    /// The customer has no such delivery.
    pub async fn payload(&self, id: DeliveryId) -> Result<String, CustomerError> {
        calls::payload(self.caller(), id).await
    }

    /// Sends a delivery again, to the endpoint's current URL. One that has failed or waits for a retry is due at once,
    /// and keeps its id. One that has succeeded is copied under a new id, so that the receiver does not ignore it.
    /// Returns the id that is sent.
    ///
    /// # Errors
    /// - `Forbidden`: the delivery was cancelled.
    /// - `Conflict`: the first attempt has not ended, or the delivery has succeeded and is ordered.
    #[doc(alias = "retry")]
    pub async fn resend(&self, id: DeliveryId) -> Result<DeliveryId, CustomerError> {
        calls::resend(self.caller(), id).await
    }

    /// Cancels a pending or failed delivery, such as one that blocks an ordered endpoint. The customer cannot undo
    /// this.
    ///
    /// # Errors
    /// `Conflict`: the delivery has succeeded, or is cancelled already.
    pub async fn cancel(&self, id: DeliveryId) -> Result<(), CustomerError> {
        calls::cancel(self.caller(), id).await
    }
}
