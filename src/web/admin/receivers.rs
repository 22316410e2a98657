//! The list of receivers, by name and one page at a time.

use axum::response::Response;
use serde_json::{Value, json};

use super::context::RequestContext;
use super::fields::build_query;
use super::problem::PageError;
use super::receiver::{RECEIVER_KINDS, edit_path, find_registered, status_badge};
use super::view::time_view;
use crate::model::diagnosis::describe_error;
use crate::queue::{self, Backlog};
use crate::receivers::{self, Receiver};

const PAGE_SIZE: u32 = 50;
/// Counts in the list stop at this number. The page of a receiver counts further.
const MAX_BACKLOG_COUNT: u32 = 1_000;

pub(super) async fn show(context: RequestContext) -> Response {
    let page = build_page(&context).await;
    context.respond("receivers", "Receivers", page)
}

async fn build_page(context: &RequestContext) -> Result<Value, PageError> {
    let kind = context.query.get("kind");
    let search_text = context.query.get("q").unwrap_or_default();
    let searched_kinds: Vec<_> = RECEIVER_KINDS
        .iter()
        .filter(|info| kind.is_none_or(|kind| kind == info.noun))
        .map(|info| info.receivers)
        .collect();
    if searched_kinds.is_empty() {
        return Err(PageError::MalformedField("kind"));
    }

    let mut connection = context.connection().await?;
    let now = queue::database_now(&mut connection).await?;
    // The cursor is an id, because a name may be masked.
    let after = match context.query.get("after").and_then(|after| after.split_once(' ')) {
        Some((channel, id)) => find_registered(&mut connection, channel, id).await,
        None => None,
    };

    let mut found =
        receivers::search(&searched_kinds, &mut connection, search_text, after.as_ref(), PAGE_SIZE + 1).await?;
    let has_more = found.len() > PAGE_SIZE as usize;
    found.truncate(PAGE_SIZE as usize);
    let owners: Vec<_> = found.iter().map(|receiver| (receiver.channel.as_str(), receiver.id.as_str())).collect();
    let backlogs = queue::backlogs(&mut connection, &owners, MAX_BACKLOG_COUNT).await?;

    let row_view = |(receiver, backlog): (&Receiver, &Backlog)| {
        let error = backlog.retried_for.as_deref().or(backlog.failed_for.as_deref());
        json!({
            "name": context.mask(&receiver.name),
            "link": context.receiver_query(&receiver.id),
            "edit": context.receiver_query(&receiver.id).and(edit_path(receiver.channel.as_str(), &receiver.id)),
            "url": receiver.url.as_deref().map(|url| context.mask(url)),
            "channel": receiver.channel.as_str(),
            "state": status_badge(backlog),
            "pending": backlog.pending.to_string(),
            "oldest": backlog.oldest_pending.map(|oldest| time_view(oldest, now)),
            "failed": backlog.failed.to_string(),
            "any_failed": backlog.failed.least > 0,
            "error": error,
            "meaning": error.map(|error| describe_error(receiver.channel.as_str(), error)),
        })
    };

    let fields = context.query.only(&["kind", "q", "addresses"]);
    let search_fields = context.query.only(&["q", "addresses"]);
    let all_tab = json!({ "name": "All", "chosen": kind.is_none(), "query": build_query(&search_fields, &[]) });
    let kind_tabs = RECEIVER_KINDS.iter().map(|info| {
        let query = build_query(&search_fields, &[("kind", info.noun)]);
        json!({ "name": info.title, "chosen": kind == Some(info.noun), "query": query })
    });

    let next = found.last().filter(|_| has_more).map(|last| format!("{} {}", last.channel, last.id));
    Ok(json!({
        "rows": found.iter().zip(&backlogs).map(row_view).collect::<Value>(),
        "removed": context.query.get("done") == Some("removed"),
        "kind": kind,
        "text": search_text,
        "kinds": std::iter::once(all_tab).chain(kind_tabs).collect::<Value>(),
        "first": after.is_none(),
        "start": build_query(&fields, &[]),
        "next": next.map(|next| build_query(&fields, &[("after", &next)])),
        "toggled": build_query(&context.query.only(&["kind", "q", "after"]), context.toggled_masking_params()),
    }))
}
