//! Converts notices to and from the kind and the facts that a notification's row stores.

use serde::Deserialize;
use serde_json::{Value, json};

use super::RecoveryId;
use crate::identity::directory::{Notice, SecuringStep};

/// Returns the kind and the facts to store for a notice. Never rename a kind, because rows of older releases hold it.
pub(super) fn encode_notice(notice: &Notice) -> (&'static str, Value) {
    match notice {
        Notice::AccountSecured { done } => ("account_secured", json!({ "done": done })),
        Notice::AccountRecovered { undoable } => ("account_recovered", json!({ "recovery": undoable })),
        Notice::AddressReplaced => ("address_replaced", json!({})),
        Notice::AddressRemoved => ("address_removed", json!({})),
        Notice::AddressAdded => ("address_added", json!({})),
        Notice::PasskeyAdded { name } => ("passkey_added", json!({ "name": name })),
        Notice::PasskeyRemoved { name } => ("passkey_removed", json!({ "name": name })),
        Notice::NewSignIn { device } => ("new_sign_in", json!({ "device": device })),
        Notice::Alert { title, text } => ("alert", json!({ "title": title, "text": text })),
    }
}

/// Reads a notice from its row. `undoable` is the recovery that the notice reports, if it can still be undone. The
/// caller passes it because it depends on the current time and not on the row.
pub(super) fn decode_notice(kind: &str, facts: &Value, undoable: Option<RecoveryId>) -> Result<Notice, sqlx::Error> {
    let fact = |name: &str| match facts.get(name) {
        Some(Value::String(text)) => Ok(text.clone()),
        _ => Err(decode_error()),
    };
    Ok(match kind {
        "account_secured" => Notice::AccountSecured { done: decode_securing_steps(facts)? },
        "account_recovered" => Notice::AccountRecovered { undoable },
        "address_replaced" => Notice::AddressReplaced,
        "address_removed" => Notice::AddressRemoved,
        "address_added" => Notice::AddressAdded,
        "passkey_added" => Notice::PasskeyAdded { name: fact("name")? },
        "passkey_removed" => Notice::PasskeyRemoved { name: fact("name")? },
        "new_sign_in" => Notice::NewSignIn { device: fact("device")? },
        "alert" => Notice::Alert { title: fact("title")?, text: fact("text")? },
        _ => return Err(decode_error()),
    })
}

fn decode_securing_steps(facts: &Value) -> Result<Vec<SecuringStep>, sqlx::Error> {
    facts.get("done").and_then(|done| Vec::deserialize(done).ok()).ok_or_else(decode_error)
}

fn decode_error() -> sqlx::Error {
    sqlx::Error::Decode("a notification of a kind that this release does not know".into())
}

#[cfg(test)]
#[allow(clippy::unwrap_used)]
mod tests {
    use super::*;

    #[test]
    fn a_notice_is_read_as_it_was_stored() {
        let text = || "a \"b\" \u{e9}".to_owned();
        let recovery = RecoveryId::generate();
        for notice in [
            Notice::AccountSecured { done: vec![SecuringStep::SessionsEnded, SecuringStep::RecoveriesCancelled] },
            Notice::AccountRecovered { undoable: Some(recovery) },
            Notice::AccountRecovered { undoable: None },
            Notice::AddressReplaced,
            Notice::AddressRemoved,
            Notice::AddressAdded,
            Notice::PasskeyAdded { name: text() },
            Notice::PasskeyRemoved { name: text() },
            Notice::NewSignIn { device: text() },
            Notice::Alert { title: text(), text: "b".into() },
        ] {
            let (kind, facts) = encode_notice(&notice);
            let undoable = if let Notice::AccountRecovered { undoable } = notice { undoable } else { None };
            assert_eq!(decode_notice(kind, &facts, undoable).unwrap(), notice);
        }
        assert!(decode_notice("of_a_newer_release", &json!({}), None).is_err());
        assert!(decode_notice("passkey_added", &json!({ "name": 1 }), None).is_err());
    }
}
