//! Checks that the receivers in the database have their secrets and signing keys.

use sqlx::PgConnection;

use super::check::CheckResult;
use crate::channels::scim::{OAuthClients, destinations};
use crate::channels::webhook::WebhookKey;
use crate::channels::webhook::key_check::WebhookKeyCheck;
use crate::identity::{clients, streams};
use crate::keys::secrets::{SecretError, SecretRef, Secrets};
use crate::keys::signing::SigningKeys;

const MAX_LISTED_RECEIVERS: usize = 5;

/// Reads the secret of each receiver that is switched on. A receiver without one gets nothing, and all others do.
pub async fn check_secrets(
    connection: &mut PgConnection,
    secrets: &dyn Secrets,
) -> Result<Vec<CheckResult>, sqlx::Error> {
    if !crate::queue::has_identity_schema(connection).await? {
        return Ok(Vec::new());
    }
    let destinations = destinations(&mut *connection).await?.into_iter().filter(|destination| !destination.is_paused);
    let mut used: Vec<UsedSecret> = destinations
        .map(|destination| UsedSecret {
            receiver: format!("SCIM destination {}", destination.name),
            secret: destination.secret,
            is_for_scim: true,
        })
        .collect();
    for stream in streams(connection).await?.into_iter().filter(|stream| stream.status == "enabled") {
        // A receiver that set up its own stream has no secret in a store.
        let stored = stream.secret.filter(|secret| !secret.starts_with("receiver:"));
        if let Some(secret) = stored.and_then(|secret| secret.parse().ok()) {
            used.push(UsedSecret {
                receiver: format!("event stream of {}", stream.receiver),
                secret,
                is_for_scim: false,
            });
        }
    }
    Ok((!used.is_empty()).then(|| check_secrets_resolve(&used, secrets)).into_iter().collect())
}

struct UsedSecret {
    receiver: String,
    secret: SecretRef,
    is_for_scim: bool,
}

fn check_secrets_resolve(used: &[UsedSecret], secrets: &dyn Secrets) -> CheckResult {
    const CHECK_NAME: &str = "secrets";
    let missing = |UsedSecret { receiver, secret, is_for_scim }: &UsedSecret| {
        let error = if *is_for_scim {
            OAuthClients::default().resolve(secrets, secret).err()?
        } else {
            secrets.resolve(secret).and_then(|text| text.authorization_header()).err()?
        };
        let cause = match &error {
            SecretError::NotConfigured if secret.as_str().starts_with("oauth:") => "only SCIM takes oauth:".to_owned(),
            SecretError::NotConfigured => "no folder of secrets is set".to_owned(),
            _ => error.to_string(),
        };
        Some(format!("{receiver} ({secret}): {cause}"))
    };
    let missing: Vec<String> = used.iter().filter_map(missing).collect();
    if missing.is_empty() {
        return CheckResult::pass(CHECK_NAME, format!("{} can be read", used.len()));
    }
    let others = missing.len().saturating_sub(MAX_LISTED_RECEIVERS);
    let more = if others > 0 { format!("; and {others} more") } else { String::new() };
    CheckResult::warn(
        CHECK_NAME,
        format!("deliveries to some receivers wait: {}{more}", missing[..missing.len() - others].join("; ")),
        "put each secret into a file in the folder of --secrets (POSTRIDER_SECRETS), as its only line",
    )
}

/// Compares `key` with the endpoints and with the keys of earlier starts. Returns no result if the key fits.
pub async fn check_webhook_key(
    connection: &mut PgConnection,
    key: &WebhookKey,
) -> Result<Vec<CheckResult>, sqlx::Error> {
    Ok(Vec::from_iter(judge_webhook_key(&WebhookKeyCheck::read(connection, key).await?)))
}

/// `None` if the key fits.
pub(super) fn judge_webhook_key(check: &WebhookKeyCheck) -> Option<CheckResult> {
    const CHECK_NAME: &str = "webhook key";
    const FIX_HINT: &str = "add the --webhook-key that `serve` has or had; remove an old key only after \
                        `postrider webhooks reseal --webhook-key NEW --webhook-key OLD`; if the old key is lost, \
                        run `postrider webhooks secret CUSTOMER --webhook-key NEW --new-key`, or in Rust \
                        call webhook::confirm_key";

    // `derived` counts the endpoints whose secret is derived from a key, and so changes with it without any error.
    let &WebhookKeyCheck { undecryptable, derived, lacks_previous_key, is_unknown, .. } = check;
    let consequence = if check.is_wrong() { ", so no webhook is sent with this key" } else { "" };

    Some(if undecryptable > 0 {
        CheckResult::fail(
            CHECK_NAME,
            format!("it does not open the secret or headers of at least {undecryptable} of the endpoints{consequence}"),
            FIX_HINT,
        )
    } else if check.is_wrong() {
        CheckResult::fail(
            CHECK_NAME,
            format!("at least {derived} of the endpoints have secrets from another key{consequence}"),
            FIX_HINT,
        )
    } else if is_unknown {
        CheckResult::warn(CHECK_NAME, "the last start had another key", FIX_HINT)
    } else if lacks_previous_key && derived > 0 {
        // Nothing records from which key a receiver got its secret.
        CheckResult::warn(
            CHECK_NAME,
            format!("the last start had a further key, which at least {derived} of the endpoints may still need"),
            FIX_HINT,
        )
    } else {
        return None;
    })
}

/// Names the clients, and the streams if `with_streams`, whose algorithm none of the keys has.
pub async fn check_signing_algorithms(
    connection: &mut PgConnection,
    keys: &SigningKeys,
    with_streams: bool,
) -> Result<CheckResult, sqlx::Error> {
    const CHECK_NAME: &str = "algorithms";
    let logout_clients =
        clients(connection).await?.into_iter().filter(|client| client.backchannel_logout_uri.is_some());
    let mut needs: Vec<_> = logout_clients.map(|client| (format!("client {}", client.id), client.algorithm)).collect();
    let streams = streams(connection).await?.into_iter().filter(|stream| with_streams && stream.status != "disabled");
    needs.extend(streams.map(|stream| (format!("event stream of {}", stream.receiver), stream.algorithm)));
    needs.retain(|(_, needed)| keys.iter().all(|key| key.algorithm().as_str() != needed));
    let Some((_, first)) = needs.first() else {
        return Ok(CheckResult::pass(CHECK_NAME, "each receiver has a signing key"));
    };
    let named: Vec<String> =
        needs.iter().take(MAX_LISTED_RECEIVERS).map(|(receiver, needed)| format!("{receiver} ({needed})")).collect();
    Ok(CheckResult::fail(
        CHECK_NAME,
        format!("no signing key fits {} of the receivers, so their deliveries wait: {}", needs.len(), named.join(", ")),
        format!(
            "add a --signing-key from `postrider keys generate --algorithm {first} FILE`, or set the receiver's --algorithm"
        ),
    ))
}

#[cfg(test)]
#[allow(clippy::unwrap_used)]
mod tests {
    use crate::keys::secrets::LocalSecrets;

    use super::super::check::CheckVerdict;
    use super::*;

    #[test]
    fn a_secret_that_cannot_be_read_is_named_with_its_receiver_and_the_cause() {
        let folder = support::temp_dir();
        std::fs::create_dir_all(folder.path().join("okta")).unwrap();
        std::fs::write(folder.path().join("slack"), "Bearer x").unwrap();
        let used = ["slack", "okta", "aws"].map(|name| UsedSecret {
            receiver: name.to_uppercase(),
            secret: format!("file:{name}").parse().unwrap(),
            is_for_scim: true,
        });
        let check = check_secrets_resolve(&used, &LocalSecrets::new(Some(folder.path().to_owned())));
        assert_eq!(check.verdict, CheckVerdict::Warn);
        for part in ["OKTA (file:okta)", "/okta: it is a folder", "AWS (file:aws)", "/aws: the file does not exist"] {
            assert!(check.found.contains(part), "{part}: {}", check.found);
        }
        assert!(!check.found.contains("SLACK"));
        assert_eq!(
            check_secrets_resolve(&used[..1], &LocalSecrets::new(Some(folder.path().to_owned()))).verdict,
            CheckVerdict::Pass
        );
    }
}
