//! The list of receivers, by name and one page at a time.

use axum::response::Response;
use serde_json::{Value, json};

use super::fields::query;
use super::problem::Problem;
use super::receiver::{KINDS, edit_path, registered, state};
use super::view::time;
use super::visit::Visit;
use crate::model::diagnosis::describe_error;
use crate::queue::{self, Backlog};
use crate::receivers::{self, Receiver};

/// The number of receivers on a page.
const ROWS: u32 = 50;
/// Counts in the list stop at this number. The page of a receiver counts further.
const COUNTED: u32 = 1_000;

pub(super) async fn show(visit: Visit) -> Response {
    let page = page(&visit).await;
    visit.answer("receivers", "Receivers", page)
}

async fn page(visit: &Visit) -> Result<Value, Problem> {
    let (kind, text) = (visit.query.get("kind"), visit.query.get("q").unwrap_or_default());
    let asked: Vec<_> =
        KINDS.iter().filter(|one| kind.is_none_or(|kind| kind == one.noun)).map(|one| one.all).collect();
    if asked.is_empty() {
        return Err(Problem::Unreadable("kind"));
    }
    let mut connection = visit.connection().await?;
    let now = queue::database_now(&mut connection).await?;
    // The cursor is an id, because a name may be masked.
    let after = match visit.query.get("after").and_then(|after| after.split_once(' ')) {
        Some((channel, id)) => registered(&mut connection, channel, id).await,
        None => None,
    };
    let mut found = receivers::search(&asked, &mut connection, text, after.as_ref(), ROWS + 1).await?;
    let has_more = found.len() > ROWS as usize;
    found.truncate(ROWS as usize);
    let owners: Vec<_> = found.iter().map(|one| (one.channel.as_str(), one.id.as_str())).collect();
    let backlogs = queue::backlogs(&mut connection, &owners, COUNTED).await?;
    let row = |(receiver, backlog): (&Receiver, &Backlog)| {
        let error = backlog.retried_for.as_deref().or(backlog.failed_for.as_deref());
        json!({
            "name": visit.shown(&receiver.name),
            "link": visit.of_receiver(&receiver.id),
            "edit": visit.of_receiver(&receiver.id).and(edit_path(receiver.channel.as_str(), &receiver.id)),
            "url": receiver.url.as_deref().map(|url| visit.shown(url)),
            "channel": receiver.channel.as_str(),
            "state": state(backlog),
            "pending": backlog.pending.to_string(),
            "oldest": backlog.oldest_pending.map(|oldest| time(oldest, now)),
            "failed": backlog.failed.to_string(),
            "any_failed": backlog.failed.least > 0,
            "error": error,
            "meaning": error.map(|error| describe_error(receiver.channel.as_str(), error)),
        })
    };
    let (fields, searched) = (visit.query.only(&["kind", "q", "addresses"]), visit.query.only(&["q", "addresses"]));
    let all = json!({ "name": "All", "chosen": kind.is_none(), "query": query(&searched, &[]) });
    let kinds = KINDS.iter().map(|one| {
        json!({ "name": one.title, "chosen": kind == Some(one.noun), "query": query(&searched, &[("kind", one.noun)]) })
    });
    let next = found.last().filter(|_| has_more).map(|last| format!("{} {}", last.channel, last.id));
    Ok(json!({
        "rows": found.iter().zip(&backlogs).map(row).collect::<Value>(),
        "removed": visit.query.get("done") == Some("removed"),
        "kind": kind,
        "text": text,
        "kinds": std::iter::once(all).chain(kinds).collect::<Value>(),
        "first": after.is_none(),
        "start": query(&fields, &[]),
        "next": next.map(|next| query(&fields, &[("after", &next)])),
        "toggled": query(&visit.query.only(&["kind", "q", "after"]), visit.toggled_addresses()),
    }))
}
