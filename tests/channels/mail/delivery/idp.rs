//! An identity provider that uses the reference domain.

use std::ops::Deref;
use std::sync::Arc;

use postrider::identity::directory::Notice;
use postrider::identity::{
    AccountId, AddressId, AnnouncementDraft, AnnouncementId, NotificationId, Reach, RecoveryId, ReferenceDirectory,
    add_address, create_account, draft_announcement, notify, request_recovery, request_verification, send_announcement,
    verify_address,
};

use crate::mail::delivery::fixture::MailFixture;

pub struct Idp(MailFixture);

impl Deref for Idp {
    type Target = MailFixture;

    fn deref(&self) -> &MailFixture {
        &self.0
    }
}

impl Idp {
    pub async fn new() -> Self {
        Self(MailFixture::new(Arc::new(ReferenceDirectory)).await)
    }

    pub async fn account(&self, handle: &str) -> AccountId {
        create_account(&mut *self.pooled().await, handle).await.unwrap()
    }

    /// Adds an unverified address, then deletes every delivery.
    pub async fn unverified(&self, account: AccountId, address: &str) -> AddressId {
        let added = self.unverified_beside(account, address).await;
        self.forget().await;
        added
    }

    /// Adds an unverified address and keeps all deliveries.
    pub async fn unverified_beside(&self, account: AccountId, address: &str) -> AddressId {
        add_address(&mut *self.pooled().await, &self.recorder(), account, address).await.unwrap().committed()
    }

    /// Adds a verified address, then deletes every delivery. An account's first verified address becomes its primary
    /// one.
    pub async fn verified(&self, account: AccountId, address: &str) -> AddressId {
        let id = self.unverified(account, address).await;
        self.ask_to_verify(id).await;
        let token = self.links.keys.verification_token(id);
        verify_address(&mut *self.pooled().await, token.as_str()).await.unwrap();
        self.forget().await;
        id
    }

    /// Creates an account with the primary address `handle` at rcpt.example.
    pub async fn account_with_address(&self, handle: &str) -> (AccountId, AddressId) {
        let account = self.account(handle).await;
        (account, self.verified(account, &format!("{handle}@rcpt.example")).await)
    }

    pub async fn ask_to_verify(&self, address: AddressId) {
        let (recorder, keys) = (self.recorder(), &self.links.keys);
        request_verification(&mut *self.pooled().await, &recorder, keys, address).await.unwrap().committed();
    }

    pub async fn ask_to_recover(&self, account: AccountId) -> RecoveryId {
        let (recorder, keys) = (self.recorder(), &self.links.keys);
        request_recovery(&mut *self.pooled().await, &recorder, keys, account).await.unwrap().committed()
    }

    pub async fn notify(&self, account: AccountId, notice: &Notice) -> NotificationId {
        notify(&mut *self.pooled().await, &self.recorder(), account, notice).await.unwrap().committed()
    }

    pub async fn announce(&self, subject: &str, essential: bool) -> (AnnouncementId, Reach) {
        let mut transaction = self.database.pool().begin().await.unwrap();
        let draft = AnnouncementDraft { subject, text: "It is so.", essential, created_by: "a test" };
        let announcement = draft_announcement(&mut transaction, &draft).await.unwrap();
        let sent = send_announcement(&mut transaction, &self.recorder(), announcement, &mut |_| ()).await.unwrap();
        transaction.commit().await.unwrap();
        (announcement, sent.committed())
    }

    /// Deletes every delivery.
    pub async fn forget(&self) {
        self.database.execute("delete from postrider.deliveries").await;
    }
}
