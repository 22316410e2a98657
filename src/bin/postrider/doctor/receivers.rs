//! Checks the secrets of the receivers that are in the database.

use postrider::channels::scim::destinations;
use postrider::identity::streams;
use postrider::keys::secrets::{SecretError, SecretRef, Secrets};
use sqlx::PgConnection;

use super::check::Check;

/// The most receivers that one check names.
const NAMED: usize = 5;

/// Reads the secret of each receiver that is switched on. A receiver without one gets nothing, and all others do.
pub(super) async fn examine(connection: &mut PgConnection, secrets: &dyn Secrets) -> Result<Vec<Check>, sqlx::Error> {
    let destinations = destinations(&mut *connection).await?.into_iter().filter(|destination| !destination.is_paused);
    let mut used: Vec<(String, SecretRef)> = destinations
        .map(|destination| (format!("SCIM destination {}", destination.name), destination.secret))
        .collect();
    for stream in streams(connection).await?.into_iter().filter(|stream| stream.status == "enabled") {
        if let Some(secret) = stream.secret.and_then(|secret| secret.parse().ok()) {
            used.push((format!("event stream of {}", stream.receiver), secret));
        }
    }
    Ok((!used.is_empty()).then(|| judge(&used, secrets)).into_iter().collect())
}

fn judge(used: &[(String, SecretRef)], secrets: &dyn Secrets) -> Check {
    const NAME: &str = "secrets";
    let missing = |(receiver, secret): &(String, SecretRef)| {
        let error = secrets.resolve(secret).err()?;
        let told = match &error {
            SecretError::NotConfigured => "no folder of secrets is set".to_owned(),
            _ => error.to_string(),
        };
        Some(format!("{receiver} ({secret}): {told}"))
    };
    let missing: Vec<String> = used.iter().filter_map(missing).collect();
    if missing.is_empty() {
        return Check::pass(NAME, format!("{} can be read", used.len()));
    }
    let others = missing.len().saturating_sub(NAMED);
    let more = if others > 0 { format!("; and {others} more") } else { String::new() };
    Check::warn(
        NAME,
        format!("deliveries to some receivers wait: {}{more}", missing[..missing.len() - others].join("; ")),
        "put each secret into a file in the folder of --secrets (POSTRIDER_SECRETS), as its only line",
    )
}

#[cfg(test)]
#[allow(clippy::unwrap_used)]
mod tests {
    use postrider::keys::secrets::LocalSecrets;

    use super::super::check::Verdict;
    use super::*;

    #[test]
    fn a_secret_that_cannot_be_read_is_named_with_its_receiver_and_the_cause() {
        let folder = std::env::temp_dir().join(format!("postrider-receivers-{}", uuid::Uuid::new_v4()));
        std::fs::create_dir_all(folder.join("okta")).unwrap();
        std::fs::write(folder.join("slack"), "Bearer x").unwrap();
        let used = ["slack", "okta", "aws"].map(|name| (name.to_uppercase(), format!("file:{name}").parse().unwrap()));
        let check = judge(&used, &LocalSecrets::new(Some(folder.clone())));
        assert_eq!(check.verdict, Verdict::Warn);
        for part in ["OKTA (file:okta)", "/okta: it is a folder", "AWS (file:aws)", "/aws: the file does not exist"] {
            assert!(check.found.contains(part), "{part}: {}", check.found);
        }
        assert!(!check.found.contains("SLACK"));
        assert_eq!(judge(&used[..1], &LocalSecrets::new(Some(folder.clone()))).verdict, Verdict::Pass);
        std::fs::remove_dir_all(folder).unwrap();
    }
}
