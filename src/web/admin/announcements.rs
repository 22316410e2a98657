//! The announcements that are going out, and the page of each. A withdrawal is a cancel of its deliveries.

use axum::extract::Path;
use axum::response::Response;
use chrono::{DateTime, Utc};
use serde_json::{Value, json};
use sqlx::PgConnection;
use uuid::Uuid;

use super::fields::query;
use super::problem::Problem;
use super::view::time;
use super::visit::Visit;
use crate::identity::sent_announcements::{self, SentAnnouncement};
use crate::queue;

pub(super) async fn show(visit: Visit, Path(id): Path<String>) -> Response {
    let page = page(&visit, &id).await;
    visit.answer("announcement", "Announcement", page)
}

async fn page(visit: &Visit, id: &str) -> Result<Value, Problem> {
    let id = Uuid::try_parse(id).map_err(|_| Problem::Unreadable("id"))?;
    let mut connection = visit.connection().await?;
    let now = queue::now(&mut connection).await?;
    // A host with tables of its own has only the deliveries here.
    Ok(shown(visit, id, sent_announcements::find(&mut connection, id).await?.as_ref(), now))
}

/// The rows of the template `announcements`.
pub(super) async fn going_out(
    visit: &Visit,
    connection: &mut PgConnection,
    now: DateTime<Utc>,
) -> Result<Value, Problem> {
    let going_out = sent_announcements::going_out(connection).await?;
    Ok(going_out.iter().map(|sent| shown(visit, sent.id, Some(sent), now)).collect())
}

/// The subject of the announcement that the query's filter names.
pub(super) async fn filtered(visit: &Visit, connection: &mut PgConnection) -> Result<Option<String>, Problem> {
    let Some(id) = visit.query.read("announcement")? else { return Ok(None) };
    Ok(sent_announcements::find(connection, id).await?.map(|sent| visit.shown(&sent.subject)))
}

fn shown(visit: &Visit, id: Uuid, sent: Option<&SentAnnouncement>, now: DateTime<Utc>) -> Value {
    let id = id.to_string();
    let list = query(&[], &[("announcement", &id)]);
    json!({
        "id": id,
        "subject": sent.map_or_else(|| "Announcement".to_owned(), |sent| visit.shown(&sent.subject)),
        "text": sent.map(|sent| visit.shown(&sent.text)),
        "by": sent.map(|sent| visit.shown(&sent.created_by)),
        "sent": sent.map(|sent| time(sent.sent_at, now)),
        "withdraw": format!("{list}&act=cancel-all"),
        "list": list,
    })
}
