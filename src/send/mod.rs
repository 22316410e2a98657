//! Records a [`Mail`], a [`WebhookEvent`], a [`Logout`] or a [`SimpleMessage`] in your transaction, with any driver.
//!
//! Every host needs these messages, and the crate's root exports most of them. Pass one to [`Postrider::send`]. Only a
//! process that records without sending needs an [`Outbox`].
//!
//! ```no_run
//! use postrider::send::{Logout, Mail, Outbox, SendError};
//!
//! # async fn reset(outbox: &Outbox, pool: sqlx::PgPool) -> Result<(), SendError> {
//! let mut tx = pool.begin().await?;
//! outbox.send(&mut tx, Mail::new("Your password has changed", "Was it you?").to("ada@example.com")).await?;
//! outbox.send(&mut tx, Logout::client("shop", "https://shop.example/logout").subject(7)).await?;
//! tx.commit().await?;
//! # Ok(()) }
//! ```
//!
#![doc = embed_link!("Postrider::send")]

use sqlx::PgConnection;

#[doc(no_inline)]
pub use postrider_actors::DeliveryId;

#[doc(no_inline)]
pub use crate::channels::logout::record::Logout;
#[doc(no_inline)]
pub use crate::channels::mail::Mail;
use crate::channels::simple::{self, SimpleMessage};
#[doc(no_inline)]
pub use crate::channels::webhook::WebhookEvent;
use crate::keys::seal_key::SealKey;
use crate::keys::signing::{SigningAlgorithm, SigningKey, SigningKeys};
#[doc(no_inline)]
pub use crate::queue::record::refusal::Refusal;
#[doc(no_inline)]
pub use crate::queue::record::statement::Statement;

/// Records messages. It has no connection and no actors, so it also suits a process that leaves sending to another one.
///
/// A process that also sends uses [`Postrider::send`](crate::Postrider::send), which takes the keys from its settings.
///
/// ```no_run
/// use postrider::channels::mail::SealKey;
/// use postrider::send::{Mail, Outbox};
///
/// # async fn host(transaction: &mut sqlx::PgConnection) -> Result<(), Box<dyn std::error::Error>> {
/// let outbox = Outbox::new().with_seal_key(SealKey::from_file("seal.key".as_ref())?);
/// outbox.send(transaction, Mail::new("Your code", "It is 493 817.").to("ada@example.com")).await?;
/// # Ok(()) }
/// ```
#[derive(Debug, Clone, Default)]
pub struct Outbox {
    seal_key: Option<SealKey>,
    algorithm: Option<SigningAlgorithm>,
}

impl Outbox {
    /// An outbox without keys. It stores mail in clear, and asks for logout tokens in ES256.
    pub fn new() -> Self {
        Self::default()
    }

    /// Seals each [`SimpleMessage`], and each mail that has no [key of its own](Mail::sealed). The process that sends
    /// needs the same key.
    #[must_use]
    pub fn with_seal_key(self, key: SealKey) -> Self {
        Self { seal_key: Some(key), ..self }
    }

    /// Gives the algorithm of the first key to each [`Logout::client`] that names none.
    #[must_use]
    pub fn with_signing_keys(self, keys: &SigningKeys) -> Self {
        Self { algorithm: keys.iter().next().map(SigningKey::algorithm), ..self }
    }

    /// Records `message` in your transaction of sqlx 0.9. Returns the id of one delivery for each recipient, endpoint
    /// or client.
    ///
    /// This is one statement. If you drop the future, the message is recorded whole or not at all. A pool is not
    /// accepted, because the message would commit there without your change:
    ///
    /// ```compile_fail,E0308
    /// async fn send(outbox: postrider::send::Outbox, mut pool: sqlx::PgPool, mail: postrider::Mail<'_>) {
    ///     let _ = outbox.send(&mut pool, mail).await;
    /// }
    /// ```
    ///
    /// # Errors
    /// The message was refused, which leaves your transaction usable, or the database failed.
    pub async fn send(
        &self,
        connection: &mut PgConnection,
        message: impl Message,
    ) -> Result<Vec<DeliveryId>, SendError> {
        let statement = message.statement_without_blocking(self).await?;
        let ids = statement.run(connection).await??;
        for delivery in &ids {
            tracing::debug!(target: "postrider::delivery", %delivery, "recorded");
        }
        Ok(ids)
    }

    /// Like [`send`](Self::send), for any other driver: run the statement in your transaction.
    ///
    /// # Errors
    /// The message breaks a rule that the database cannot check. [`Statement::read`] reports the others.
    pub fn statement(&self, message: impl Message) -> Result<Statement, Refusal> {
        message.statement_for(self)
    }
}

/// The reason why [`Outbox::send`] failed.
///
/// ```no_run
/// # async fn host(post: postrider::send::Outbox, welcome: postrider::Mail<'_>, transaction: &mut sqlx::PgConnection)
/// # -> Result<(), Box<dyn std::error::Error>> {
/// match post.send(transaction, welcome).await {
///     Ok(_) => {}
///     // The sign-up can commit without its mail.
///     Err(postrider::SendError::Refused(refusal)) => eprintln!("no welcome mail: {refusal}"),
///     Err(error) => return Err(error.into()),
/// }
/// # Ok(()) }
/// ```
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum SendError {
    /// Nothing was recorded, and your transaction is still usable.
    #[error(transparent)]
    Refused(#[from] Refusal),
    /// Your transaction can no longer commit, for example after a deadlock or a broken connection. Repeat all of it.
    #[error(transparent)]
    Database(#[from] sqlx::Error),
}

/// A [`Mail`], a [`WebhookEvent`], a [`Logout`], or a type of yours that implements [`SimpleMessage`].
pub trait Message: private::IntoStatement + Send {}

impl Message for Mail<'_> {}
impl Message for WebhookEvent<'_> {}
impl Message for Logout {}
impl<M: SimpleMessage> Message for M {}

mod private {
    use super::{Logout, Mail, Outbox, Refusal, SimpleMessage, Statement, WebhookEvent, simple};
    use crate::model::boxed::BoxFuture;

    pub trait IntoStatement {
        fn statement_for(self, outbox: &Outbox) -> Result<Statement, Refusal>;

        /// The same, but a large message is encoded on another thread.
        fn statement_without_blocking<'a>(self, outbox: &'a Outbox) -> BoxFuture<'a, Result<Statement, Refusal>>
        where
            Self: Sized + 'a,
        {
            Box::pin(std::future::ready(self.statement_for(outbox)))
        }
    }

    impl IntoStatement for Mail<'_> {
        fn statement_for(self, outbox: &Outbox) -> Result<Statement, Refusal> {
            self.into_statement(outbox.seal_key.as_ref())
        }

        fn statement_without_blocking<'a>(self, outbox: &'a Outbox) -> BoxFuture<'a, Result<Statement, Refusal>>
        where
            Self: 'a,
        {
            Box::pin(self.encode(outbox.seal_key.as_ref(), |mail, key| mail.into_statement(key)))
        }
    }

    impl IntoStatement for WebhookEvent<'_> {
        fn statement_for(self, _: &Outbox) -> Result<Statement, Refusal> {
            self.into_statement()
        }
    }

    impl<M: SimpleMessage> IntoStatement for M {
        fn statement_for(self, outbox: &Outbox) -> Result<Statement, Refusal> {
            simple::record::build_statement(&self, outbox.seal_key.as_ref())
        }
    }

    impl IntoStatement for Logout {
        fn statement_for(self, outbox: &Outbox) -> Result<Statement, Refusal> {
            self.into_statement(outbox.algorithm)
        }
    }
}
