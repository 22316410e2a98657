//! The box finds a delivery by each value that is stored with it, and by any two of them.

use postrider::channels::webhook::Endpoints;
use postrider::internal::inspect::ShortId;
use postrider::internal::search::{Criteria, Criterion, Interpretation, interpret};
use postrider::queue::{Filter, Period};
use sqlx::{Connection, PgConnection};
use support::{SeededRng, sized};
use uuid::Uuid;

const CUSTOMERS: [&str; 6] = ["acme", "Bolt Works", "O'Neil & Sons Ltd.", "Zinc (EU)", "Zinc", "tenant:4711"];
const REFERENCES: [&str; 6] =
    ["invoice 7", "PO #12/2026", "\"gold\" plan", "refund for eve@x.example", "100234", "Paid."];
/// A channel of the host.
const SMS: &str =
    "insert into postrider.channels (name, max_age, errors, declared_at) values ('sms', '1 day', '{}', now())";
/// How a value arrives from a ticket, a chat or a spreadsheet.
const FORMS: [fn(&str) -> String; 6] = [
    str::to_owned,
    |value| format!("\"{value}\""),
    |value| format!("“{value}”"),
    |value| format!(" {value}\u{a0}"),
    // The letter case of customers counts only if two differ in nothing else.
    str::to_ascii_uppercase,
    str::to_owned,
];

async fn add_endpoint(connection: &mut PgConnection, customer: &str, url: &str, description: &str) -> Uuid {
    let add = "insert into postrider.webhook_endpoints (id, owner, url, event_types, description)
               values (gen_random_uuid(), $1, $2, '{*}', $3) returning id";
    sqlx::query_scalar(add).bind(customer).bind(url).bind(description).fetch_one(connection).await.unwrap()
}

async fn send_webhook(connection: &mut PgConnection, customer: &str, event_type: &str, reference: &str) -> Uuid {
    let send = sqlx::query("select postrider.send_webhook($1, $2, '{}', reference => $3)");
    send.bind(customer).bind(event_type).bind(reference).execute(&mut *connection).await.unwrap();
    let sent = "select id from postrider.deliveries where subject = $1 order by created_at desc limit 1";
    sqlx::query_scalar(sent).bind(customer).fetch_one(connection).await.unwrap()
}

/// Records deliveries of each kind, and returns them with the values that support may know.
async fn stored(connection: &mut PgConnection, rng: &mut SeededRng) -> Vec<(Uuid, Vec<String>)> {
    let (mut all, shift) = (Vec::new(), rng.index(REFERENCES.len()));
    let reference = |nth: usize| REFERENCES[(nth + shift) % REFERENCES.len()];
    for (nth, customer) in CUSTOMERS.into_iter().enumerate() {
        let (url, event_type) = (format!("https://c{nth}.example/in"), format!("order.step{}", nth % 3));
        let endpoint = add_endpoint(connection, customer, &format!("{url}?key=1"), "Live site").await;
        let id = send_webhook(connection, customer, &event_type, reference(nth)).await;
        // One customer in three keeps its endpoint, one removes it, and one replaces it.
        let fate = (nth + shift) % 3;
        if fate > 0 {
            support::receivers::remove(&Endpoints, connection, endpoint).await;
        }
        if fate > 1 {
            add_endpoint(connection, customer, "https://new.example/in", "").await;
            send_webhook(connection, customer, "order.later", reference(nth)).await;
        }
        let name = format!("{customer} (Live site)");
        all.push((id, vec![customer.into(), name, url, endpoint.to_string(), event_type, reference(nth).into()]));
    }
    for (nth, address) in ["ada@rcpt.example", "o'hara+news@rcpt.example"].into_iter().enumerate() {
        let (account, key) = (format!("u_{nth}"), format!("reset:{address}"));
        let send = "select (postrider.send_mail(array[$1], 'Code', 'Text', account => $2, reference => $3))[1]";
        let send = sqlx::query_scalar(send).bind(address).bind(&account).bind(reference(nth));
        let id: Uuid = send.fetch_one(&mut *connection).await.unwrap();
        let link = format!("mailto:{}?subject=Help", address.replace('+', "%2B"));
        let (named, message_id) = (format!("Ada L <{address}>"), format!("<{id}@sender.example>"));
        all.push((id, vec![address.into(), link, named, account, message_id, reference(nth).into()]));

        let values = [format!("pager {nth}"), format!("+1555010{nth}"), format!("case {nth}"), key];
        let record = "select postrider.record_delivery('sms', $1[1], $1[2], '{\"type\": \"page\"}', $1[3],
                          case when $2 then $1[4] end, case when not $2 then $1[4] end)";
        let id = sqlx::query_scalar(record).bind(&values[..]).bind(nth == 0).fetch_one(&mut *connection).await.unwrap();
        all.push((id, [&values[..], &["page".into()]].concat()));
    }
    let fail = "update postrider.deliveries set status = 'failed', last_error = '503' where id = $1";
    sqlx::query(fail).bind(all[6].0).execute(&mut *connection).await.unwrap();
    for (id, values) in &mut all {
        let more =
            "select array_remove(array[channel, status, last_error], null) from postrider.deliveries where id = $1";
        values.extend(sqlx::query_scalar::<_, Vec<String>>(more).bind(*id).fetch_one(&mut *connection).await.unwrap());
        values.extend([id.to_string(), ShortId::shown(*id)]);
    }
    all
}

async fn listed(connection: &mut PgConnection, filters: &[(Criterion, String)]) -> Vec<Uuid> {
    let criteria = Criteria::default().with(filters.iter().map(|(criterion, value)| (*criterion, Some(value))));
    let page = criteria.build_search(connection).await.unwrap().page(connection, None, 100).await.unwrap();
    page.rows.iter().map(|row| row.id).collect()
}

/// The readings of a text, and the deliveries of the first one.
async fn typed(connection: &mut PgConnection, text: &str) -> (Vec<String>, Vec<Uuid>) {
    let readings = interpret(connection, text).await.unwrap();
    (readings.iter().map(Interpretation::to_string).collect(), listed(connection, readings[0].filters()).await)
}

/// The small size types a sample. `POSTRIDER_SEARCH_SEED` chooses other values, forms and pairs.
#[tokio::test]
#[ignore = "slow: make test-long"]
async fn each_stored_value_and_each_pair_in_either_order_finds_the_delivery() {
    let seed: u64 = std::env::var("POSTRIDER_SEARCH_SEED").map_or(1, |seed| seed.parse().unwrap());
    let rng = &mut SeededRng::new(seed, 0);
    let database = support::prepared_database(&[SMS]).await;
    let connection = &mut database.connect().await;
    let mut missed = Vec::new();
    for (id, values) in stored(connection, rng).await {
        let mut texts = Vec::new();
        for (nth, first) in values.iter().enumerate() {
            if rng.index(sized(4, 1)) == 0 {
                texts.push(FORMS[rng.index(FORMS.len())](first));
            }
            for second in &values[..nth] {
                if rng.index(sized(64, 1)) == 0 {
                    let [first, second] = [first, second].map(|value| FORMS[rng.index(FORMS.len())](value));
                    texts.extend([format!("{first} {second}"), format!("{second} {first}")]);
                }
            }
        }
        for text in texts {
            let (readings, found) = typed(connection, &text).await;
            missed.extend((!found.contains(&id)).then(|| format!("{text}: {readings:?}")));
        }
    }
    assert!(missed.is_empty(), "seed {seed} missed {}:\n{}", missed.len(), missed.join("\n"));
}

#[tokio::test]
async fn an_id_as_a_list_shows_it_finds_only_its_delivery() {
    let database = support::database().await;
    let connection = &mut database.connect().await;
    add_endpoint(connection, "acme", "https://acme.example/", "").await;
    let id = send_webhook(connection, "acme", "order.paid", "7").await;
    send_webhook(connection, "acme", "order.paid", "8").await;

    assert_eq!(typed(connection, &ShortId::shown(id)).await.1, [id]);
}

#[tokio::test]
async fn both_values_of_a_pair_narrow_the_search_and_other_meanings_are_offered() {
    let database = support::prepared_database(&[SMS]).await;
    let connection = &mut database.connect().await;
    let mut ids = Vec::new();
    for (customer, reference) in
        [("Bolt", "Works 7"), ("Bolt Works", "7"), ("Bolt Works (EU)", "7"), ("Bolt Works", "8")]
    {
        let endpoint = add_endpoint(connection, customer, "https://bolt.example/", "").await;
        ids.push(send_webhook(connection, customer, "order.paid", reference).await);
        support::receivers::remove(&Endpoints, connection, endpoint).await;
    }
    assert_eq!(typed(connection, "8 bolt works").await.1, [ids[3]]);
    assert_eq!(typed(connection, "Bolt Works 9").await.1, Vec::<Uuid>::new());
    let mut of_customer = listed(connection, &[(Criterion::Customer, "Bolt Works".into())]).await;
    of_customer.sort_unstable_by_key(|id| ids.iter().position(|known| known == id));
    assert_eq!(of_customer, [ids[1], ids[3]], "Bolt Works (EU) is another customer");
    let both = ["customer “Bolt” and reference “Works 7”", "customer “Bolt Works” and reference “7”"];
    assert_eq!(typed(connection, "Bolt Works 7").await, (both.map(str::to_owned).to_vec(), vec![ids[0]]));

    let of_account = "select postrider.send_mail('{ada@rcpt.example}', 'Code', 'Text', account => 'u_7'),
                             postrider.record_delivery('sms', 'pager', '+15550100', '{}', subject => 'u_7')";
    sqlx::query(of_account).execute(&mut *connection).await.unwrap();
    assert_eq!(typed(connection, "u_7").await.0, ["recipient “u_7”", "text “u_7”"]);
}

#[tokio::test]
async fn a_search_by_customer_reads_only_the_removals_of_its_own_endpoints() {
    let database = support::database().await;
    let connection = &mut database.connect().await;
    let acts = "insert into postrider.events (id, kind, payload, is_act)
                select gen_random_uuid(), 'receiver_removed',
                       jsonb_build_object('receiver', 'endpoint', 'owner', gen_random_uuid(), 'name', 'customer ' || n), true
                  from generate_series(1, 3000) n;
                analyze postrider.events";
    sqlx::raw_sql(acts).execute(database.pool()).await.unwrap();
    let connection = &mut *connection.begin().await.unwrap();
    typed(connection, "customer 7 invoice 7").await;
    let read = "select sum(pg_stat_get_xact_tuples_returned(c.oid))::bigint from pg_class c
                 where c.oid = 'postrider.events'::regclass
                    or c.oid in (select indexrelid from pg_index where indrelid = 'postrider.events'::regclass)";
    let read: i64 = sqlx::query_scalar(read).fetch_one(connection).await.unwrap();
    assert!((1..100).contains(&read), "{read} entries");
}

#[tokio::test]
async fn a_text_of_many_words_reads_the_endpoints_no_more_often_than_one_word() {
    let database = support::database().await;
    let connection = &mut database.connect().await;
    add_endpoint(connection, "acme", "https://acme.example/", "").await;
    let connection = &mut *connection.begin().await.unwrap();
    let mut scans = Vec::new();
    for text in ["a", "b", "c d e f"] {
        interpret(connection, text).await.unwrap();
        let read = "select sum(pg_stat_get_xact_numscans(c.oid))::bigint from pg_class c where c.relname like 'webhook_endpoints%'";
        scans.push(sqlx::query_scalar::<_, i64>(read).fetch_one(&mut *connection).await.unwrap());
    }
    assert!(scans[1] > scans[0] && scans[2] - scans[1] == scans[1] - scans[0], "{scans:?}");
}

/// Five deliveries about `Ada`, one for each place where such a delivery can be, behind 12,000 newer ones about others.
/// Her webhook is of an endpoint that no longer exists.
const SUBJECTS: &str = r#"
    insert into postrider.deliveries (id, event_id, channel, owner, subject, destination, payload, status, created_at, status_since)
    select (lpad(to_hex((date_part('epoch', at) * 1000)::bigint), 12, '0') || '70008000000000000000')::uuid,
           gen_random_uuid(), channel, owner, subject, 'd', payload::jsonb, 'succeeded', at, at
      from (values (12001, 'backchannel_logout', 'shop', 'Ada', '{}'),
                   (12002, 'email', 'somebody', 'Ada', '{}'),
                   (12003, 'email', 'Ada', 'Ada', '{}'),
                   (12004, 'email', 'somebody', 'Ada', '{"message": {"recipients": ["a@a.example", "b@a.example"]}}'),
                   (12005, 'webhook', 'gone', 'Ada', '{}'),
                   (12006, 'email', 'Ada', 'ada', '{}')
            union all
            select n, (array['backchannel_logout', 'email'])[n % 2 + 1], 'other', 'other ' || n, '{}'
              from generate_series(1, 12000) n) as d (n, channel, owner, subject, payload)
     cross join lateral (select now() - n * interval '1 second') as t (at);
    analyze postrider.deliveries"#;

fn about_ada(channel: Option<&str>) -> Criteria {
    let filter = Filter { subject: Some("Ada".into()), ..Filter::default() };
    Criteria::new(filter, Period::default()).with([(Criterion::Channel, channel)])
}

#[tokio::test]
async fn a_search_by_subject_reads_only_its_matches_outside_webhooks() {
    let database = support::prepared_database(&[SUBJECTS]).await;
    let connection = &mut database.connect().await;
    let connection = &mut *connection.begin().await.unwrap();
    for (channel, count) in [("backchannel_logout", 1), ("email", 3)] {
        let search = about_ada(Some(channel)).build_search(connection).await.unwrap();
        let page = search.page(connection, None, 100).await.unwrap();
        assert_eq!((page.rows.len(), page.next), (count, None), "{channel}");
    }

    let read = "select sum(pg_stat_get_xact_tuples_returned(c.oid))::bigint from pg_class c
                 where c.oid = 'postrider.deliveries'::regclass
                    or c.oid in (select indexrelid from pg_index where indrelid = 'postrider.deliveries'::regclass)";
    let read: i64 = sqlx::query_scalar(read).fetch_one(connection).await.unwrap();
    assert!((1..200).contains(&read), "{read} entries");
}

#[tokio::test]
async fn a_search_by_subject_that_stops_early_lacks_only_webhooks_and_finds_them_if_it_goes_on() {
    let database = support::prepared_database(&[SUBJECTS]).await;
    let connection = &mut database.connect().await;
    let search = about_ada(None).build_search(connection).await.unwrap();

    let first = search.first(connection, 100).await.unwrap();
    let channels = Vec::from_iter(first.rows.iter().map(|row| row.channel.as_str()));
    assert_eq!(channels, ["backchannel_logout", "email", "email", "email"]);
    assert!(first.back_to.is_some());

    let whole = search.for_up_to(std::time::Duration::MAX).first(connection, 100).await.unwrap();
    assert_eq!((whole.rows.len(), whole.back_to), (5, None));
}
