//! The deliveries that events cause.

use sqlx::PgConnection;

use super::notices::build_content;
use super::payload::{EmailMessage, EmailPayload};
use crate::channels::mail::links::Pages;
use crate::channels::origin::{tables_for_event, with_directory_mark};
use crate::identity::directory::Directory;
use crate::identity::directory::events::{Notified, RecoveryRequested, VerificationRequested};
use crate::identity::directory::ids::{AccountId, AddressId};
use crate::model::delivery::{InvalidDelivery, NewDelivery};
use crate::model::event::Occurred;
use crate::model::event::RecordError;

pub(crate) async fn deliveries_for_event(
    directory: &dyn Directory,
    pages: &Pages,
    connection: &mut PgConnection,
    event: &Occurred<'_>,
) -> Result<Vec<NewDelivery>, RecordError> {
    if let Some(VerificationRequested { account, address }) = event.of().copied() {
        let message = EmailMessage::VerificationLink { address };
        let link = build_delivery(account, address, message)?.about(address.to_string())?;
        return Ok(vec![with_directory_mark(link, tables_for_event(event, directory.tables()))?]);
    }
    if let Some(RecoveryRequested { account, recovery, address }) = event.of().copied() {
        let message = EmailMessage::RecoveryLink { recovery, address };
        let link = build_delivery(account, address, message)?.about(recovery.to_string())?;
        return Ok(vec![with_directory_mark(link, tables_for_event(event, directory.tables()))?]);
    }

    let Some(Notified { notification, .. }) = event.of().copied() else { return Ok(Vec::new()) };
    let Some(mail) = directory.notification(connection, notification).await? else { return Ok(Vec::new()) };

    let content = build_content(&mail, notification, pages);
    let mut deliveries = Vec::with_capacity(mail.addressees.len());
    for to in mail.addressees {
        let notice = Box::new(content.clone());
        let message = EmailMessage::Notification { notification, address: to.address, notice };
        deliveries.push(build_delivery(mail.account, to.address_id, message)?.about(notification.to_string())?);
    }
    Ok(deliveries)
}

/// The destination names the account and the address's id, never the address.
fn build_delivery(
    account: AccountId,
    address: AddressId,
    message: EmailMessage,
) -> Result<NewDelivery, InvalidDelivery> {
    let payload = EmailPayload { account, message };
    NewDelivery::new(account.to_string(), format!("account {account} address {address}"), &payload)
}
