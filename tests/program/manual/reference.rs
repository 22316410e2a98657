//! The manual's signatures, readable tables and steps to uninstall fit the real schema.

use std::collections::BTreeSet;

use sqlx::AssertSqlSafe;

/// The name, required arguments, optional arguments and result of each function that a host may call.
const SIGNATURES: &str = "
    select array[proname::text,
                 coalesce(string_agg(typed, ', ' order by place) filter (where place <= pronargs - pronargdefaults), ''),
                 coalesce(string_agg(typed, ', ' order by place) filter (where place > pronargs - pronargdefaults and place <= pronargs), ''),
                 coalesce(string_agg(typed, ', ' order by place) filter (where place > pronargs), prorettype::regtype::text)]
      from pg_proc
      left join lateral (select name || ' ' || replace(type::regtype::text, 'timestamp with time zone', 'timestamptz') as typed, place
                           from unnest(proargnames, coalesce(proallargtypes, proargtypes::oid[])) with ordinality as a(name, type, place)
                        ) as arguments on true
     where pronamespace = 'postrider'::regnamespace and prorettype <> 'trigger'::regtype
       and (prosecdef or proname in ('try_call', 'last_delivery_ids'))
     group by proname, pronargs, pronargdefaults, prorettype";

fn page(name: &str) -> String {
    std::fs::read_to_string(support::repository(&format!("docs/{name}"))).unwrap()
}

/// For each row of the table below this heading of docs/sql.md, the code in each cell.
fn rows(heading: &str) -> Vec<Vec<String>> {
    let page = page("sql.md");
    let section = page.split("\n## ").find(|section| section.starts_with(heading)).unwrap();
    let code = |cell: &str| Vec::from_iter(cell.split('`').skip(1).step_by(2)).join(", ");
    let rows = section.lines().filter_map(|line| line.strip_prefix('|')?.strip_suffix('|')).skip(2);
    rows.map(|row| row.split('|').map(code).collect()).collect()
}

#[tokio::test]
async fn the_manual_has_the_signature_of_each_sql_function() {
    let database = support::database().await;
    let real: Vec<Vec<String>> = sqlx::query_scalar(SIGNATURES).fetch_all(database.pool()).await.unwrap();
    let (real, shown) = (BTreeSet::from_iter(real), BTreeSet::from_iter(rows("Signatures")));
    let differing = Vec::from_iter(real.symmetric_difference(&shown));
    assert!(differing.is_empty(), "docs/sql.md and the database differ in {differing:#?}");
}

#[tokio::test]
async fn the_columns_that_users_may_read_exist() {
    let (database, tables) = (support::database().await, rows("Tables that you may read"));
    assert!(!tables.is_empty());
    for row in tables {
        let query = format!("select {} from {}", row[2], row[0]);
        sqlx::raw_sql(AssertSqlSafe(query)).execute(database.pool()).await.unwrap();
    }
}

#[tokio::test]
async fn the_steps_to_uninstall_find_the_hosts_dependents_and_leave_its_rows() {
    let (database, page) = (support::database().await, page("install.md"));
    let steps = page.split("\n## ").find(|section| section.starts_with("Uninstall")).unwrap();
    let blocks =
        |language: &str| Vec::from_iter(steps.split(language).skip(1).map(|rest| rest.split("```").next().unwrap()));
    let ([find, remove], [shown]) = (&blocks("```sql\n")[..], &blocks("```text\n")[..]) else { panic!("other blocks") };
    let host = "
        create table public.invoices (id integer, endpoint uuid references postrider.webhook_endpoints);
        insert into public.invoices values (7);
        create view public.failed_mail as select id from postrider.deliveries where status = 'failed';
        create function public.tell_paid() returns trigger language plpgsql
            as $$ begin perform \"postrider\".\"send_webhook\"('acme', 'invoice.paid', '{}'); return null; end $$";
    let connection = &mut database.connect().await;
    sqlx::raw_sql(host).execute(&mut *connection).await.unwrap();

    let found: Vec<String> = sqlx::query_scalar(AssertSqlSafe(*find)).fetch_all(&mut *connection).await.unwrap();
    assert_eq!(BTreeSet::from_iter(found.iter().map(String::as_str)), BTreeSet::from_iter(shown.lines()));

    sqlx::raw_sql(AssertSqlSafe(*remove)).execute(&mut *connection).await.unwrap();
    let left = "select (select count(*) from pg_namespace where nspname ~ 'postrider'), count(*) from public.invoices";
    assert_eq!(sqlx::query_as::<_, (i64, i64)>(left).fetch_one(&mut *connection).await.unwrap(), (0, 1));
    postrider::migrate(connection).await.unwrap();
}
