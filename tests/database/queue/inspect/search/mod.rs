//! The search, beside more deliveries than one step looks at.

mod ids;

use std::collections::BTreeSet;
use std::time::Duration;

use chrono::{DateTime, TimeDelta, Utc};
use postrider::internal::inspect::Log;
use postrider::internal::search::{Criteria, Criterion};
use postrider::queue::{self, Cursor, Filter, Period};
use postrider_actors::Status;
use sqlx::{AssertSqlSafe, Connection, PgConnection};
use support::program::TIMEOUT;
use support::{SeededRng, TestDatabase, eventually, sized};
use uuid::Uuid;

/// One delivery a minute for ten days. Every hundredth got its status days after it was recorded.
const ROWS: &str = "
    insert into postrider.deliveries (id, event_id, channel, owner, subject, destination, payload, metadata, status, last_error,
                                      created_at, status_since)
    select (lpad(to_hex((extract(epoch from t.at) * 1000)::bigint), 12, '0') || lpad(to_hex(n), 20, '0'))::uuid, gen_random_uuid(),
           case when n % 10 = 0 then 'email' else 'webhook' end,
           case when n % 501 = 0 then 'rare' when n % 3 = 0 then 'busy' else 'other ' || n % 50 end,
           case when n % 2003 = 0 then 'seldom' end, 'https://a.example/',
           case when n % 10 = 0 then jsonb_build_object('message', jsonb_build_object(
                    'kind', 'mail', 'address', case when n % 700 = 0 then 'Ada@a.example' else n || '@a.example' end,
                    'mime', replace(encode(convert_to('Message-ID: <' || n || E'@a.example>\\r\\n\\r\\nText', 'UTF8'), 'base64'), E'\\n', '')))
                else jsonb_build_object('type', case when n % 1501 = 0 then 'user.deleted' else 'invoice.paid' end) end,
           case when n % 7 = 0 then jsonb_build_object('reference', case when n % 11 = 0 then 'Invoice 7' else 'other' end) end,
           s.status, case when s.status = 'failed' then (array['503', 'timeout'])[1 + n % 2] end,
           t.at, case when n % 100 = 1 then least(now(), t.at + interval '4 days') else t.at end
      from generate_series(1, 14000) n,
           lateral (select date_trunc('second', now()) - n * interval '1 minute') as t (at),
           lateral (select case when n % 97 = 0 then 'failed' when n % 89 = 0 then 'pending' else 'succeeded' end) as s (status);
    analyze postrider.deliveries";

/// Gives some deliveries that have not succeeded another status, and records new ones.
const CHANGE: &str = "
    with new as (insert into postrider.deliveries (id, event_id, channel, owner, destination, payload)
                 values (postrider.new_id(), gen_random_uuid(), 'webhook', 'rare', 'https://a.example/', '{}'))
    update postrider.deliveries d
       set status = $1, status_since = statement_timestamp(), last_error = case when $1 = 'failed' then '503' end
     where d.id in (select id from postrider.deliveries where status <> 'succeeded' order by md5(id::text || $2) limit $3)
    returning d.id";

async fn filled() -> (TestDatabase, PgConnection) {
    // The rows grow old in the template, so each day has its own.
    let today = format!("select '{}'", Utc::now().date_naive());
    let database = support::prepared_database(&[&today, ROWS]).await;
    let connection = queue::connect(&database.options(), Duration::from_secs(120)).await.unwrap();
    (database, connection)
}

async fn matching(database: &TestDatabase, condition: &str) -> BTreeSet<Uuid> {
    let ids = AssertSqlSafe(format!("select id from postrider.deliveries where {condition}"));
    sqlx::query_scalar(ids).fetch_all(database.pool()).await.unwrap().into_iter().collect()
}

fn by(criterion: Criterion, value: &str) -> Criteria {
    Criteria::default().with([(criterion, Some(value))])
}

/// A search, the same in SQL, and whether a change of status can change what it matches.
fn some_search(rng: &mut SeededRng, round: usize, now: DateTime<Utc>) -> (Criteria, String, bool) {
    let fixed = [
        (None, "true"),
        (Some((Criterion::Receiver, "rare")), "owner = 'rare'"),
        (Some((Criterion::Receiver, "busy")), "owner = 'busy'"),
        (Some((Criterion::Channel, "email")), "channel = 'email'"),
        (Some((Criterion::Reference, "INVOICE 7")), "metadata ->> 'reference' = 'Invoice 7'"),
        (Some((Criterion::Reference, "other")), "metadata ->> 'reference' = 'other'"),
        (Some((Criterion::To, "ada@A.example")), "payload #>> '{message,address}' = 'Ada@a.example'"),
        (Some((Criterion::EventType, "User.*")), "payload ->> 'type' = 'user.deleted'"),
        (Some((Criterion::Text, "Seldom")), "subject = 'seldom'"),
    ];
    // Each filter comes alone twice before it is mixed with others.
    if let Some((filter, condition)) = fixed.iter().cycle().take(2 * fixed.len()).nth(round) {
        let criteria = filter.map_or_else(Criteria::default, |(criterion, value)| by(criterion, value));
        return (criteria, (*condition).to_owned(), false);
    }
    let (first, second) = (fixed[round % fixed.len()], rng.choose(&[fixed[0], fixed[0], fixed[2], fixed[7]]));
    let second = if first.0.map(|one| one.0) == second.0.map(|one| one.0) { fixed[0] } else { second };
    let changing = [
        (None, "true"),
        (None, "true"),
        (Some((Criterion::Status, "failed")), "status = 'failed'"),
        (Some((Criterion::Status, "succeeded")), "status = 'succeeded'"),
        (Some((Criterion::Error, "503")), "last_error = '503'"),
    ];
    let third = rng.choose(&changing);
    let days = rng.choose(&[(None, None), (None, None), (Some(9), None), (None, Some(1)), (Some(6), Some(5))]);
    let [since, until] = [days.0, days.1].map(|days| days.map(|days| now - TimeDelta::days(days)));
    let mut conditions = [first.1, second.1, third.1].map(str::to_owned).to_vec();
    conditions.extend(since.map(|since| format!("status_since >= '{since}'")));
    conditions.extend(until.map(|until| format!("status_since < '{until}'")));
    let filters = [first.0, second.0, third.0].into_iter().flatten().map(|(criterion, value)| (criterion, Some(value)));
    let criteria = Criteria::new(Filter::default(), Period { since, until }).with(filters);
    (criteria, conditions.join(" and "), third.0.is_some() || days != (None, None))
}

/// `POSTRIDER_SEARCH_SEED` chooses other searches and changes.
#[tokio::test]
async fn pages_neither_skip_nor_repeat_a_delivery_while_statuses_change() {
    let seed: u64 = std::env::var("POSTRIDER_SEARCH_SEED").map_or(1, |seed| seed.parse().unwrap());
    let rng = &mut SeededRng::new(seed, 0);
    let (database, mut connection) = filled().await;
    let now = sqlx::query_scalar("select now()").fetch_one(&mut connection).await.unwrap();
    let (mut stopped_early, mut changed_and_listed) = (0, 0);
    // Every fourth round still has each filter and each size of page.
    for round in (0..45).step_by(sized(4, 1)) {
        let (criteria, condition, can_change) = some_search(rng, round, now);
        let search = criteria.build_search(&mut connection).await.unwrap();
        let at_first = matching(&database, &condition).await;
        let limit = u32::try_from(at_first.len()).unwrap() / [4, 1, 3, 6, 2][round / 9] + 1;
        let (mut listed, mut changed, mut after) = (Vec::new(), BTreeSet::new(), None);
        loop {
            // Successes are final, so few of them leave enough to change.
            let (status, number) = rng.choose(&[("pending", 40), ("failed", 40), ("cancelled", 20), ("succeeded", 3)]);
            let change = sqlx::query_scalar(CHANGE).bind(status).bind(format!("{round} {after:?}")).bind(number);
            let (page, ids) =
                tokio::join!(search.page(&mut connection, after, limit), change.fetch_all(database.pool()));
            let (page, ids): (_, Vec<Uuid>) = (page.unwrap(), ids.unwrap());
            changed.extend(ids);
            listed.extend(page.rows.iter().map(|row| row.id));
            stopped_early += usize::from(page.back_to.is_some());
            after = page.next;
            if after.is_none() {
                break;
            }
        }
        let case = format!("seed {seed}, pages of {limit}: {condition}");
        assert!(listed.is_sorted_by(|one, next| one > next), "repeated or out of order; {case}");
        let (listed, at_last) = (BTreeSet::from_iter(listed), matching(&database, &condition).await);
        let is_sure = |id: &&Uuid| !can_change || !changed.contains(id);
        assert_eq!(at_first.difference(&listed).filter(is_sure).count(), 0, "skipped; {case}");
        assert_eq!(listed.difference(&at_last).filter(is_sure).count(), 0, "listed without a match; {case}");
        changed_and_listed += listed.intersection(&changed).count();
    }
    assert!(stopped_early > 0 && changed_and_listed > 0, "{stopped_early}, {changed_and_listed}");
}

/// The entries that this transaction has read from the table and its indexes.
async fn entries_read(connection: &mut PgConnection) -> i64 {
    let read = "select sum(pg_stat_get_xact_tuples_returned(c.oid))::bigint from pg_class c
                 where c.oid = 'postrider.deliveries'::regclass
                    or c.oid in (select indexrelid from pg_index where indrelid = 'postrider.deliveries'::regclass)";
    sqlx::query_scalar(read).fetch_one(connection).await.unwrap()
}

#[tokio::test]
async fn indexes_find_deliveries_of_any_age_and_other_searches_say_where_they_stopped() {
    let (database, mut connection) = filled().await;
    let connection = &mut *connection.begin().await.unwrap();
    let mime = "payload #>> '{message,address}' = '13990@a.example'";
    for (criteria, condition, most) in [
        (by(Criterion::To, "Ada <ADA@a.example>"), "payload #>> '{message,address}' = 'Ada@a.example'", 1_000),
        (by(Criterion::MessageId, "<13990@A.example>"), mime, 1_000),
        (by(Criterion::Reference, "invoice 7"), "metadata ->> 'reference' = 'Invoice 7'", 1_500),
        (by(Criterion::Receiver, "rare"), "owner = 'rare'", 150),
        (by(Criterion::Status, "failed"), "status = 'failed'", 3_000),
        (by(Criterion::Error, "timeout"), "last_error = 'timeout'", 3_000),
    ] {
        let before = entries_read(connection).await;
        let page = criteria.build_search(connection).await.unwrap().page(connection, None, 200).await.unwrap();
        let read = entries_read(connection).await - before;
        assert_eq!(BTreeSet::from_iter(page.rows.iter().map(|row| row.id)), matching(&database, condition).await);
        assert!(!page.rows.is_empty() && page.next.is_none() && read < most, "{condition}: {read} entries");
    }

    for (criterion, value) in [(Criterion::MessageId, "13350@a.example"), (Criterion::To, "13350@a.example")] {
        let page =
            by(criterion, value).build_search(connection).await.unwrap().page(connection, None, 9).await.unwrap();
        assert_eq!(Vec::from_iter(page.rows.iter().map(|row| row.status.as_str())), ["pending"]);
    }

    let search = by(Criterion::EventType, "user.deleted").build_search(connection).await.unwrap();
    let page = search.page(connection, None, 50).await.unwrap();
    let searched = format!("payload ->> 'type' = 'user.deleted' and created_at >= '{}'", page.back_to.unwrap());
    assert_eq!((page.rows.len(), matching(&database, &searched).await.len()), (7, 7));
    assert_eq!(search.count(connection, 100).await.unwrap().to_string(), "7+");
    let patient = search.for_up_to(Duration::from_secs(600)).page(connection, None, 50).await.unwrap();
    assert_eq!((patient.rows.len(), patient.back_to, patient.next), (9, None, None));

    let failed = by(Criterion::Reference, "other").build_search(connection).await.unwrap();
    let selected = failed.select(connection, &[Status::Failed], 1000).await.unwrap().ids;
    let expected = matching(&database, "metadata ->> 'reference' = 'other' and status = 'failed'").await;
    assert_eq!(BTreeSet::from_iter(selected.iter().map(|id| id.as_uuid())), expected);
}

#[tokio::test]
async fn the_next_cursor_leads_through_full_pages_and_searches_that_stop_early() {
    let (database, mut connection) = filled().await;
    let mark_oldest = "update postrider.deliveries set subject = 'oldest'
                        where id = (select id from postrider.deliveries order by id limit 1)";
    database.execute(mark_oldest).await;

    // The first page is full, short or empty.
    for (subject, limit, stops_early) in [("seldom", 2, false), ("seldom", 50, true), ("oldest", 50, true)] {
        let filter = Filter { subject: Some(subject.into()), ..Filter::default() };
        let mut pages = vec![queue::page(&mut connection, &filter, None, limit).await.unwrap()];
        while let Some(after) = pages.last().unwrap().next_cursor() {
            pages.push(queue::page(&mut connection, &filter, Some(after), limit).await.unwrap());
            assert!(pages.len() < 20, "the list does not end");
        }
        assert_eq!(pages[0].back_to.is_some(), stops_early);
        let listed: Vec<Uuid> = pages.iter().flat_map(|page| &page.rows).rev().map(|row| row.id).collect();
        assert_eq!(listed, Vec::from_iter(matching(&database, &format!("subject = '{subject}'")).await));
    }
}

#[tokio::test]
async fn a_page_whose_deliveries_all_change_while_it_is_read_does_not_end_the_list() {
    let database = support::granted_database().await;
    let record =
        "select postrider.enqueue('webhook', 'x', 'https://a.example/', payload => '{}') from generate_series(1, 2)";
    database.execute(record).await;
    let ids = Vec::from_iter(matching(&database, "true").await);

    // The search finds the ids without the lanes, and needs them for the rows.
    let mut sender = database.connect().await;
    support::sql::execute(&mut sender, "begin; lock table postrider.delivery_lanes").await;
    let fail_meanwhile = async {
        let is_waiting = "select exists (select from pg_locks l join pg_database d on d.oid = l.database
                                          where d.datname = current_database() and not l.granted)";
        eventually(TIMEOUT, "the search waits", async || database.scalar(is_waiting).await).await;
        let fail = format!(
            "update postrider.deliveries set status = 'failed', last_error = '500' where id = '{}'; commit",
            ids[1]
        );
        support::sql::execute(&mut sender, &fail).await;
    };
    let mut connection = database.connect().await;
    let pending = Filter { status: Some(Status::Pending), ..Filter::default() };
    let (found, ()) = tokio::join!(queue::page(&mut connection, &pending, None, 1), fail_meanwhile);
    assert_eq!(Vec::from_iter(found.unwrap().rows.iter().map(|row| row.id)), [ids[0]]);
}

#[tokio::test]
async fn cursors_lead_through_all_deliveries() {
    let (database, mut connection) = filled().await;
    let seldom = Filter { subject: Some("seldom".into()), ..Filter::default() };
    let first = queue::page(&mut connection, &seldom, None, 50).await.unwrap();
    let after = Cursor { status_since: first.back_to.unwrap(), id: Uuid::max() };
    let rest = queue::page(&mut connection, &seldom, Some(after), 50).await.unwrap();
    let listed: Vec<Uuid> = first.rows.iter().chain(&rest.rows).rev().map(|row| row.id).collect();
    assert_eq!((listed, rest.back_to), (Vec::from_iter(matching(&database, "subject = 'seldom'").await), None));

    let (log, mut listed, mut after) = (Log::of("webhook".parse().unwrap(), vec!["rare".into()]), Vec::new(), None);
    while listed.is_empty() || after.is_some() {
        let (rows, next) = log.page(&mut connection, after, 4).await.unwrap();
        listed.splice(0..0, rows.iter().rev().map(|row| row.id));
        after = next;
    }
    assert_eq!(listed, Vec::from_iter(matching(&database, "owner = 'rare' and channel = 'webhook'").await));

    // A caller without a cursor still gets the failures that lie beyond the search.
    let oldest = "update postrider.deliveries set status = 'failed', subject = 'stuck'
                   where id = (select id from postrider.deliveries order by id limit 1)";
    sqlx::query(oldest).execute(database.pool()).await.unwrap();
    let stuck = Filter { subject: Some("stuck".into()), ..Filter::default() };
    assert_eq!(queue::search(&mut connection, &stuck, 5).await.unwrap().rows.len(), 1);
}

/// An error in the expression of an index would fail the host's transaction or the outcome.
#[tokio::test]
async fn no_payload_or_metadata_makes_an_index_fail() {
    let database = support::database().await;
    let record = r#"
        with long as (select string_agg(md5(n::text), '') as text from generate_series(1, 120) n)
        select count(postrider.record_delivery(
                   'email', 'owner', 'nowhere', jsonb_build_object('message', m.message),
                   metadata => jsonb_build_object('reference', v.value, 'message_id', case when v.value = '7' then v.value end)))
          from long,
               unnest(array['7', 'null', '[1]', '"="', '"AA=A"', '"ÄÄÄÄ"', '"AAAA/w=="', to_jsonb(long.text)]) as v (value),
               unnest(array[v.value, '["mime"]', jsonb_build_object('address', v.value, 'mime', v.value),
                            jsonb_build_object('mime', replace(encode(convert_to('Message-ID: <' || long.text || '>', 'UTF8'), 'base64'), E'\n', ''))
                      ]) as m (message)"#;
    assert_eq!(sqlx::query_scalar::<_, i64>(record).fetch_one(database.pool()).await.unwrap(), 32);
    sqlx::query("update postrider.deliveries set status = 'failed'").execute(database.pool()).await.unwrap();
}
