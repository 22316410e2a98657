//! The indexes by period find a delivery whatever the age or the form of its id.

use postrider::channels::owners_meant;
use postrider::internal::search::{Criteria, Criterion};
use sqlx::{Connection, PgConnection};
use uuid::Uuid;

/// Ada, Bob and Cy each get a mail for each id: the extremes, random ones, and those of times around the last week.
const ROWS: &str = "
    with ids (id) as (
        select '00000000000000000000000000000000' union all select 'fffffffffffffffffffffffffffffff0'
        union all select md5(n::text) from generate_series(1, 20) n
        union all select lpad(to_hex((date_part('epoch', now() - t.ago) * 1000)::bigint), 12, '0') || '70008000000000000000'
          from unnest('{-1 year, -1 hour, 0, 140 min, 280 min, 7 days, 214 hours, 216 hours, 218 hours, 30 days, 20 years}'::interval[])
               as t (ago))
    insert into postrider.deliveries (id, event_id, channel, owner, subject, destination, payload, metadata, status)
    select (left(i.id, 31) || p.digit)::uuid, gen_random_uuid(), 'email', p.name, 'user ' || p.name, 'there',
           jsonb_build_object('message', jsonb_build_object('kind', 'mail', 'address', p.name || '@Rcpt.example')),
           jsonb_build_object('reference', p.name, 'message_id', p.name || '@id.example'), 'succeeded'
      from ids i, (values ('ada', '0'), ('bob', 'f'), ('cy', '7')) as p (name, digit)";
const EACH: usize = 33;

async fn found(connection: &mut PgConnection, criterion: Criterion, value: &str) -> Vec<Uuid> {
    let search = Criteria::default().with([(criterion, Some(value))]).build_search(connection).await.unwrap();
    let (mut ids, mut after) = (Vec::new(), None);
    loop {
        let page = search.page(connection, after, 5).await.unwrap();
        ids.extend(page.rows.iter().map(|row| row.id));
        after = page.next;
        if after.is_none() {
            return ids;
        }
    }
}

#[tokio::test]
async fn search_and_erase_find_deliveries_with_any_id() {
    let database = support::database().await;
    let connection = &mut database.connect().await;
    sqlx::raw_sql(ROWS).execute(&mut *connection).await.unwrap();
    for (person, erase) in [
        ("ada", "select erased from postrider.erase(address => 'ADA@rcpt.example')"),
        ("bob", "select erased from postrider.erase('bob')"),
        ("cy", "select erased from postrider.erase('user cy')"),
    ] {
        let all = sqlx::query_scalar("select id from postrider.deliveries where owner = $1 order by id desc");
        let all: Vec<Uuid> = all.bind(person).fetch_all(&mut *connection).await.unwrap();
        assert_eq!(all.len(), EACH);
        for (criterion, value) in [
            (Criterion::To, format!("{person}@rcpt.example")),
            (Criterion::Reference, person.to_uppercase()),
            (Criterion::MessageId, format!("{person}@id.example")),
            (Criterion::Receiver, person.to_owned()),
        ] {
            assert_eq!(found(connection, criterion, &value).await, all, "{value}");
        }
        let erased: i64 = sqlx::query_scalar(erase).fetch_one(&mut *connection).await.unwrap();
        assert_eq!(usize::try_from(erased), Ok(EACH), "{erase}");
    }
}

#[tokio::test]
async fn the_owners_of_an_address_are_found_without_reading_other_mail() {
    let database = support::database().await;
    let connection = &mut database.connect().await;
    let others = "
        insert into postrider.deliveries (id, event_id, channel, owner, destination, payload, status)
        select postrider.new_id(), gen_random_uuid(), 'email', n, 'there',
               jsonb_build_object('message', jsonb_build_object('address', n || '@rcpt.example')), 'succeeded'
          from generate_series(1, 3000) n";
    for statement in [ROWS, others, "analyze postrider.deliveries"] {
        sqlx::raw_sql(statement).execute(&mut *connection).await.unwrap();
    }
    let read = "select seq_tup_read + idx_tup_fetch from pg_stat_xact_user_tables where relid = 'postrider.deliveries'::regclass";
    let mut transaction = connection.begin().await.unwrap();
    let before: i64 = sqlx::query_scalar(read).fetch_one(&mut *transaction).await.unwrap();
    let owners = owners_meant(&mut transaction, &"email".parse().unwrap(), "ADA@rcpt.example").await.unwrap();
    let after: i64 = sqlx::query_scalar(read).fetch_one(&mut *transaction).await.unwrap();
    // The other one is made of the address.
    assert!(owners.len() == 2 && owners.contains(&"ada".to_owned()), "{owners:?}");
    assert!(after - before < 500, "{} rows", after - before);
}
