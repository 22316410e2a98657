//! Finds the delivery that a transaction recorded, or says what it recorded instead.

use std::fmt;

use postrider_actors::DeliveryId;
use serde_json::Value;
use sqlx::PgConnection;
use uuid::Uuid;

use crate::model::boxed::BoxFuture;

const MAX_DELIVERIES_IN_ERROR: i64 = 10;

/// A delivery that a test expects. Only what is set is compared.
///
/// ```no_run
/// # use postrider::host::testing::Expected;
/// # async fn test(transaction: &mut sqlx::PgConnection) -> Result<(), Box<dyn std::error::Error>> {
/// let webhook = Expected::in_channel("webhook").about("acme").with(serde_json::json!({ "type": "invoice.paid" }));
/// webhook.recorded(transaction).await?;
/// # Ok(())
/// # }
/// ```
#[derive(Debug, Clone, PartialEq)]
pub struct Expected {
    channel: String,
    owner: Option<String>,
    subject: Option<String>,
    payload: Value,
}

impl Expected {
    /// Expects a delivery in this channel.
    pub fn in_channel(channel: impl Into<String>) -> Self {
        Self { channel: channel.into(), owner: None, subject: None, payload: Value::Object(serde_json::Map::new()) }
    }

    /// Expects this owner: the client id of a logout, or the endpoint's id of a webhook.
    ///
    /// **It does not match an address, your own id of an account, or a customer.** Use [`about`](Self::about) for an
    /// account or a customer. To check an address, read the mail from a [`Mailbox`](crate::local::mailbox::Mailbox).
    pub fn to(self, owner: impl Into<String>) -> Self {
        Self { owner: Some(owner.into()), ..self }
    }

    /// Expects this subject: the account that [`Mail::about`](crate::Mail::about) named, the account of a logout, or
    /// the customer of a webhook.
    pub fn about(self, subject: impl Into<String>) -> Self {
        Self { subject: Some(subject.into()), ..self }
    }

    /// Expects a payload that contains this: an object with at least these members, as PostgreSQL's `@>` compares.
    pub fn with(self, payload: Value) -> Self {
        Self { payload, ..self }
    }

    /// Returns the deliveries that are as expected. Run it in the transaction of the code that you test, and roll back.
    ///
    /// The list is never empty. To assert that there is no delivery, use [`count`](Self::count).
    ///
    /// # Errors
    /// There is none. The message shows what is expected and the latest deliveries that there are. Or the database
    /// failed.
    #[expect(clippy::result_large_err, reason = "hosts match the error's fields, and only their tests call this")]
    pub async fn recorded(&self, connection: &mut PgConnection) -> Result<Vec<DeliveryId>, NotRecorded> {
        let found = self.matching_ids(connection).await?;
        if !found.is_empty() {
            return Ok(found.into_iter().map(DeliveryId::from_uuid).collect());
        }
        let latest = sqlx::query_as(
            "select d.channel, d.owner, d.subject, d.payload from postrider.deliveries d order by d.id desc limit $1",
        );
        let latest = latest.bind(MAX_DELIVERIES_IN_ERROR).fetch_all(connection).await?;
        Err(NotRecorded::Missing { expected: self.clone(), latest: Latest(latest) })
    }

    /// Counts the deliveries that are as expected, in any status. Use it to assert that there is none, because
    /// [`recorded`](Self::recorded) fails then.
    ///
    /// ```
    /// use postrider::host::testing::Expected;
    ///
    /// # async fn test(transaction: &mut sqlx::PgConnection) -> Result<(), sqlx::Error> {
    /// assert_eq!(Expected::in_channel("email").about("42").count(transaction).await?, 0);
    /// # Ok(()) }
    /// ```
    ///
    /// # Errors
    /// The database failed.
    pub async fn count(&self, connection: &mut PgConnection) -> Result<usize, sqlx::Error> {
        Ok(self.matching_ids(connection).await?.len())
    }

    fn matching_ids<'a>(&'a self, connection: &'a mut PgConnection) -> BoxFuture<'a, Result<Vec<Uuid>, sqlx::Error>> {
        let query = sqlx::query_scalar(
            "select d.id from postrider.deliveries d
              where d.channel = $1 and ($2::text is null or d.owner = $2) and ($3::text is null or d.subject = $3)
                and d.payload @> $4
              order by d.id",
        );
        let query = query.bind(&self.channel).bind(&self.owner).bind(&self.subject).bind(&self.payload);
        Box::pin(query.fetch_all(connection))
    }
}

impl fmt::Display for Expected {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let any = |text: &Option<String>| text.clone().unwrap_or_else(|| "any".to_owned());
        write!(f, "{} to {} about {}: {}", self.channel, any(&self.owner), any(&self.subject), self.payload)
    }
}

/// No delivery is as expected.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum NotRecorded {
    /// There may be other deliveries.
    #[error("no delivery is as expected\nexpected: {expected}\n{latest}")]
    Missing {
        /// The delivery that the test expects.
        expected: Expected,
        /// The latest deliveries that there are.
        latest: Latest,
    },
    /// The database failed.
    #[error("cannot look for deliveries: {0}")]
    Database(#[from] sqlx::Error),
}

type DeliverySummaryRow = (String, String, Option<String>, Value);

/// The latest deliveries, for people to read.
#[derive(Debug, Clone, PartialEq)]
pub struct Latest(Vec<DeliverySummaryRow>);

impl fmt::Display for Latest {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if self.0.is_empty() {
            return f.write_str("recorded: nothing");
        }
        for (channel, owner, subject, payload) in &self.0 {
            let subject = subject.as_deref().unwrap_or("nothing");
            writeln!(f, "recorded: {channel} to {owner} about {subject}: {payload}")?;
        }
        Ok(())
    }
}
