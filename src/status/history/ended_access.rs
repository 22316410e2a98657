//! Adds to a page of the history where and when a person's access has ended.

use sqlx::PgConnection;
use uuid::Uuid;

use super::actions::{ActionCursor, ActionFilter, ActionPage};
use crate::queue::OperatorAct;

#[derive(sqlx::FromRow)]
struct EntryRow {
    id: Uuid,
    #[sqlx(flatten)]
    entry: OperatorAct,
}

/// Merges the entries of the account that `filter.about` names into `page`, which begins behind `after`.
pub(super) async fn add_to_page(
    connection: &mut PgConnection,
    page: &mut ActionPage<(Uuid, OperatorAct)>,
    filter: &ActionFilter,
    after: Option<ActionCursor>,
    limit: u32,
) -> Result<(), sqlx::Error> {
    // These entries have neither a topic nor an author.
    let Some(account) = filter.about.as_ref().filter(|_| filter.topic.is_none() && filter.author.is_none()) else {
        return Ok(());
    };

    // Planner hint: `offset 0` leaves only the index by account.
    let read = sqlx::query_as(
        "select e.id, e.recorded_at, e.kind, e.payload
           from (select e.id, e.recorded_at, e.kind, e.payload from postrider.events e
                  where e.kind = 'access_ended' and e.payload ->> 'account_id' = (select postrider.account_id($1)::text)
                 offset 0) e
          where e.recorded_at >= coalesce($2, '-infinity'::timestamptz) and e.recorded_at < coalesce($3, 'infinity'::timestamptz)
            and (e.recorded_at, e.id) < (coalesce($4, 'infinity'::timestamptz), $5)
          order by e.recorded_at desc, e.id desc
          limit $6",
    );
    let read = read.bind(account).bind(filter.period.since).bind(filter.period.until);
    let read = read.bind(after.map(|after| after.at)).bind(after.map_or(Uuid::max(), |after| after.id));
    let rows: Vec<EntryRow> = read.bind(i64::from(limit) + 1).persistent(false).fetch_all(connection).await?;

    // The entries behind the page's end belong to the next page.
    let end = page.next.map(|next| (next.at, next.id));
    let rows = rows.into_iter().filter(|row| end.is_none_or(|end| (row.entry.recorded_at, row.id) > end));
    page.actions.extend(rows.map(|row| (row.id, row.entry)));
    page.actions.sort_by_key(|(id, action)| std::cmp::Reverse((action.recorded_at, *id)));

    if page.actions.len() > limit as usize {
        page.actions.truncate(limit as usize);
        page.next = page.actions.last().map(|(id, action)| ActionCursor { at: action.recorded_at, id: *id });
        page.is_truncated = false;
    }
    Ok(())
}

/// An entry in words, such as "disabled the account 42 at wiki".
pub(super) fn describe(entry: &OperatorAct) -> String {
    // An id that may be an address is not stored.
    let account = entry.payload()["account"].as_str().unwrap_or(entry.text_field("account_id"));
    let destination = entry.payload()["owner_name"].as_str().unwrap_or(entry.text_field("owner"));
    match entry.text_field("ended") {
        "left_group" => {
            format!("removed the account {account} from the group {} at {destination}", entry.text_field("group"))
        }
        ended => format!("{ended} the account {account} at {destination}"),
    }
}

pub(super) fn describe_evidence(entry: &OperatorAct) -> &'static str {
    match entry.text_field("evidence") {
        "read_back" => "evidence: read back from the destination",
        _ => "evidence: believed; the destination accepted the request, but does not show the result",
    }
}
