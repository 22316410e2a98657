//! The search for deliveries, and its results one page at a time.

use std::time::Duration;

use axum::response::Response;
use chrono::{DateTime, SecondsFormat, TimeDelta, Utc};
use postrider_actors::Status;
use serde_json::{Value, json};
use sqlx::PgConnection;
use uuid::Uuid;

use super::announcements;
use super::context::RequestContext;
use super::criteria::{extract_named_filters, format_named_filter};
use super::fields::{FILTER_NAMES, FormField, FormFields, build_query};
use super::problem::PageError;
use super::rows::{DiagnosedDelivery, build_delivery_rows};
use super::view::time_view;
use crate::channels::receivers_named;
use crate::model::diagnosis::to_sentence;
use crate::model::time::EmptyRangeError;
use crate::queue::inspect::messages::format_timestamp;
use crate::queue::inspect::snapshot::begin_snapshot;
use crate::queue::{self, Counted, DeliverySearch, SearchPage};
use crate::status::search::{Criterion, Interpretation, interpret, is_stored_value};

const PAGE_SIZE: u32 = 50;
/// The count of a narrow search stops here in each status, because it must read each delivery.
const MAX_COUNT_PER_STATUS: u32 = 1_000;
/// How long "Search further back" goes on.
const EXTENDED_SEARCH_TIMEOUT: Duration = Duration::from_secs(2);
/// Names the filters that stand for a text of the search box. Links pass it on, so that the next search replaces them.
const FROM_TEXT: &str = "from_text";
/// The parameters besides the filters. The script sends `shown`.
const NON_FILTER_PARAMETERS: [&str; 6] = ["q", "after", "further", "addresses", "shown", FROM_TEXT];
/// The time ranges that take one click, in hours.
const TIME_RANGE_PRESETS: [(i64, &str); 4] =
    [(1, "Last hour"), (12, "Last 12 hours"), (24, "Last 24 hours"), (168, "Last 7 days")];

enum ListResponse {
    Page(Value),
    Redirect(String),
}

/// The other meaning of a text such as `customer:42`, which can be a filter or a value.
struct OtherInterpretation {
    link: Value,
    /// Whether the text was taken as a value.
    is_stored: bool,
}

pub(super) async fn show(mut context: RequestContext) -> Response {
    match build_response(&mut context).await {
        Ok(ListResponse::Redirect(path)) => context.redirect(Ok(path)),
        Ok(ListResponse::Page(page)) => context.respond("list", "Deliveries", Ok(page)),
        Err(error) => context.error_page(&error),
    }
}

async fn build_response(context: &mut RequestContext) -> Result<ListResponse, PageError> {
    context.query.refuse_unknown(&FILTER_NAMES, &NON_FILTER_PARAMETERS)?;

    let connection = &mut *context.connection().await?;
    let alternative = take_named_filters(context, connection).await?;
    if let Some(path) = redirect_for_owner_name(context, connection).await? {
        return Ok(ListResponse::Redirect(path));
    }

    let interpretations = match search_text(context) {
        Some(text) => interpret(connection, text).await?,
        None => Vec::new(),
    };
    if let [interpretation] = interpretations.as_slice()
        && let Some(path) = delivery_path(interpretation)
    {
        return Ok(ListResponse::Redirect(path));
    }
    build_page(context, connection, &interpretations, alternative).await.map(ListResponse::Page)
}

async fn build_page(
    context: &RequestContext,
    connection: &mut PgConnection,
    interpretations: &[Interpretation],
    alternative: Option<OtherInterpretation>,
) -> Result<Value, PageError> {
    let now = queue::database_now(connection).await?;
    let channels = context.channels(connection).await?;

    // An interpretation that names one delivery is not applied as a filter: several ids may share the typed ending.
    let chosen = interpretations.first().filter(|interpretation| delivery_path(interpretation).is_none());
    let given_fields = context.query.without(&["q"]).with_absolute_times(now);
    let mut fields = match (chosen, search_text(context)) {
        (Some(interpretation), _) => apply_interpretation(&given_fields, interpretation),
        (None, Some(text)) => given_fields.with("text", text).with(FROM_TEXT, "text"),
        (None, None) => given_fields.clone(),
    };

    let mut search_box_text = search_text(context).unwrap_or_default().to_owned();
    let (results, filter_advice) = match SearchResults::load(connection, &fields, &channels, now).await {
        Ok(results) => (Some(results), None),
        Err(error) => {
            // The filter goes back into the search box, where the operator can correct it.
            let (name, advice) = invalid_filter_advice(&error).ok_or(error)?;
            search_box_text =
                format!("{search_box_text} {}", format_named_filter(name, context.query.get(name).unwrap_or_default()));
            fields = fields.without(&[name]);
            (None, Some(advice))
        }
    };
    let has_matches = results.as_ref().is_some_and(|results| !results.listed.is_empty());
    let rows = match &results {
        Some(results) => build_delivery_rows(context, connection, &results.listed, now).await,
        None => Value::Null,
    };

    // A text such as `customer:42` can be a filter or a stored value. If it was taken as a filter, the other meaning is
    // offered only if nothing was found.
    let alternative = alternative.filter(|alternative| alternative.is_stored || !has_matches);
    let others = interpretations.iter().skip(usize::from(chosen.is_some()));
    let others = others.map(|interpretation| interpretation_link(context, &given_fields, interpretation));
    let others = others.chain(alternative.map(|alternative| alternative.link));

    // The next search keeps these fields, and replaces the filters that came from the search box.
    let mut kept_fields = given_fields.filter_fields();
    let from_text = Vec::from_iter(fields.get(FROM_TEXT).unwrap_or_default().split(' '));
    kept_fields
        .retain(|field| fields.get(&field.name) == Some(field.value.as_str()) && !from_text.contains(&&*field.name));
    let receiver = context.filtered_receiver_name(connection, &channels).await;
    let announcement = announcements::subject_for_filter(context, connection).await.ok().flatten();

    let channel_link =
        |name: &String| json!({ "name": name, "path": list_path(context, &fields.with("channel", name)) });
    let is_text = |interpretation: &Interpretation| {
        interpretation.filters().iter().any(|(criterion, _)| *criterion == Criterion::Text)
    };
    Ok(json!({
        "text": search_box_text.trim(),
        "kept": kept_fields,
        "wrong": filter_advice,
        "labels": filter_labels(context, &fields, receiver.as_deref(), announcement.as_deref()),
        "unknown": chosen.is_some_and(is_text),
        "others": others.collect::<Value>(),
        "lately": time_range_links(context, &fields, now),
        "channels": channels.iter().map(channel_link).collect::<Value>(),
        "receiver": receiver,
        "narrow": !fields.filter_fields().is_empty(),
        "rows": rows,
        "results": results.map(|results| results.to_view(context, &fields, now)),
        "toggled": build_query(&link_fields(&fields), context.toggled_masking_params()),
    }))
}

/// The link that searches by another meaning of the text.
fn interpretation_link(context: &RequestContext, given: &FormFields, interpretation: &Interpretation) -> Value {
    let path = delivery_path(interpretation)
        .unwrap_or_else(|| list_path(context, &apply_interpretation(given, interpretation)));
    json!({ "words": interpretation.to_string(), "path": path })
}

fn time_range_links(context: &RequestContext, fields: &FormFields, now: DateTime<Utc>) -> [Value; 4] {
    TIME_RANGE_PRESETS.map(|(hours, name)| {
        // The link has the time itself, so that the range stays the same until an action is confirmed.
        let since = (now - TimeDelta::hours(hours)).to_rfc3339_opts(SecondsFormat::Secs, true);
        json!({ "name": name, "path": list_path(context, &fields.without(&["until"]).with("since", &since)) })
    })
}

/// The text in the box.
fn search_text(context: &RequestContext) -> Option<&str> {
    context.query.get("q")
}

/// The path of the list with the filters of `fields`.
fn list_path(context: &RequestContext, fields: &FormFields) -> String {
    format!("/deliveries?{}", build_query(&link_fields(fields), context.masking_params()))
}

/// The fields that a link to another view of the same search has.
fn link_fields(fields: &FormFields) -> Vec<FormField> {
    [fields.filter_fields(), fields.only(&[FROM_TEXT])].concat()
}

/// Like [`list_path`], with a text in the box.
fn list_path_with_search(context: &RequestContext, fields: &FormFields) -> String {
    format!(
        "/deliveries?{}",
        build_query(&[fields.only(&["q"]), fields.filter_fields()].concat(), context.masking_params())
    )
}

fn apply_interpretation(fields: &FormFields, interpretation: &Interpretation) -> FormFields {
    let filters = interpretation.filters();
    let names = Vec::from_iter(filters.iter().map(|(criterion, _)| criterion.name()));
    let fields = fields.with(FROM_TEXT, &names.join(" "));
    filters.iter().fold(fields, |fields, (criterion, value)| fields.with(criterion.name(), value))
}

/// The path of the delivery that an interpretation names.
fn delivery_path(interpretation: &Interpretation) -> Option<String> {
    let id = interpretation.filters().iter().find(|(criterion, _)| *criterion == Criterion::Id);
    id.map(|(_, id)| format!("/deliveries/{id}"))
}

/// Moves filters such as `error:503` from the box to the query. A text that is stored, like the ordering key
/// `customer:42`, stays in the box.
async fn take_named_filters(
    context: &mut RequestContext,
    connection: &mut PgConnection,
) -> Result<Option<OtherInterpretation>, PageError> {
    let text = search_text(context).unwrap_or_default().to_owned();
    let (named, rest) = extract_named_filters(&text);
    if named.is_empty() {
        return Ok(None);
    }
    let given = context.query.without(&["q"]);
    let filtered = named.iter().fold(given.with("q", &rest), |fields, (name, value)| fields.with(name, value));

    if is_stored_value(connection, &text).await? {
        let words: Vec<String> = named.iter().map(|(name, value)| format!("{name} “{value}”")).collect();
        let link = json!({ "words": words.join(" and "), "path": list_path_with_search(context, &filtered) });
        return Ok(Some(OtherInterpretation { link, is_stored: true }));
    }

    let quoted = list_path_with_search(context, &given.with("q", &format!("“{text}”")));
    context.query = filtered;
    let link = json!({ "words": format!("text “{text}”"), "path": quoted });
    // Several filters are hardly one value.
    Ok((named.len() == 1).then_some(OtherInterpretation { link, is_stored: false }))
}

/// The path that `owner` leads to, if it is the name of a receiver.
async fn redirect_for_owner_name(
    context: &RequestContext,
    connection: &mut PgConnection,
) -> Result<Option<String>, PageError> {
    let Some(name) = context.query.get("owner") else { return Ok(None) };
    let channel = context.query.parse_value("channel").ok().flatten();
    Ok(match receivers_named(connection, channel.as_ref(), name).await?.as_slice() {
        [] => None,
        [receiver] => Some(list_path_with_search(context, &context.query.with("owner", &receiver.id))),
        _ => Some(format!("/receivers?{}", build_query(&[], &[("q", name)]))),
    })
}

/// The filter that a problem is about, and the advice for it.
fn invalid_filter_advice(error: &PageError) -> Option<(&'static str, String)> {
    let (name, advice) = match *error {
        PageError::InvalidField(name, ref why) => (name, to_sentence(why)),
        PageError::MalformedField(name @ "status") => {
            (name, to_sentence("a status is pending, succeeded, failed or cancelled"))
        }
        PageError::MalformedField(name @ "channel") => {
            (name, to_sentence("there is no such channel; “Filters” lists them"))
        }
        PageError::MalformedField(name) => (name, error.advice().to_owned()),
        _ => return None,
    };
    FILTER_NAMES.contains(&name).then_some((name, advice))
}

/// A label for each filter, with the path that removes it. The tabs show the status.
fn filter_labels(
    context: &RequestContext,
    fields: &FormFields,
    receiver: Option<&str>,
    announcement: Option<&str>,
) -> Value {
    let label = |name: &'static str| {
        let value = fields.get(name)?;
        let shown = match name {
            "since" | "until" => fields.parse_time(name).ok().flatten().map(format_timestamp),
            "owner" => receiver.map(str::to_owned),
            "announcement" => announcement.map(str::to_owned),
            _ => None,
        };
        let without = list_path(context, &fields.without(&[name]));
        Some(json!({ "name": name, "value": shown.as_deref().unwrap_or(value), "without": without }))
    };
    FILTER_NAMES.into_iter().filter(|name| *name != "status").filter_map(label).collect()
}

/// One page of the list, with the counts of its tabs.
struct SearchResults {
    /// The chosen tab.
    status: Option<Status>,
    is_first_page: bool,
    page: SearchPage,
    listed: Vec<DiagnosedDelivery>,
    counts: Vec<(Option<Status>, Counted)>,
    /// Why the search may have missed deliveries.
    warning: Option<String>,
}

impl SearchResults {
    /// In `fields`, filters have replaced the text of the search box, so that later pages, updates and actions mean the
    /// same deliveries.
    async fn load(
        connection: &mut PgConnection,
        fields: &FormFields,
        channels: &[String],
        now: DateTime<Utc>,
    ) -> Result<Self, PageError> {
        let criteria = fields.parse_criteria()?;
        EmptyRangeError::check_start(criteria.period.since, criteria.filter.older_than, now)?;
        if criteria.filter.channel.as_ref().is_some_and(|channel| channels.iter().all(|name| name != channel.as_str()))
        {
            return Err(PageError::MalformedField("channel"));
        }

        let after = fields.parse_value::<Uuid>("after")?;
        let is_first_page = after.is_none();
        let status = criteria.filter.status;
        let search = criteria.build_search(connection).await?;
        let extra_search_time = if fields.get("further").is_some() { EXTENDED_SEARCH_TIMEOUT } else { Duration::ZERO };

        let mut snapshot = begin_snapshot(connection).await?;
        let mut page = search.clone().for_up_to(extra_search_time).page(&mut snapshot, after, PAGE_SIZE).await?;
        if is_first_page {
            search.add_indexed_matches(&mut snapshot, &mut page, PAGE_SIZE).await?;
        }
        let counts = count_by_status(&mut snapshot, &search, status, &page, is_first_page).await?;
        let listed = DiagnosedDelivery::read_all(&mut snapshot, &ids_to_list(fields, &page)?).await?;
        snapshot.commit().await?;

        let warning = criteria.partial_search_warning(connection).await?.map(to_sentence);
        Ok(Self { status, is_first_page, page, listed, counts, warning })
    }

    /// The counts and links around the rows.
    fn to_view(&self, context: &RequestContext, fields: &FormFields, now: DateTime<Utc>) -> Value {
        let Self { status, is_first_page, page, listed, counts, warning } = self;
        let chosen_tab = counts.iter().find(|(tab_status, _)| tab_status == status);
        let count = chosen_tab.map(|(_, count)| *count).unwrap_or_default();
        let tab = |(tab_status, count): &(Option<Status>, Counted)| {
            let path = list_path(context, &fields.with("status", tab_status.map_or("", Status::as_str)));
            let name = tab_status.map_or("all", Status::as_str);
            json!({ "name": name, "count": count.to_string(), "chosen": tab_status == status, "path": path })
        };

        let filters = link_fields(fields);
        let masking_params = context.masking_params();
        let source_query = build_query(&[filters.clone(), fields.only(&["after", "further"])].concat(), masking_params);
        let older = page.next.map(|next| {
            let further = page.back_to.map(|_| ("further", "yes"));
            build_query(
                &filters,
                &[&[("after", next.to_string().as_str())], further.as_slice(), masking_params].concat(),
            )
        });

        json!({
            "not_searched": warning,
            "tabs": counts.iter().map(tab).collect::<Value>(),
            "is_partial": counts.iter().any(|(_, count)| count.more),
            "count": Counted { more: false, ..count }.to_string(),
            "at_least": count.more,
            "one": count.least == 1,
            "any": !listed.is_empty(),
            "left": ids_that_left(listed, *status, page),
            "source": source_query,
            "newest": build_query(&filters, masking_params),
            "fields": fields.filter_fields(),
            "first": is_first_page,
            "older": older,
            "back_to": page.back_to.map(|back_to| time_view(back_to, now)),
            "can_retry": status.is_none_or(|status| matches!(status, Status::Failed | Status::Cancelled)),
            "can_cancel": status.is_none_or(|status| matches!(status, Status::Pending | Status::Failed)),
        })
    }
}

/// Counts the matches in all statuses together, and then in each.
async fn count_by_status(
    connection: &mut PgConnection,
    search: &DeliverySearch,
    chosen: Option<Status>,
    page: &SearchPage,
    is_first: bool,
) -> Result<Vec<(Option<Status>, Counted)>, sqlx::Error> {
    let mut all = Counted::default();
    let mut counts = Vec::new();
    for status in Status::ALL {
        let listed = page.rows.iter().filter(|row| row.status == status.as_str()).count() as u64;
        let is_listed = is_first && page.next.is_none() && chosen.is_none_or(|chosen| chosen == status);
        let mut count = Counted::default();
        if !is_listed {
            count = search.with_status(status).count(connection, MAX_COUNT_PER_STATUS).await?;
        }
        count.least = count.least.max(listed);
        all = Counted { least: all.least + count.least, more: all.more || count.more };
        counts.push((Some(status), count));
    }
    counts.insert(0, (None, all));
    Ok(counts)
}

/// The ids of `page`, and those that an open tab shows, so that the tab can update all its rows.
fn ids_to_list(fields: &FormFields, page: &SearchPage) -> Result<Vec<Uuid>, PageError> {
    let shown = fields.get("shown").into_iter().flat_map(|ids| ids.split(' ')).take(PAGE_SIZE as usize);
    let shown = shown.map(|id| Uuid::parse_str(id).map_err(|_| PageError::MalformedField("shown")));
    page.rows.iter().map(|row| Ok(row.id)).chain(shown).collect()
}

/// The rows of an open tab that no longer match. Newer rows have only pushed its other rows to the next page.
fn ids_that_left(listed: &[DiagnosedDelivery], status: Option<Status>, page: &SearchPage) -> Vec<Uuid> {
    let rows = listed.iter().map(|delivery| &delivery.details.row);
    let off_page = rows.filter(|row| page.rows.iter().all(|on_page| on_page.id != row.id));
    let left = off_page.filter(|row| {
        page.next.is_none_or(|next| row.id >= next) || status.is_some_and(|status| row.status != status.as_str())
    });
    left.map(|row| row.id).collect()
}
