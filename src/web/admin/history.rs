//! The page that lists the actions of operators and tokens.

use axum::response::Response;
use chrono::{DateTime, Utc};
use serde_json::{Value, json};
use uuid::Uuid;

use super::context::RequestContext;
use super::fields::build_query;
use super::names::ReceiverNames;
use super::problem::PageError;
use super::view::time_view;
use crate::channels::holds::is_mail;
use crate::model::time::EmptyRangeError;
use crate::queue;
use crate::status::history::{self, ActionFilter, ActionTopic, HistoryEntry};

const PAGE_SIZE: u32 = 50;
const FILTER_NAMES: [&str; 5] = ["topic", "author", "about", "since", "until"];
const NON_FILTER_PARAMETERS: [&str; 2] = ["after", "addresses"];
const DATETIME_INPUT_FORMAT: &str = "%Y-%m-%dT%H:%M:%S";

pub(super) async fn show(context: RequestContext) -> Response {
    let page = build_page(&context).await;
    context.respond("history", "History", page)
}

async fn build_page(context: &RequestContext) -> Result<Value, PageError> {
    // A filter that is ignored would show actions that the reader takes for matches.
    context.query.refuse_unknown(&FILTER_NAMES, &NON_FILTER_PARAMETERS)?;

    let mut connection = context.connection().await?;
    let now = queue::database_now(&mut connection).await?;
    let fields = context.query.with_absolute_times(now);
    let period = fields.parse_period()?;
    let older_than = None;
    EmptyRangeError::check_start(period.since, older_than, now)?;

    let query_value = |name| context.query.get(name).map(str::to_owned);
    let topic = context.query.parse_value("topic")?;
    let filter = ActionFilter {
        topic,
        author: query_value("author"),
        about: query_value("about"),
        period,
        with_deliveries: false,
    };
    let after = context.query.parse_value("after")?;
    let page = history::read_page(&mut connection, &filter, after, PAGE_SIZE).await?;
    let people = Vec::from_iter(page.actions.iter().filter_map(mail_owner));
    let names = ReceiverNames::read_with_addresses(&mut connection, &people).await?;

    let filters = fields.only(&FILTER_NAMES);
    let masking_params = context.masking_params();
    let tab = |topic: Option<ActionTopic>| {
        let chosen = topic.map(|topic| ("topic", topic.as_str()));
        let filters_without_topic = fields.only(&FILTER_NAMES[1..]);
        let query = build_query(&filters_without_topic, &[chosen.as_slice(), masking_params].concat());
        json!({ "name": tab_name(topic), "chosen": filter.topic == topic, "query": query })
    };
    let format_for_input =
        |time: Option<DateTime<Utc>>| time.map(|time| time.format(DATETIME_INPUT_FORMAT).to_string());
    let tabs: Value = std::iter::once(None).chain(ActionTopic::ALL.iter().copied().map(Some)).map(tab).collect();
    let older_query = page
        .next
        .map(|next| build_query(&filters, &[&[("after", next.to_string().as_str())], masking_params].concat()));
    let filters_and_cursor = fields.only(&[&FILTER_NAMES[..], &["after"]].concat());

    Ok(json!({
        "acts": page.actions.iter().map(|action| entry_view(context, action, &names, now)).collect::<Value>(),
        "topics": tabs,
        "topic": query_value("topic"),
        "author": filter.author,
        "about": filter.about,
        "since": format_for_input(filter.period.since),
        "until": format_for_input(filter.period.until),
        "narrow": !filters.is_empty(),
        "first": after.is_none(),
        "newest": build_query(&filters, masking_params),
        "older": older_query,
        // If the search stopped early, the time that it searched back to.
        "back_to": page.next.filter(|_| page.is_truncated).map(|next| time_view(next.at, now)),
        "toggled": build_query(&filters_and_cursor, context.toggled_masking_params()),
    }))
}

/// The topic `sign-ins` has no sign-ins to this page, which only the log has. So its tab names what it lists.
const fn tab_name(topic: Option<ActionTopic>) -> &'static str {
    match topic {
        None => "all but portal tokens",
        Some(ActionTopic::SignIns) => "portal tokens",
        Some(topic) => topic.as_str(),
    }
}

/// The channel and the owner of an action on one person's mail.
fn mail_owner(action: &HistoryEntry) -> Option<(&str, &str)> {
    let channel = action.payload["channel"].as_str().filter(|channel| is_mail(channel))?;
    // Other owners are readable, and could be a part of another word.
    let owner = action.payload["owner"].as_str().filter(|owner| Uuid::try_parse(owner).is_ok())?;
    Some((channel, owner))
}

fn entry_view(context: &RequestContext, action: &HistoryEntry, names: &ReceiverNames, now: DateTime<Utc>) -> Value {
    let named =
        mail_owner(action).and_then(|(channel, owner)| Some(action.words.replace(owner, names.get(channel, owner)?)));
    let path =
        |field: &str, pages: &str| Some(format!("/{pages}/{}", Uuid::try_parse(action.payload[field].as_str()?).ok()?));
    let of_receiver =
        |(channel, owner): &(String, String)| Some(format!("/channels/{channel}?{}", context.receiver_query(owner)?));
    json!({
        "at": time_view(action.recorded_at, now),
        "by": context.mask(&action.by),
        "words": context.mask(named.as_ref().unwrap_or(&action.words)),
        "changes": action.changes.iter().map(|line| context.mask(line)).collect::<Value>(),
        "path": path("delivery", "deliveries")
            .or_else(|| path("announcement", "announcements"))
            .or_else(|| action.receiver.as_ref().and_then(of_receiver)),
    })
}
