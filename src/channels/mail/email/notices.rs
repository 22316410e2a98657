//! Turns a notification of the inbox into the content of an e-mail, with the links to its page.

use crate::channels::mail::content::{
    AccountRecovered, AccountSecured, AddressAdded, AddressRemoved, AddressReplaced, Alert, Content, NewSignIn,
    PasskeyAdded, PasskeyRemoved,
};
use crate::channels::mail::links::Pages;
use crate::identity::directory::ids::NotificationId;
use crate::identity::directory::{Notice, NotificationMail};

pub(super) fn build_content(mail: &NotificationMail, notification: NotificationId, pages: &Pages) -> Content {
    let NotificationMail { handle, at, notice, .. } = mail;
    let handle = handle.clone();
    let at = *at;
    let page = pages.notification(notification);
    match notice.clone() {
        Notice::AccountSecured { done } => AccountSecured { handle, at, done, page }.into(),
        Notice::AccountRecovered { undoable } => {
            AccountRecovered { handle, at, page, undo: undoable.map(|recovery| pages.undo(recovery)) }.into()
        }
        Notice::AddressReplaced => AddressReplaced { handle, at, page }.into(),
        Notice::AddressRemoved => AddressRemoved { handle, at, page }.into(),
        Notice::AddressAdded => AddressAdded { handle, at, page }.into(),
        Notice::PasskeyAdded { name } => PasskeyAdded { handle, at, passkey: name, page }.into(),
        Notice::PasskeyRemoved { name } => PasskeyRemoved { handle, at, passkey: name, page }.into(),
        Notice::NewSignIn { device } => NewSignIn { handle, at, device, page }.into(),
        Notice::Alert { title, text } => Alert { handle, title, text, page, alerts: pages.alerts() }.into(),
    }
}

/// A process without pages records only the path of each link, and this puts the base of `pages` before it. `None` if
/// the notice needs a base and there is none.
pub(super) fn complete_links(mut notice: Content, pages: Option<&Pages>) -> Option<Content> {
    let links = match &mut notice {
        Content::AccountRecovered(AccountRecovered { page, undo, .. }) => [Some(page), undo.as_mut()],
        Content::AccountSecured(AccountSecured { page, .. })
        | Content::AddressReplaced(AddressReplaced { page, .. })
        | Content::AddressRemoved(AddressRemoved { page, .. })
        | Content::AddressAdded(AddressAdded { page, .. })
        | Content::PasskeyAdded(PasskeyAdded { page, .. })
        | Content::PasskeyRemoved(PasskeyRemoved { page, .. })
        | Content::NewSignIn(NewSignIn { page, .. })
        | Content::Alert(Alert { page, .. }) => [Some(page), None],
        Content::VerificationLink(_) | Content::RecoveryLink(_) | Content::Announcement(_) => [None, None],
    };
    for path in links.into_iter().flatten().filter(|link| link.starts_with('/')) {
        path.insert_str(0, pages?.home().trim_end_matches('/'));
    }
    Some(notice)
}
