//! Derives security events about credentials from the notices that users receive.

use super::AccountId;
use crate::identity::directory::events::CredentialChanged;
use crate::identity::directory::signals::{Credential, CredentialChange, Initiator};
use crate::identity::directory::{Notice, SecuringStep};

/// Returns the change of credentials that a notice reports, if it reports one.
pub(super) fn change_from_notice(account: AccountId, notice: &Notice) -> Option<CredentialChanged> {
    let (change, by) = match notice {
        Notice::PasskeyAdded { .. } => (CredentialChange::Create, Initiator::User),
        Notice::PasskeyRemoved { .. } => (CredentialChange::Delete, Initiator::User),
        Notice::AccountSecured { done } if done.contains(&SecuringStep::PasskeysRemoved) => {
            (CredentialChange::Delete, Initiator::System)
        }
        _ => return None,
    };
    Some(CredentialChanged { account, credential: Credential::Fido2Platform, change, by })
}
