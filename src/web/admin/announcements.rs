//! The announcements that are going out, and the page of each. A withdrawal is a cancel of its deliveries.

use axum::extract::Path;
use axum::response::Response;
use chrono::{DateTime, Utc};
use serde_json::{Value, json};
use sqlx::PgConnection;
use uuid::Uuid;

use super::context::RequestContext;
use super::fields::build_query;
use super::problem::PageError;
use super::view::time_view;
use crate::identity::sent_announcements::{self, AnnouncementProgress, SentAnnouncement};
use crate::model::names::ANNOUNCEMENT;
use crate::queue::{self, Counted};

pub(super) async fn show(context: RequestContext, Path(id): Path<String>) -> Response {
    let page = build_page(&context, &id).await;
    context.respond("announcement", "Announcement", page)
}

async fn build_page(context: &RequestContext, id: &str) -> Result<Value, PageError> {
    let id = Uuid::try_parse(id).map_err(|_| PageError::MalformedField("id"))?;
    let mut connection = context.connection().await?;
    let now = queue::database_now(&mut connection).await?;
    // A host with tables of its own has only the deliveries here.
    let sent = sent_announcements::find(&mut connection, id).await?;
    let progress =
        sent_announcements::read_progress(&mut connection, id, sent.as_ref().map(|sent| sent.sent_at)).await?;
    Ok(card_view(context, (id, sent.as_ref()), &progress, now))
}

/// The announcements that are going out.
#[derive(Default)]
pub(super) struct InProgress(Vec<(SentAnnouncement, AnnouncementProgress)>);

impl InProgress {
    pub(super) async fn read(connection: &mut PgConnection) -> Result<Self, sqlx::Error> {
        let mut all = Vec::new();
        for sent in sent_announcements::announcements_in_progress(connection).await? {
            let progress = sent_announcements::read_progress(connection, sent.id, Some(sent.sent_at)).await?;
            all.push((sent, progress));
        }
        Ok(Self(all))
    }

    /// The cards of the template `announcements`.
    pub(super) fn cards(&self, context: &RequestContext, now: DateTime<Utc>) -> Value {
        self.0.iter().map(|(sent, progress)| card_view(context, (sent.id, Some(sent)), progress, now)).collect()
    }
}

/// The subject of the announcement that the query's filter names.
pub(super) async fn subject_for_filter(
    context: &RequestContext,
    connection: &mut PgConnection,
) -> Result<Option<String>, PageError> {
    let Some(id) = context.query.parse_value("announcement")? else { return Ok(None) };
    Ok(sent_announcements::find(connection, id).await?.map(|sent| context.mask(&sent.subject)))
}

fn card_view(
    context: &RequestContext,
    (id, sent): (Uuid, Option<&SentAnnouncement>),
    progress: &AnnouncementProgress,
    now: DateTime<Utc>,
) -> Value {
    let is_held = context.held_channels.get().into_iter().flatten().any(|held| held.channel == ANNOUNCEMENT);
    let waiting = progress.waiting.least;
    let bar =
        progress.stored_count().filter(|_| waiting > 0).map(|stored| progress.total.unwrap_or_default().max(stored));
    let id = id.to_string();
    let list = build_query(&[], &[("announcement", &id)]);
    json!({
        "id": id,
        "subject": sent.map_or_else(|| "Announcement".to_owned(), |sent| context.mask(&sent.subject)),
        "text": sent.map(|sent| context.mask(&sent.text)),
        "by": sent.map(|sent| context.mask(&sent.created_by)),
        "sent": sent.map(|sent| time_view(sent.sent_at, now)),
        "state": describe_progress(progress, is_held),
        "counts": counts_view(progress),
        "bar": bar.map(|all| json!({ "all": all, "ended": all - waiting })),
        "withdraw": format!("{list}&act=cancel-all"),
        "list": list,
    })
}

fn describe_progress(progress: &AnnouncementProgress, is_held: bool) -> &'static str {
    match progress.waiting {
        Counted { least: 1.., .. } if is_held => "An announcement waits, because its channel is held",
        Counted { least: 1.., .. } => "An announcement is going out by e-mail now",
        Counted { more: true, .. } => "Some of its e-mails may still wait behind other bulk mail",
        _ if progress.withdrawn.least > 0 => "Its remaining e-mails were withdrawn",
        _ => "None of its e-mails is waiting",
    }
}

fn counts_view(progress: &AnnouncementProgress) -> Value {
    let exactly = |least| Counted { least, more: false };
    // Without this number, an old announcement would look unsent.
    let deleted = progress.total.zip(progress.stored_count()).map_or(0, |(total, stored)| total.saturating_sub(stored));
    let always = [("Have it", progress.sent), ("Waiting", progress.waiting), ("Withdrawn", progress.withdrawn)];
    let rare = [
        ("Failed", progress.failed),
        ("Opted out or disabled since", progress.skipped),
        ("Deleted by cleanup or erased", exactly(deleted)),
    ];
    let total = progress.total.map(|total| ("People to e-mail", exactly(total)));
    let counts = total.into_iter().chain(always).chain(rare.into_iter().filter(|(_, count)| count.least > 0));
    counts.map(|(name, count)| json!({ "name": name, "count": count.to_string() })).collect()
}
