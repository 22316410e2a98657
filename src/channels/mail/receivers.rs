//! The names of recipients, and test e-mails.

use async_trait::async_trait;
use postrider_actors::DeliveryId;
use serde_json::json;
use sqlx::PgConnection;
use uuid::Uuid;

use crate::channels::mail::content::{Alert, Announcement};
use crate::channels::mail::{EmailMessage, EmailPayload};
use crate::identity::directory::ids::{AccountId, NotificationId};
use crate::model::names;
use crate::queue::TEST_SUBJECT as SUBJECT;
use crate::queue::record::{Refusal, Statement};
use crate::receivers::{ReceiverError, Receivers};

/// The page that test e-mails link to, by default.
pub const TEST_PAGE: &str = "https://example.com/";

/// The accounts of the reference domain, named by their handles.
pub(crate) struct MailReceivers;

#[async_trait]
impl Receivers for MailReceivers {
    fn channels(&self) -> &'static [&'static str] {
        &[names::EMAIL, names::ANNOUNCEMENT]
    }

    fn table(&self) -> &'static str {
        "postrider_identity.accounts"
    }

    fn select(&self) -> &'static str {
        "select a.id::text, a.handle, null::text, c.name
           from postrider_identity.accounts a, (values ('email'), ('announcement')) c (name)
          where a.id = any ($2) or a.handle = $3"
    }

    fn tests_addresses(&self) -> bool {
        true
    }

    async fn record_test(&self, connection: &mut PgConnection, to: &str) -> Result<DeliveryId, ReceiverError> {
        Ok(send_test(connection, to, TEST_PAGE).await?)
    }
}

pub(crate) fn test_content(page: &str) -> Alert {
    Alert {
        handle: SUBJECT.to_owned(),
        title: "Test message".to_owned(),
        text: "Postrider sent this to test the way of its e-mails. You need not do anything.".to_owned(),
        page: page.to_owned(),
        alerts: None,
    }
}

/// Records an e-mail to `address`, from the template `alert`.
///
/// # Errors
/// The address is malformed, or the database failed.
pub async fn send_test(connection: &mut PgConnection, address: &str, page: &str) -> Result<DeliveryId, sqlx::Error> {
    let Alert { handle, title, text, page, .. } = test_content(page);
    let fields = json!({ "handle": handle, "title": title, "text": text, "page": page });
    let sql = "select postrider.try_call(parameters => array[$1::pg_catalog.text], statement => '
        select jsonb_build_array(postrider.send_email(
                   address => m.address, template => ''alert'', fields => m.fields, account => m.account))
          from json_to_record($1[1]::json) as m (address text, fields jsonb, account text)')::pg_catalog.text as result";
    let arguments = json!({ "address": address, "fields": fields, "account": SUBJECT });
    let statement = Refusal::check_no_nul([address]).and_then(|()| Statement::new(sql, &arguments));
    record_one(connection, statement).await
}

/// Records an e-mail that looks like an announcement, for one address. It enters no inbox.
///
/// # Errors
/// The database failed.
pub async fn send_test_announcement(
    connection: &mut PgConnection,
    address: &str,
    subject: &str,
    text: &str,
) -> Result<DeliveryId, sqlx::Error> {
    let account = AccountId(Uuid::now_v7());
    let handle = SUBJECT.to_owned();
    let page = String::new();
    let subject = subject.to_owned();
    let text = text.to_owned();
    let notice = Box::new(Announcement { handle, subject, text, page, unsubscribe: None }.into());
    let notification = NotificationId(Uuid::now_v7());
    let message = EmailMessage::Notification { notification, address: address.to_owned(), notice };
    let payload = EmailPayload { account, message };
    let sql = "select postrider.try_call(parameters => array[$1::pg_catalog.text], statement => '
        select jsonb_build_array(postrider.enqueue(
                   channel => ''email'', owner => m.owner, destination => ''account '' || m.owner, payload => m.payload,
                   subject => m.subject))
          from json_to_record($1[1]::json) as m (owner text, payload jsonb, subject text)')::pg_catalog.text as result";
    let arguments = json!({ "owner": account.to_string(), "payload": payload, "subject": SUBJECT });
    record_one(connection, Statement::new(sql, &arguments)).await
}

async fn record_one(
    connection: &mut PgConnection,
    statement: Result<Statement, Refusal>,
) -> Result<DeliveryId, sqlx::Error> {
    let statement = statement.map_err(Refusal::into_sqlx_error)?;
    let mut ids = statement.run(connection).await?.map_err(Refusal::into_sqlx_error)?;
    ids.pop().ok_or(sqlx::Error::RowNotFound)
}
