//! The directory's answers about missing rows and about a row that it cannot read.

use postrider::identity::directory::{Directory, Notice, ProvisioningDirectory};
use postrider::identity::{
    AccountId, AddressId, AnnouncementId, NotificationId, RecoveryId, ReferenceDirectory, notify,
};
use uuid::Uuid;

use crate::identity::fixture::IdentityFixture;

#[tokio::test]
async fn directory_lookups_of_unknown_ids_find_no_recipient() {
    let world = IdentityFixture::new().await;
    let mut connection = world.connect().await;
    let id = Uuid::now_v7();
    let directory = ReferenceDirectory;
    assert_eq!(directory.verification(&mut connection, AccountId(id), AddressId(id)).await.unwrap(), None);
    assert_eq!(directory.recovery(&mut connection, RecoveryId(id), AddressId(id)).await.unwrap(), None);
    assert_eq!(directory.notification(&mut connection, NotificationId(id)).await.unwrap(), None);
    assert_eq!(directory.announcement(&mut connection, AnnouncementId(id), AccountId(id)).await.unwrap(), None);
    let page = directory.announcement_recipients(&mut connection, AnnouncementId(id), None, 10).await.unwrap();
    assert!(page.is_empty());
    directory.unsubscribe(&mut connection, AccountId(id)).await.unwrap();
}

/// A release can read every notification that it records. If a row was tampered with, recording fails, so that no wrong
/// message is sent.
#[tokio::test]
async fn a_notification_of_a_kind_that_nobody_knows_is_an_error_and_shows_nothing_of_it() {
    let world = IdentityFixture::new().await;
    let (account, _) = world.account_at("alice@a.example").await;
    let mut connection = world.connect().await;
    let notice = Notice::Alert { title: "secret".into(), text: "secret".into() };
    let id = notify(&mut connection, &world.recorder, account, &notice).await.unwrap().committed();
    world.database.execute("update postrider_identity.notifications set kind = 'secret_kind'").await;
    let error = ReferenceDirectory.notification(&mut connection, id).await.unwrap_err();
    assert!(!format!("{error} {error:?}").contains("secret"), "{error:?}");
}

#[tokio::test]
async fn an_id_of_the_host_leads_to_its_account_and_its_group() {
    let database = support::database().await;
    let connection = &mut database.connect().await;
    let put = "select postrider.put_account('7', 'ida'), postrider.put_group('7', 'millers')";
    sqlx::raw_sql(put).execute(&mut *connection).await.unwrap();
    let stored = "select a.id, g.id from postrider_identity.accounts a, postrider_identity.groups g";
    let stored = sqlx::query_as(stored).fetch_one(&mut *connection).await.unwrap();
    assert_eq!(ReferenceDirectory.ids_of(connection, "7").await.unwrap(), Some(stored));
}
