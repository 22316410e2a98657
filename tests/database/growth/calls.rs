//! No call's cost follows the calls before it in its transaction, or other people's mail that waits. The cost is the number of
//! rows and index entries that it reads.

use sqlx::PgConnection;
use support::sql::execute;

use crate::locks::SITE;

/// `n` is a name of its own for each call. Later calls use the accounts and groups of earlier ones.
const CALLS: [&str; 21] = [
    "send_mail(array[n || '@rcpt.example'], 'Hi', 'Hello')",
    "send_mail('{ada@rcpt.example}', 'Hi', 'Hello', dedup_key => 'once')",
    "send_mail('{ada@rcpt.example}', 'Digest', n, dedup_key => 'digest', replace => true)",
    "send_mail(array[n || '@rcpt.example'], 'Code', '1', dedup_key => 'code', replace => true)",
    "send_email(n || '@rcpt.example', 'address_added', '{\"handle\": \"ada\", \"page\": \"https://id.example\"}')",
    "send_webhook('acme', 'a.b', '{}')",
    "send_webhook('globex', 'a.b', '{}')",
    "log_out(n)",
    "log_out_client('shop', 'https://shop.example/out', n)",
    "tell_streams('session-revoked', n)",
    "enqueue('letters', n, 'home', '1', ordering_key => n)",
    "put_account(n, n, n || '@rcpt.example')",
    "set_announcements(n, false)",
    "wants_announcements(n)",
    "set_announcements(n, true)",
    "put_group(n, n)",
    "put_member('bakers', n)",
    "put_member(n, n)",
    "remove_member('bakers', n)",
    "remove_group(n)",
    "remove_account(n)",
];

const READ: &str = "select sum(pg_stat_get_xact_tuples_returned(c.oid))::bigint
                      from pg_class c where c.relnamespace::regnamespace::text like 'postrider%'";

/// Makes each call so often in a transaction of its own, and returns the cost of one.
async fn costs(host: &mut PgConnection, round: &str, calls: i64) -> Vec<i64> {
    let mut costs = Vec::new();
    for call in CALLS {
        execute(host, "begin").await;
        let before: i64 = sqlx::query_scalar(READ).fetch_one(&mut *host).await.unwrap();
        execute(host, &format!("select postrider.{call} from generate_series(1, {calls}) i, concat('{round}', i) n"))
            .await;
        let after: i64 = sqlx::query_scalar(READ).fetch_one(&mut *host).await.unwrap();
        execute(host, "commit").await;
        costs.push((after - before) / calls);
    }
    costs
}

fn assert_flat(few: &[i64], many: &[i64], condition: &str) {
    let costs = CALLS.iter().zip(few.iter().zip(many));
    let growing: Vec<_> = costs.filter(|(_, (few, many))| **many > 2 * **few + 20).collect();
    assert!(growing.is_empty(), "{condition}: {growing:#?}");
}

fn sealed_newsletter(calls: u32) -> String {
    format!(
        r"select postrider.send_mail(array(select concat('reader', call, '-', n, '@rcpt.example') from generate_series(1, 100) n),
                                     sealed => '\x01'::bytea || convert_to(repeat('x', 3000), 'UTF8'))
            from generate_series(1, {calls}) call"
    )
}

#[tokio::test]
#[ignore = "slow: make test-long"]
async fn no_call_costs_more_as_one_of_ten_times_as_many_or_beside_other_peoples_mail() {
    for statistics in ["select", "analyze"] {
        let database = support::database().await;
        let host = &mut database.connect().await;
        execute(host, SITE).await;
        // These statistics go stale at once.
        execute(host, statistics).await;
        let few = costs(host, "few", 30).await;
        assert_flat(&few, &costs(host, "many", 300).await, statistics);
        execute(host, &sealed_newsletter(30)).await;
        assert_flat(&few, &costs(host, "beside", 30).await, "beside a newsletter");
    }
}

/// It still reads each waiting delivery of a sealed mail to several people, because no index has their recipients.
#[tokio::test]
#[ignore = "slow: make test-long"]
async fn an_erasure_parses_no_address_of_other_peoples_sealed_mail() {
    let database = support::database().await;
    let host = &mut database.connect().await;
    execute(host, &sealed_newsletter(3)).await;
    execute(host, "begin; set local track_functions = pl").await;
    let erase = sqlx::query_as("select erased, remaining from postrider.erase(address => 'reader2-7@rcpt.example')");
    let erased: (i64, i64) = erase.fetch_one(&mut *host).await.unwrap();
    let parsed = sqlx::query_scalar("select calls from pg_stat_xact_user_functions where funcname = 'mail_address'");
    let parsed: i64 = parsed.fetch_one(host).await.unwrap();
    assert!(erased == (0, 100) && parsed < 10, "{erased:?}, {parsed} addresses");
}

/// The rows and index entries that `statements` read, in a transaction that is rolled back.
async fn cost_of(host: &mut PgConnection, statements: &str) -> i64 {
    execute(host, "begin").await;
    let before: i64 = sqlx::query_scalar(READ).fetch_one(&mut *host).await.unwrap();
    execute(host, statements).await;
    let after: i64 = sqlx::query_scalar(READ).fetch_one(&mut *host).await.unwrap();
    execute(host, "rollback").await;
    after - before
}

#[tokio::test]
#[ignore = "slow: make test-long"]
async fn removing_or_erasing_a_person_reads_no_rows_of_other_people() {
    const OTHERS: i64 = 600;
    for statistics in ["select", "analyze"] {
        let database = support::database().await;
        let host = &mut database.connect().await;
        execute(host, SITE).await;
        execute(host, "select postrider.put_account('ada', 'ada', 'lovelace@rcpt.example')").await;
        // These statistics go stale at once.
        execute(host, statistics).await;
        // Each of the others has a former address, ordering keys and a body.
        let others = format!(
            r"select postrider.put_account(n, n, n || '@old.example'), postrider.put_account(n, n, n || '@rcpt.example'),
                     postrider.send_mail(array[n || '@rcpt.example'], sealed => '\x01'::bytea || repeat('x', 3000)::bytea)
                from generate_series(1, {OTHERS}) i, concat('other', i) n"
        );
        execute(host, &others).await;

        for call in ["erase('ada')", "erase(address => 'bob@rcpt.example')", "erase('nobody')", "remove_account('cy')"]
        {
            let cost = cost_of(host, &format!("select postrider.{call}")).await;
            assert!(cost < OTHERS, "{statistics}, {call}: {cost}");
        }
    }
}

#[tokio::test]
async fn each_new_endpoint_of_a_held_customer_reads_only_a_few_rows() {
    const ENDPOINTS: i64 = 300;
    let database = support::database().await;
    let host = &mut database.connect().await;
    let import = format!(
        "insert into postrider.delivery_holds (channel, owner, kind, held_by) values ('webhook', 'acme', 'operator', 'olga');
         insert into postrider.webhook_endpoints (id, owner, url, event_types)
         select gen_random_uuid(), 'acme', 'https://hooks.example/' || n, '{{*}}' from generate_series(1, {ENDPOINTS}) n;
         set constraints all immediate"
    );
    let cost = cost_of(host, &import).await;
    assert!(cost < 30 * ENDPOINTS, "{cost}");
}
