//! One plan, then one result: on the admin page, in the API and on the command line.

use std::collections::BTreeSet;
use std::process::Stdio;
use std::time::Duration;

use postrider::internal::plans::BulkAction;
use postrider::internal::search::{Criteria, PlanRequest, RetryRisk};
use postrider::queue::{self, Filter, Operator};
use postrider_actors::Status;
use serde_json::{Value, json};
use sqlx::{AssertSqlSafe, PgConnection};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::process::{Child, Command};
use tokio::time::timeout;
use uuid::Uuid;

use super::{ApiServer, Client};
use crate::web::admin::served::{self, header, plan_in};
use support::program::{Serve, TIMEOUT};
use support::{eventually, sized};

/// Two replicas that send nothing. The first makes each plan, and the second carries it out.
struct Desk {
    site: ApiServer,
    replicas: [Serve; 2],
    token: String,
}

#[derive(Debug, Clone, Copy)]
enum Way {
    Page,
    Api,
    Prompt,
}

const WAYS: [Way; 3] = [Way::Page, Way::Api, Way::Prompt];

/// A plan that waits for its confirmation.
struct Asked {
    way: Way,
    count: usize,
    /// All that the operator was told.
    text: String,
    id: String,
    terminal: Option<Child>,
}

/// The number behind the last `words`.
#[track_caller]
fn number_after(text: &str, words: &str) -> usize {
    let (_, rest) = text.rsplit_once(words).unwrap_or_else(|| panic!("{words} is missing in {text}"));
    rest.split(|sign: char| !sign.is_ascii_digit()).next().unwrap().parse().unwrap_or_else(|_| panic!("{text}"))
}

async fn read_until(terminal: &mut Child, end: &str) -> String {
    let (mut shown, mut more) = (Vec::new(), [0; 4096]);
    while !String::from_utf8_lossy(&shown).contains(end) {
        let read = timeout(TIMEOUT, terminal.stdout.as_mut().unwrap().read(&mut more)).await.unwrap().unwrap();
        assert!(read > 0, "{end} is missing in {}", String::from_utf8_lossy(&shown));
        shown.extend(&more[..read]);
    }
    String::from_utf8_lossy(&shown).into_owned()
}

impl ApiServer {
    /// Runs a command on a terminal, up to its question.
    pub async fn prompt(&self, words: &str) -> (String, Child) {
        let (program, url) = (env!("CARGO_BIN_EXE_postrider"), self.database.url());
        let line = format!("'{program}' {words} --by ada --database-url '{url}'");
        let mut script = Command::new("script");
        script.args(["--quiet", "--return", "--command", &line, "/dev/null"]).env_remove("DATABASE_URL");
        let mut terminal = script.stdin(Stdio::piped()).stdout(Stdio::piped()).kill_on_drop(true).spawn().unwrap();
        (read_until(&mut terminal, "[y/N]").await, terminal)
    }
}

/// Answers the question. Returns whether the command succeeded, and the rest of its output.
pub async fn answer(mut terminal: Child, word: &str) -> (bool, String) {
    let mut keys = terminal.stdin.take().unwrap();
    keys.write_all(format!("{word}\n").as_bytes()).await.unwrap();
    let output = timeout(TIMEOUT, terminal.wait_with_output()).await.unwrap().unwrap();
    (output.status.success(), String::from_utf8(output.stdout).unwrap())
}

impl Desk {
    async fn new() -> Self {
        let site = ApiServer::new().await;
        let replicas = [site.serve_idle(&[]).await, site.serve_idle(&[]).await];
        Self { token: site.token(&["support"]).await, replicas, site }
    }

    fn api(&self, replica: usize) -> Client<'_> {
        Client { serve: &self.replicas[replica], token: &self.token }
    }

    async fn post(&self, path: &str, fields: &str) -> served::Answer {
        let serve = &self.replicas[1];
        let (cookie, token) = served::token(serve, &[]).await;
        served::send(serve, &format!("POST /admin{path}"), &[("Cookie", &cookie)], &format!("token={token}&{fields}"))
            .await
    }

    /// Inserts a failed mail for each row of `values`: an owner, an error, a payload, `expires_at` and `erased_at`.
    async fn fail(&self, values: &str) {
        self.site
            .sql(&format!(
                "insert into postrider.deliveries (id, event_id, channel, owner, destination, payload, status, last_error, expires_at, erased_at)
                 select gen_random_uuid(), gen_random_uuid(), 'email', owner, 'd', payload::jsonb, 'failed', error,
                        expires_at::timestamptz, erased_at::timestamptz
                   from ({values}) v (owner, error, payload, expires_at, erased_at)"
            ))
            .await;
    }

    async fn owners(&self, status: &str) -> String {
        let owners = "select string_agg(owner, ' ' order by owner) from postrider.deliveries";
        self.site.sql(&format!("{owners} where status = '{status}'")).await
    }

    /// Runs `postrider deliveries` on a terminal, up to its question.
    async fn prompt(&self, words: &str) -> (String, Child) {
        self.site.prompt(&format!("deliveries {words}")).await
    }

    async fn ask(&self, way: Way, action: &str, (name, value): (&str, &str), include: &[&str]) -> Asked {
        let (count, text, id, terminal) = match way {
            Way::Page => {
                let include: String = include.iter().map(|kind| format!("&include={kind}")).collect();
                let path = format!("/admin/confirm?act={action}-all&{name}={value}{include}");
                let page = self.replicas[0].get(&path).await.2;
                (number_after(&page, "name=\"count\" value=\""), page.clone(), plan_in(&page).to_owned(), None)
            }
            Way::Api => {
                let body = json!({ "action": action, "include": include });
                let plan = self.api(0).send(&format!("POST /plans?{name}={value}"), body).await.is(201);
                let count = plan["deliveries"].as_u64().unwrap() as usize;
                (count, plan.to_string(), plan["id"].as_str().unwrap().to_owned(), None)
            }
            Way::Prompt => {
                let include: String = include.iter().map(|kind| format!(" --include {kind}")).collect();
                let (text, terminal) = self.prompt(&format!("{action} --{name} {value}{include}")).await;
                (number_after(&text, &format!("{} ", &action[1..])), text, String::new(), Some(terminal))
            }
        };
        Asked { way, count, text, id, terminal }
    }

    /// Returns the number of changed deliveries that the operator is told.
    async fn confirm(&self, Asked { way, count, id, terminal, .. }: Asked) -> usize {
        match way {
            Way::Page => {
                let answer = self.post("/operations", &format!("plan={id}&typed={count}")).await;
                assert!(answer.0 == 200 || header(&answer, "location").ends_with(&id), "{answer:?}");
                let mut page = String::new();
                eventually(TIMEOUT, "the other replica shows the end", async || {
                    page = self.replicas[0].get(&format!("/admin/operations/{id}")).await.2;
                    page.contains("Done.")
                })
                .await;
                number_after(&page, "<h1>")
            }
            Way::Api => {
                let mut result = Value::Null;
                eventually(TIMEOUT, "the plan is done", async || {
                    result = self.api(1).ask(&format!("POST /plans/{id}/run")).await.is(200);
                    result["state"] == "done"
                })
                .await;
                assert_eq!(self.api(0).ask(&format!("GET /plans/{id}")).await.is(200), result);
                result["changed"].as_u64().unwrap() as usize
            }
            Way::Prompt => {
                let (has_succeeded, shown) = answer(terminal.unwrap(), "y").await;
                assert!(has_succeeded, "{shown}");
                number_after(shown.lines().last().unwrap(), "ed ")
            }
        }
    }
}

async fn ids(connection: &mut PgConnection, statements: &str) -> BTreeSet<Uuid> {
    let rows = sqlx::raw_sql(AssertSqlSafe(statements)).fetch_all(connection).await.unwrap();
    rows.iter().filter_map(|row| sqlx::Row::try_get(row, "id").ok()).collect()
}

/// Inserts random deliveries. The ids are in no order, and many rows share the time of their status.
fn random_deliveries(count: &str, since: &str) -> String {
    format!(
        "insert into postrider.deliveries
                (id, event_id, channel, owner, destination, payload, status, last_error, status_since, expires_at, erased_at)
         select id, id, channel, 'o', 'd', '{{}}', status, error, {since} - interval '1 minute' * floor(random() * 3),
                case when random() < 0.1 then now() - interval '1 hour' end, case when random() < 0.1 and status = 'failed' then now() end
           from (select md5(random()::text)::uuid as id, case when random() < 0.85 then 'email' else 'other' end as channel,
                        ('{{failed,failed,failed,failed,pending,pending,cancelled}}'::text[])[1 + floor(random() * 7)] as status,
                        ('{{503,503,503,502,550}}'::text[])[1 + floor(random() * 5)] as error
                   from generate_series(1, {count})) r;"
    )
}

/// The action, its filter, and the deliveries of its plan in SQL.
const ACTS: [(&str, (&str, &str), &str); 4] = [
    ("cancel", ("error", "503"), "status in ('pending', 'failed') and last_error = '503'"),
    (
        "retry",
        ("channel", "email"),
        "status = 'failed' and channel = 'email' and last_error <> '550' and expires_at is null and erased_at is null",
    ),
    ("cancel", ("status", "pending"), "status = 'pending'"),
    (
        "retry",
        ("error", "503"),
        "status = 'failed' and last_error = '503' and expires_at is null and erased_at is null",
    ),
];

#[tokio::test]
async fn a_confirmed_plan_touches_no_delivery_outside_the_plan() {
    let desk = Desk::new().await;
    let (queue, slow) = (&mut desk.site.database.connect().await, &mut desk.site.database.connect().await);
    for (seed, way) in (0..sized(4, 40)).flat_map(|seed: usize| WAYS.map(|way| (seed, way))) {
        let (action, filter, in_plan) = ACTS[seed % ACTS.len()];
        let (case, old) = (format!("seed {seed}, {way:?}"), "now() - interval '10 minutes'");
        // The largest need several statements for their plan, and several batches.
        let fill = random_deliveries(if seed % 5 == 1 { "3000" } else { "150 + (random() * 150)::int" }, old);
        ids(queue, &format!("select setseed({seed} / 1000.0); delete from postrider.deliveries; {fill}")).await;
        // This transaction commits after the plan is made, with rows that look older than the plan.
        let late = format!(
            "begin; select setseed(-({seed} + 1) / 1000.0); savepoint host; {} release host;
             update postrider.deliveries set status = 'failed', last_error = '503'
              where status = 'cancelled' and id::text < '4'",
            random_deliveries("40", old)
        );
        ids(slow, &late).await;
        let planned = ids(queue, &format!("select id from postrider.deliveries where {in_plan}")).await;
        let asked = desk.ask(way, action, filter, &[]).await;
        assert_eq!(asked.count, planned.len(), "{case}: {}", asked.text);

        ids(slow, "commit").await;
        let some =
            "id in (select id from (select id from postrider.deliveries order by id offset 0) d where random() < 0.1)";
        let moved = format!(
            "{} update postrider.deliveries set last_error = '503', expires_at = null where {some};
             update postrider.deliveries set last_error = 'timeout' where {some};
             update postrider.deliveries set status = 'succeeded', status_since = clock_timestamp() where {some} returning id;
             update postrider.deliveries set status = 'failed', status_since = clock_timestamp() where {some} returning id;
             update postrider.deliveries set status = 'pending', status_since = clock_timestamp() where {some} returning id;
             delete from postrider.deliveries where {some} returning id;
             drop table if exists pg_temp.before; create temporary table before as table postrider.deliveries",
            random_deliveries("40", "now()")
        );
        let moved = ids(queue, &moved).await;
        let matching = ids(queue, &format!("select id from postrider.deliveries where {in_plan}")).await;
        assert!(!matching.is_subset(&planned) && !moved.is_disjoint(&planned), "{case} proves nothing");

        let reported = desk.confirm(asked).await;
        let touched = "select id from ((table before except table postrider.deliveries)
                                       union all (table postrider.deliveries except table before)) d";
        let (touched, expected) = (ids(queue, touched).await, &planned - &moved);
        assert_eq!((&touched - &planned).len(), 0, "{case}: touched outside the plan");
        assert!(touched == expected, "{case}: {} changed instead of {}", touched.len(), expected.len());
        assert_eq!(reported, expected.len(), "{case}");
    }
}

/// A mail of each kind, named by its owner.
const FAILURES: &str = r#"values ('plain', 'timeout', '{}', null, null), ('login', '535', '{}', '2999-01-01', null),
    ('expired', 'expired', '{}', '2020-01-01', null), ('bounced', '550', '{}', null, null),
    ('erased', 'expired', '{}', '2020-01-01', '2020-01-01')"#;

#[tokio::test]
async fn a_retry_leaves_out_expired_bounced_and_erased_mail_unless_asked_also_in_a_script() {
    let desk = Desk::new().await;
    let cases =
        [(&[][..], "login plain"), (&["bounced"], "bounced login plain"), (&["expired"], "expired login plain")];
    for (way, (include, retried)) in WAYS.into_iter().flat_map(|way| cases.map(|case| (way, case))) {
        desk.site.sql("delete from postrider.deliveries").await;
        desk.fail(FAILURES).await;
        let asked = desk.ask(way, "retry", ("status", "failed"), include).await;
        for reason in ["content is gone", "max_age has passed", "refused for good"] {
            assert!(asked.text.contains(reason), "{way:?}: {}", asked.text);
        }
        let count = retried.split(' ').count();
        assert_eq!((asked.count, desk.confirm(asked).await), (count, count), "{way:?}");
        assert_eq!(desk.owners("pending").await, retried, "{way:?}");
    }

    desk.site.sql("delete from postrider.deliveries").await;
    desk.fail(FAILURES).await;
    let retry =
        async |flags: &[&str]| desk.site.run(&[&["deliveries", "retry", "--status", "failed"], flags].concat()).await;
    assert_eq!(retry(&["--dry-run", "--leave-out", "expired,bounced"]).await.ok(), "would retry 2 deliveries\n");
    for (flags, count) in [
        (&[][..], 2),
        (&["--leave-out", "expired"], 2),
        (&["--leave-out", "bounced"], 2),
        (&["--include", "expired"], 3),
        (&["--include", "expired,bounced", "--leave-out", "bounced"], 3),
    ] {
        let said = retry(&[&["--dry-run"], flags].concat()).await.ok();
        assert_eq!(said, format!("would retry {count} deliveries\n"), "{flags:?}");
    }
    assert_eq!(retry(&["--yes"]).await.ok(), "retried 2 deliveries\n");
    assert_eq!(desk.owners("pending").await, "login plain");
    let script = retry(&["--yes", "--include", "expired,bounced"]).await;
    assert!(
        script.stderr.contains("warning: Expired: 1.") && script.stderr.contains("left out: Erased: 1."),
        "{script:?}"
    );
    assert_eq!((script.ok().as_str(), desk.owners("failed").await.as_str()), ("retried 2 deliveries\n", "erased"));
    let erased = desk.site.sql("select id from postrider.deliveries where owner = 'erased'").await;
    assert!(!desk.replicas[0].get(&format!("/admin/deliveries/{erased}")).await.2.contains("Retry now"));
}

impl Desk {
    /// Records a sign-in code, with `name` as its reference, and lets it end in `status`. Returns its id.
    async fn code(&self, to: &str, name: &str, status: &str) -> String {
        let arguments = format!("dedup_key => 'code', replace => true, reference => '{name}'");
        let id = format!("select (postrider.send_mail('{{{to}@rcpt.example}}', 'Code', '1', {arguments}))[1]::text");
        let id = self.site.sql(&id).await;
        self.site.sql(&format!("update postrider.deliveries set status = '{status}' where id = '{id}'")).await;
        id
    }

    async fn waiting(&self) -> String {
        let names =
            "select string_agg(coalesce(metadata ->> 'reference', owner), ' ' order by id) from postrider.deliveries";
        self.site.sql(&format!("{names} where status = 'pending'")).await
    }

    /// Leaves four cancelled deliveries. An operator has cancelled `new` and `by-hand`, and Postrider the others.
    async fn cancel_in_every_way(&self) {
        self.site.sql("delete from postrider.deliveries").await;
        self.code("ada", "old", "pending").await;
        self.code("ada", "new", "pending").await;
        self.site
            .sql(
                "select postrider.enqueue('email', 'by-hand', 'd', '{}');
                 select postrider.enqueue('email', 'removed', 'd', '{}');
                 select postrider.cancel_deliveries(array_agg(id), 'receiver_removed') from postrider.deliveries where owner = 'removed'",
            )
            .await;
        self.site.run(&["deliveries", "cancel", "--status", "pending", "--yes"]).await.ok();
    }
}

#[tokio::test]
async fn undoing_a_cancel_leaves_out_what_postrider_ended_also_in_a_script() {
    let desk = Desk::new().await;
    let cases = [(&[][..], "new by-hand"), (&["replaced"], "old new by-hand"), (&["ended"], "new by-hand removed")];
    for (way, (include, retried)) in WAYS.into_iter().flat_map(|way| cases.map(|case| (way, case))) {
        desk.cancel_in_every_way().await;
        let asked = desk.ask(way, "retry", ("status", "cancelled"), include).await;
        let told = match way {
            Way::Api => {
                [r#""deliveries":1,"meaning":"A newer message"#, r#""deliveries":1,"meaning":"Their receiver was"#]
            }
            _ => ["Replaced: 1.", "Cancelled by Postrider: 1."],
        };
        assert!(told.iter().all(|words| asked.text.contains(words)), "{way:?}: {}", asked.text);
        desk.confirm(asked).await;
        assert_eq!(desk.waiting().await, retried, "{way:?}");
    }

    desk.cancel_in_every_way().await;
    for (body, count) in [
        (json!({ "action": "retry", "include": ["bounced"] }), 2),
        (json!({ "action": "retry", "leave_out": ["replaced"] }), 2),
        (json!({ "action": "retry", "include": ["replaced", "ended"], "leave_out": ["ended"] }), 3),
    ] {
        let plan = desk.api(0).send("POST /plans?status=cancelled", body.clone()).await;
        assert_eq!(plan.is(201)["deliveries"], count, "{body}");
    }
    let retry = async |flags: &[&str]| {
        desk.site.run(&[&["deliveries", "retry", "--status", "cancelled"], flags].concat()).await
    };
    assert_eq!(retry(&["--dry-run", "--leave-out", "replaced,ended"]).await.ok(), "would retry 2 deliveries\n");
    assert_eq!(retry(&["--dry-run", "--include", "expired"]).await.ok(), "would retry 2 deliveries\n");
    let script = retry(&["--yes"]).await;
    assert!(script.stderr.contains("left out: Replaced: 1."), "{script:?}");
    assert_eq!(desk.waiting().await, "new by-hand");
    let script = retry(&["--yes", "--include", "replaced,ended"]).await;
    assert!(script.stderr.contains("warning: Replaced: 1."), "{script:?}");
    assert_eq!(desk.waiting().await, "old new by-hand removed");
}

#[tokio::test]
async fn a_bulk_retry_in_rust_leaves_out_the_same_deliveries() {
    let desk = Desk::new().await;
    desk.cancel_in_every_way().await;
    desk.fail(FAILURES).await;

    let connection = &mut desk.site.database.connect().await;
    let all = queue::select(connection, &Filter::default(), &[Status::Failed, Status::Cancelled], 100).await.unwrap();
    let retried = queue::retry_all(connection, &all.ids, all.at, &Operator::new("kim").unwrap()).await.unwrap();

    let mut waiting = Vec::from_iter(desk.waiting().await.split(' ').map(str::to_owned));
    waiting.sort();
    assert_eq!((all.ids.len(), retried.done.len()), (9, 4));
    assert_eq!(waiting, ["by-hand", "login", "new", "plain"]);
}

#[tokio::test]
async fn undoing_a_cancel_keeps_the_delay_and_the_own_maximum_age_of_a_message() {
    let site = ApiServer::new().await;
    site.sql(
        "select postrider.send_mail('{ada@rcpt.example}', 'Reminder', '1', delay => '20 days');
         select postrider.send_mail('{ada@rcpt.example}', 'Code', '1', max_age => '30 minutes')",
    )
    .await;
    let times = "select string_agg(concat_ws(' ', status, due_at > now() + '19 days', status_since > now() + '19 days',
                                             expires_at < now() + '30 minutes'), ', ' order by id)
                   from postrider.deliveries";
    assert_eq!(site.sql(times).await, "pending t t, pending f f t");

    assert_eq!(
        site.run(&["deliveries", "cancel", "--channel", "email", "--yes"]).await.ok(),
        "cancelled 2 deliveries\n"
    );
    site.run(&["deliveries", "retry", "--status", "cancelled", "--yes"]).await.ok();
    assert_eq!(site.sql(times).await, "pending t t, pending f f t");
}

#[tokio::test]
async fn make_due_keeps_the_delay_of_a_message_that_was_replaced_and_then_retried() {
    let site = ApiServer::new().await;
    let reminder = "select postrider.send_mail('{ada@rcpt.example}', 'Reminder', '1', delay => '20 days',
                                               dedup_key => 'trial', replace => true)";
    site.sql(reminder).await;
    site.sql(reminder).await;
    let retry = ["deliveries", "retry", "--status", "cancelled", "--include", "replaced", "--yes"];
    assert_eq!(site.run(&retry).await.ok(), "retried 1 delivery\n");

    site.run(&["deliveries", "make-due", "--channel", "email", "--error", "superseded"]).await;
    site.run(&["deliveries", "make-due", "--channel", "email", "--owner", "ada@rcpt.example"]).await.ok();
    let delayed =
        "select count(*)::text from postrider.deliveries where status = 'pending' and due_at > now() + '19 days'";
    assert_eq!(site.sql(delayed).await, "2");
}

/// Each case is a subject with its events. A mark behind an event says how it has ended, and no mark that it arrived:
/// `!` refused, `~` refused eight days ago, `#` expired, `.` still waiting.
#[tokio::test]
async fn a_retry_leaves_out_a_security_event_about_an_account_whose_state_has_changed_again() {
    let site = ApiServer::new().await;
    site.sql(
        "insert into postrider_identity.event_streams (id, receiver, audience, method, endpoint, events)
         values (gen_random_uuid(), 'wiki', 'wiki', 'push', 'https://wiki.example/events',
                 '{account-enabled,account-disabled,account-purged,session-revoked}')",
    )
    .await;
    let cases = [
        ("leaver", "account-enabled! account-disabled", ""),
        ("returner", "account-disabled! account-enabled", ""),
        ("purged", "account-enabled! account-purged", ""),
        ("both-refused", "account-enabled! account-disabled!", "account-disabled"),
        ("latest", "account-disabled account-enabled! session-revoked", "account-enabled"),
        ("disabled-and-purged", "account-disabled! account-purged", "account-disabled"),
        ("revoked", "session-revoked! account-disabled", "session-revoked"),
        ("successor-deleted", "account-enabled~", ""),
        ("old-leaver", "account-disabled~", "account-disabled"),
        ("expired", "account-enabled# account-disabled.", "account-disabled"),
    ];
    for (subject, events, _) in cases {
        for marked in events.split(' ') {
            let event = marked.trim_end_matches(['!', '~', '#', '.']);
            let refused =
                "status = 'failed', last_error = '400', ordering_key = null, ordinal = null, claimable = true";
            let end = match &marked[event.len()..] {
                "!" => refused.to_owned(),
                "~" => format!("{refused}, created_at = now() - interval '8 days'"),
                "#" => "status = 'failed', last_error = 'expired'".to_owned(),
                "." => "status = 'pending'".to_owned(),
                _ => "status = 'succeeded'".to_owned(),
            };
            site.sql(&format!(
                "select postrider.tell_streams('{event}', '{subject}');
                 update postrider.deliveries set {end}, metadata = '{{\"reference\": \"{event}\"}}'
                  where id = any (postrider.last_delivery_ids())"
            ))
            .await;
        }
    }
    // Another stream's later event replaces nothing.
    site.sql(
        r#"select postrider.enqueue('ssf_push', 'other', 'd', '{"event": {"account_disabled": {}}}', 'latest');
           update postrider.deliveries set status = 'succeeded' where owner = 'other'"#,
    )
    .await;

    let retried = site.run(&["deliveries", "retry", "--channel", "ssf_push", "--yes"]).await;
    assert!(retried.stderr.contains("left out: Replaced: 6."), "{retried:?}");
    for (subject, _, expected) in cases {
        let waiting = "select string_agg(metadata ->> 'reference', ' ' order by id) from postrider.deliveries";
        let waiting = site.sql(&format!("{waiting} where status = 'pending' and subject = '{subject}'")).await;
        assert_eq!(waiting, expected, "{subject}");
    }
}

#[tokio::test]
async fn a_retry_leaves_out_a_failed_code_that_has_a_successor_also_after_that_one_was_retried() {
    let desk = Desk::new().await;
    for (to, name, status) in [
        ("ada", "ada-old", "failed"),
        ("bob", "bob-old", "failed"),
        ("cyd", "cyd-old", "succeeded"),
        ("ada", "ada-new", "succeeded"),
        ("bob", "bob-new", "failed"),
        ("cyd", "cyd-new", "failed"),
    ] {
        desk.code(to, name, status).await;
    }
    // Mail with another key, or with none, replaces nothing.
    desk.site
        .sql(
            "select postrider.send_mail('{cyd@rcpt.example}', 'Hi', '1', dedup_key => key) from unnest('{other,null}'::text[]) key;
             update postrider.deliveries set status = 'succeeded' where status = 'pending'",
        )
        .await;
    for _ in 0..2 {
        let asked = desk.ask(Way::Page, "retry", ("status", "failed"), &[]).await;
        assert!(asked.text.contains("Replaced: 2."), "{}", asked.text);
        desk.confirm(asked).await;
        assert_eq!(desk.waiting().await, "bob-new cyd-new");
        desk.site.sql("update postrider.deliveries set status = 'failed' where status = 'pending'").await;
    }
}

#[tokio::test]
async fn a_plan_that_runs_out_of_time_has_no_code_that_it_has_not_checked() {
    let site = ApiServer::new().await;
    for status in ["failed", "succeeded"] {
        site.sql(&format!(
            "select postrider.send_mail(array[n || '@rcpt.example'], 'Code', '1', dedup_key => 'code') from generate_series(1, 700) n;
             update postrider.deliveries set status = '{status}' where status = 'pending'"
        ))
        .await;
    }
    let connection = &mut site.database.connect().await;
    for (within, replaced, more) in [(TIMEOUT, 700, false), (Duration::ZERO, 500, true)] {
        let planning = PlanRequest { action: BulkAction::Retry, include: &[], time_budget: within };
        let plan = planning.plan_matches(connection, &Criteria::default()).await.unwrap();
        assert_eq!((plan.ids.len(), plan.left_out[0].count, plan.more), (0, replaced, more));

        let planning = PlanRequest { include: &RetryRisk::ALL, ..planning };
        let plan = planning.plan_matches(connection, &Criteria::default()).await.unwrap();
        assert_eq!((plan.ids.len(), plan.warnings[0].count, plan.more), (700, replaced, false), "only a warning");
    }
}

#[tokio::test]
async fn a_retry_of_one_replaced_code_asks_first_but_a_script_is_only_warned() {
    let desk = Desk::new().await;
    let (old, new) = (desk.code("ada", "old", "failed").await, desk.code("ada", "new", "failed").await);
    let page = async |id: &str| desk.replicas[0].get(&format!("/admin/deliveries/{id}")).await.2;
    let (of_old, of_new, warning) = (page(&old).await, page(&new).await, "A newer message has replaced this one");
    assert!(of_old.contains(warning) && !of_old.contains("Retry now"), "{of_old}");
    assert!(!of_new.contains(warning) && of_new.contains("Retry now"), "{of_new}");

    let (question, terminal) = desk.prompt(&format!("retry {old}")).await;
    assert!(question.contains(warning) && !answer(terminal, "n").await.0, "{question}");
    assert_eq!(desk.waiting().await, "");
    assert_eq!(desk.site.run(&["deliveries", "retry", &old, "--dry-run"]).await.ok(), "would retry 1 delivery\n");
    let script = desk.site.run(&["deliveries", "retry", &old]).await;
    assert!(script.stderr.contains(warning), "{script:?}");
    assert_eq!(desk.waiting().await, "old");
}

#[tokio::test]
async fn a_cancel_warns_of_ordering_keys_and_not_of_sealed_mail() {
    let desk = Desk::new().await;
    desk.fail(
        r#"values ('sealed', '451', '{"message": {"sealed": "x"}}', null, null), ('plain', '451', '{}', null, null)"#,
    )
    .await;
    desk.site
        .sql("select postrider.enqueue('email', 'ordered', 'd', '{}', ordering_key => 'k') from generate_series(1, 2)")
        .await;
    for way in WAYS {
        let Asked { count, text, .. } = desk.ask(way, "cancel", ("channel", "email"), &[]).await;
        let told = match way {
            Way::Api => r#""deliveries":2,"meaning":"They cannot be retried"#,
            _ => "With an ordering key: 2.",
        };
        assert!(count == 4 && text.contains(told) && !text.contains("erases"), "{way:?}: {text}");
    }
    let sealed = desk.site.sql("select id from postrider.deliveries where owner = 'sealed'").await;
    assert!(desk.replicas[0].get(&format!("/admin/deliveries/{sealed}")).await.2.contains("can still retry it"));
    desk.site.run(&["deliveries", "cancel", &sealed]).await.ok();
    desk.site.run(&["deliveries", "retry", &sealed]).await.ok();
}

#[tokio::test]
async fn an_interrupted_plan_goes_on_where_it_was_and_a_stopped_or_expired_one_changes_nothing() {
    let desk = Desk::new().await;
    desk.fail("select 'o', '451', '{}', null, null from generate_series(1, 1200)").await;
    let pending = "select count(*) from postrider.deliveries where status = 'pending'";
    // Every second batch fails.
    desk.site
        .sql(
            "create sequence public.batches;
             create function public.fail() returns trigger language plpgsql security definer as $$ begin
                 if nextval('public.batches') % 2 = 0 then raise 'disk full'; end if; return new;
             end $$;
             create trigger fail before insert on postrider.events for each row execute function public.fail()",
        )
        .await;
    let plan = async || desk.ask(Way::Page, "retry", ("status", "failed"), &[]).await.id;
    let (id, expired) = (plan().await, plan().await);
    desk.site
        .sql(&format!(
            "update postrider.operator_plans set touched_at = now() - interval '61 minutes' where id = '{expired}'"
        ))
        .await;
    assert_eq!(desk.post("/operations", &format!("plan={expired}&typed=1200")).await.0, 404);
    desk.api(1).ask(&format!("POST /plans/{expired}/run")).await.refused(404, "expired");
    assert_eq!(desk.post("/operations", &format!("plan={id}&count=1&typed=1")).await.0, 400);
    assert_eq!(desk.site.sql(pending).await, "0");

    for (typed, batches, retried) in [("&typed=1200", "2", "500"), ("", "4", "1000")] {
        desk.post("/operations", &format!("plan={id}{typed}")).await;
        eventually(TIMEOUT, "a batch fails", async || {
            desk.site.sql("select last_value from public.batches").await == batches
        })
        .await;
        desk.site
            .sql(&format!(
                "update postrider.operator_plans set touched_at = now() - interval '1 minute' where id = '{id}'"
            ))
            .await;
        let page = desk.replicas[0].get(&format!("/admin/operations/{id}")).await.2;
        assert!(page.contains(&format!("{retried} of 1200 retried")) && page.contains("Continue"), "{page}");
        assert_eq!(desk.site.sql(pending).await, retried);
    }
    assert_eq!(desk.post(&format!("/operations/{id}"), "").await.0, 303);
    let result = desk.api(0).ask(&format!("POST /plans/{id}/run")).await.is(200);
    assert_eq!(
        result,
        json!({ "state": "stopped", "deliveries": 1200, "changed": 1000, "skipped": 0, "under_way": 0 })
    );

    // A new plan deletes the expired one, and the oldest unconfirmed ones if they are too large together.
    let stored = "select count(*) from postrider.operator_plans";
    plan().await;
    assert_eq!(desk.site.sql(stored).await, "2");
    desk.site.sql("update postrider.operator_plans set planned = 5000000").await;
    plan().await;
    assert_eq!(desk.site.sql(stored).await, "2");
}

#[tokio::test]
async fn the_api_plans_by_ids_and_only_for_operators() {
    let desk = Desk::new().await;
    desk.fail(FAILURES).await;
    let plain = desk.site.sql("select id from postrider.deliveries where owner = 'plain'").await;
    let body = json!({ "action": "retry", "ids": [plain, plain, Uuid::nil()] });
    let plan = desk.api(0).send("POST /plans", body.clone()).await.is(201);
    assert_eq!(plan["parts"], json!([{ "channel": "email", "status": "failed", "deliveries": 1 }]));
    assert_eq!((&plan["left_out"][0]["reason"], &plan["left_out"][0]["deliveries"]), (&json!("status"), &json!(1)));
    desk.api(0).send("POST /plans?status=failed", body.clone()).await.refused(422, "both ids and filters");
    desk.api(0)
        .send("POST /plans?status=pending", json!({ "action": "retry" }))
        .await
        .refused(422, "cannot be retried");

    let (path, token) =
        (format!("/plans/{}", plan["id"].as_str().unwrap()), desk.site.token(&["c", "--customer", "acme"]).await);
    let customer = Client { token: &token, ..desk.api(0) };
    customer.send("POST /plans", body).await.refused(403, "customer's token");
    customer.ask(&format!("GET {path}")).await.refused(403, "customer's token");
    customer.ask(&format!("POST {path}/run")).await.refused(403, "customer's token");
    assert_eq!(desk.owners("pending").await, "");
}

#[tokio::test]
async fn cli_api_and_admin_page_refuse_an_overlong_client_id() {
    let (desk, id) = (Desk::new().await, "x".repeat(501));
    desk.site.run(&["clients", "add", &id]).await.failed(2, &["at most 500 bytes"]);
    desk.api(0).send("POST /clients", json!({ "id": id })).await.refused(422, "at most 500 bytes");
    let (status, _, page) = desk.post("/receivers/client", &format!("id={id}&algorithm=ES256")).await;
    assert!(status == 422 && page.contains("at most 500 bytes"), "{page}");
}

#[tokio::test]
async fn a_form_without_a_plan_changes_nothing() {
    let desk = Desk::new().await;
    desk.fail(FAILURES).await;
    assert_eq!(desk.post("/operations", "act=retry-all&channel=email&count=5").await.0, 400);
    assert_eq!(desk.owners("pending").await, "");
}

#[tokio::test]
async fn a_move_takes_only_the_deliveries_that_its_prompt_counted() {
    let desk = Desk::new().await;
    let record = async |owner: &str, key: &str, count: u32| {
        let enqueue = format!("postrider.enqueue('email', '{owner}', 'd', '{{}}', ordering_key => {key})");
        desk.site.sql(&format!("select count({enqueue}) from generate_series(1, {count})")).await
    };
    for (owner, key, count) in [("old", "null", 1001), ("old", "'quiet'", 2), ("overtaken", "'busy'", 1)] {
        record(owner, key, count).await;
    }
    let (text, terminal) = desk.prompt("move email post").await;
    assert!(text.contains("Move 1004 deliveries"), "{text}");
    for key in ["null", "'busy'", "'new'"] {
        record("late", key, 1).await;
    }
    let asked = Asked { way: Way::Prompt, count: 1004, text, id: String::new(), terminal: Some(terminal) };
    assert_eq!(desk.confirm(asked).await, 1003);
    let left = "select string_agg(owner, ' ' order by owner) from postrider.deliveries where channel = 'email'";
    assert_eq!(desk.site.sql(left).await, "late late late overtaken");
}

#[tokio::test]
async fn every_interface_refuses_a_twin_endpoint_and_a_client_id_with_another_url() {
    let (desk, url) = (Desk::new().await, "https://acme.example.com");
    let endpoint = json!({ "customer": "acme", "url": url });
    let id = desk.api(0).add("/endpoints", endpoint.clone()).await;
    desk.api(0).send("POST /endpoints", endpoint).await.refused(422, &id);
    let (status, _, page) = desk.post("/receivers/endpoint", &format!("customer=acme&url={url}&event_types=*")).await;
    assert!(status == 422 && page.contains("arrive twice"), "{page}");
    desk.site.run(&["webhooks", "add", "--customer", "acme", "--url", url]).await.failed(2, &["arrive twice"]);

    let client = json!({ "id": "wiki", "url": url });
    assert_eq!(desk.api(0).send("POST /clients", client.clone()).await.is(201).get("warning"), None);
    let again = desk.api(0).send("POST /clients", client).await.is(201);
    assert!(again["warning"].to_string().contains("changes that client"), "{again}");
    assert!(desk.site.run(&["clients", "add", "wiki"]).await.stderr.contains("changes that client"));
    let other = json!({ "id": "wiki", "url": "https://other.example.com" });
    desk.api(0).send("POST /clients", other).await.refused(422, "has another URL");
}

#[tokio::test]
async fn a_customers_rate_is_recorded_in_the_action_that_sets_it() {
    let desk = Desk::new().await;
    let token = desk.site.token(&["c", "--customer", "acme"]).await;
    let acme = Client { token: &token, ..desk.api(0) };
    let id = acme.add("/endpoints", json!({ "url": "https://acme.example.com/", "per_second": 5 })).await;
    acme.send(&format!("PATCH /endpoints/{id}"), json!({ "per_second": 2 })).await.is(200);
    let acts = "select string_agg(concat(kind, ' ', payload #>> '{changes,per_second,to}'), ', ' order by kind)
                  from postrider.events where kind like 'receiver%'";
    assert_eq!(desk.site.sql(acts).await, "receiver_added 5, receiver_changed 2");
}
