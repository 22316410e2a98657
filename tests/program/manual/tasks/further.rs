//! Examples that the manual links to, and does not print.

use postrider::Settings;
use postrider::local::ca::Ca;
use postrider::local::https::{Answer, Receiver};
use postrider::queue::{self, DeliveryRow, Filter};
use sqlx::PgConnection;

/// Lists a person's logouts, security events and SCIM changes. The first two have your id as their subject, and SCIM
/// changes have a UUID that is derived from it.
///
/// Each search reads about the latest 10,000 deliveries of its channel. If it stops early, its result has `back_to`
/// set.
pub async fn events_of(tx: &mut PgConnection, user: &str) -> sqlx::Result<Vec<DeliveryRow>> {
    let uuid: String =
        sqlx::query_scalar("select postrider.account_id($1)::text").bind(user).fetch_one(&mut *tx).await?;
    let mut rows = Vec::new();
    for (channel, subject) in [("backchannel_logout", user), ("ssf_push", user), ("ssf_poll", user), ("scim", &uuid)] {
        let filter = Filter { channel: channel.parse().ok(), subject: Some(subject.into()), ..Filter::default() };
        rows.extend(queue::search(tx, &filter, 50).await?.rows);
    }
    Ok(rows)
}

/// Mocks a mail API. Keep both results until the test ends. `Receiver::requests` returns the requests so far.
///
/// The mock must answer with an id, because a bare 200 counts as `api_unavailable`. The member is `id` at Resend and
/// Mailgun, `MessageID` at Postmark, and `MessageId` at Amazon SES.
pub async fn mock_resend(settings: &mut Settings) -> std::io::Result<(Receiver, Ca)> {
    let ca = Ca::try_new()?;
    let api = Receiver::start(ca.certify(&["127.0.0.1"]), |_, _| Answer::with(r#"{"id": "1"}"#)).await?;
    settings.smtp_urls = vec![format!("resend://api:KEY@{}", api.address())];
    settings.extra_roots = Some(ca.path().into());
    Ok((api, ca))
}
