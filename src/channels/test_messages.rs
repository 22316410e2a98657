//! Test messages for operators: each goes through the queue and the channel like any other, and changes nothing else.

use postrider_actors::DeliveryId;
use serde_json::json;
use sqlx::PgConnection;
use sqlx::postgres::PgDatabaseError;
use sqlx::types::Json;
use uuid::Uuid;

use crate::channels::mail::content::Announcement;
use crate::channels::{EmailMessage, EmailPayload};
use crate::identity::directory::ids::{AccountId, NotificationId};
use crate::queue::TEST_SUBJECT as SUBJECT;

/// The page that test e-mails link to, by default.
pub const PAGE: &str = "https://example.com/";

/// The reason and the next step, if one of Postrider's functions in the database refused an argument.
pub fn refusal(error: &sqlx::Error) -> Option<(&str, Option<&str>)> {
    let refused = error.as_database_error()?.try_downcast_ref::<PgDatabaseError>()?;
    Some((refused.message().strip_prefix("postrider: ")?, refused.hint()))
}

/// Records an e-mail to `address`, from the template `alert`.
///
/// # Errors
/// The address is malformed, no process has served the channel yet, or the database failed.
pub async fn email(connection: &mut PgConnection, address: &str, page: &str) -> Result<DeliveryId, sqlx::Error> {
    let fields = json!({
        "handle": SUBJECT,
        "title": "Test message",
        "text": "Postrider sent this to test the way of its e-mails. You need not do anything.",
        "page": page,
    });
    let id: Uuid = sqlx::query_scalar("select postrider.send_email($1, 'alert', $2, account => $3)")
        .bind(address)
        .bind(fields)
        .bind(SUBJECT)
        .fetch_one(connection)
        .await?;
    Ok(DeliveryId::from_uuid(id))
}

/// Records an e-mail that looks like an announcement, for one address. It enters no inbox.
///
/// # Errors
/// No process has served the channel yet, or the database failed.
pub async fn announcement(
    connection: &mut PgConnection,
    address: &str,
    subject: &str,
    text: &str,
) -> Result<DeliveryId, sqlx::Error> {
    let account = AccountId(Uuid::now_v7());
    let (handle, page) = (SUBJECT.to_owned(), PAGE.to_owned());
    let (subject, text) = (subject.to_owned(), text.to_owned());
    let notice = Box::new(Announcement { handle, subject, text, page, unsubscribe: None }.into());
    let notification = NotificationId(Uuid::now_v7());
    let message = EmailMessage::Notification { notification, address: address.to_owned(), notice };
    let payload = EmailPayload { account, message };
    let id: Uuid = sqlx::query_scalar("select postrider.enqueue('email', $1, $2, $3, subject => $4)")
        .bind(account.to_string())
        .bind(format!("account {account}"))
        .bind(Json(payload))
        .bind(SUBJECT)
        .fetch_one(connection)
        .await?;
    Ok(DeliveryId::from_uuid(id))
}

/// Records a logout of a subject that does not exist, for one registered client.
///
/// # Errors
/// The client has no logout URI, no process has served the channel yet, or the database failed.
pub async fn logout(connection: &mut PgConnection, client: &str) -> Result<DeliveryId, sqlx::Error> {
    sqlx::query("select postrider.log_out($1, client => $2)")
        .bind(SUBJECT)
        .bind(client)
        .execute(&mut *connection)
        .await?;
    let id: Uuid = sqlx::query_scalar(
        "select d.id from postrider.deliveries d
          where d.channel = 'backchannel_logout' and d.owner = $1 and d.subject = $2 and d.ordering_key is null
          order by d.id desc
          limit 1",
    )
    .bind(client)
    .bind(SUBJECT)
    .fetch_one(connection)
    .await?;
    Ok(DeliveryId::from_uuid(id))
}
