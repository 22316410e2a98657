//! `postrider.erase` removes a person from Postrider's schemas.

use std::process::Command;
use std::time::Duration;

use postrider::local::postgres::Binaries;
use postrider::queue::{self, PgQueue, audit};
use postrider_actors::{AuditPolicy, ChannelPolicy, Lease, Queue, RecordOptions, Search, Verdict};
use sqlx::{AssertSqlSafe, PgConnection};

use crate::identity::accounts::RECEIVERS;
use crate::identity::messages_from_sql::refused;
use crate::queue::harness::operator;
use support::sql::execute;
use support::{TestDatabase, eventually};

const TIMEOUT: Duration = Duration::from_secs(60);
const SEND_ALL_MAIL: &str =
    "update postrider.deliveries set status = 'succeeded' where channel = 'email' and status = 'pending'";

/// The rows of both schemas, in lower case.
fn dump(database: &TestDatabase) -> String {
    let mut pg_dump = Command::new(Binaries::find(None).unwrap().folder().join("pg_dump"));
    let dump = pg_dump.args(["--data-only", "--dbname", &database.url()]).output().unwrap();
    assert!(dump.status.success(), "{}", String::from_utf8_lossy(&dump.stderr));
    String::from_utf8(dump.stdout).unwrap().to_lowercase()
}

fn notice(address: &str, handle: &str, account: &str) -> String {
    let fields = format!(r#"{{"handle": "{handle}", "page": "https://id.example"}}"#);
    format!("select postrider.send_email('{address}', 'address_added', '{fields}', '{account}');")
}

/// How many deliveries were erased, and how many remain.
async fn erase(connection: &mut PgConnection, arguments: &str) -> (i64, i64) {
    let erase = format!("select erased, remaining from postrider.erase({arguments})");
    sqlx::query_as(AssertSqlSafe(erase)).fetch_one(connection).await.unwrap()
}

fn actors(database: &TestDatabase) -> PgQueue {
    PgQueue::new(queue::pool_options(TIMEOUT).connect_lazy_with(queue::connect_options(database.options())))
}

async fn claim(actors: &PgQueue, channel: &str) -> Vec<Lease> {
    let most = 10.try_into().unwrap();
    actors.claim(&channel.parse().unwrap(), most, Duration::from_secs(3600), Search::All).await.unwrap()
}

async fn audits_clean(connection: &mut PgConnection) {
    let policy = AuditPolicy { channels: Vec::new(), older_than: TIMEOUT * 10, rows: 1000.try_into().unwrap() };
    assert_eq!(audit::audit(connection, &policy, TIMEOUT).await.unwrap().findings, []);
}

#[tokio::test]
async fn nothing_of_a_person_is_left_once_the_messages_that_end_her_access_are_sent() {
    for arguments in ["account => 'user-seven'", "address => 'LOVELACE@rcpt.example'"] {
        let database = support::database().await;
        let (connection, actors) = (&mut database.connect().await, actors(&database));
        let life = [
            RECEIVERS,
            "; select postrider.put_account('user-seven', 'countess', 'Lovelace@rcpt.example', 'Augusta', 'Byron');
             select postrider.put_account('user-eight', 'babbage', 'charles@rcpt.example');
             select postrider.tell_streams('credential-change', 'user-seven', '{\"credential\": \"pin\", \"change\": \"create\"}',
                                           email => 'lovelace@rcpt.example');",
            &notice("lovelace@rcpt.example", "countess", ""),
            &notice("earlier@rcpt.example", "countess", "user-seven"),
            "update postrider.deliveries set status = case channel when 'email' then 'succeeded' else 'failed' end
              where subject <> postrider.account_id('user-eight')::text;",
            &notice("Ada <lovelace@RCPT.example>", "countess", ""),
            &notice("charles@rcpt.example", "babbage", "user-eight"),
            "select postrider.log_out('user-seven'),
                    postrider.tell_streams('account-purged', 'user-seven', email => 'lovelace@rcpt.example')",
        ];
        execute(connection, &life.concat()).await;
        let personal = ["lovelace", "earlier@", "countess", "augusta", "byron", "user-seven"];
        let before = dump(&database);
        assert!(personal.iter().all(|word| before.contains(word)));

        // Two mails and two failures go. The waiting mail, the logout, the event and the SCIM deletion remain.
        assert_eq!(erase(connection, arguments).await, (4, 4), "{arguments}");
        execute(connection, SEND_ALL_MAIL).await;
        assert_eq!(erase(connection, "'user-seven'").await.1, 3, "{arguments}");
        audits_clean(connection).await;
        let after = dump(&database);
        assert_eq!(personal.map(|word| after.matches(word).count() > 0), [true, false, false, false, false, true]);
        assert_eq!(after.matches("lovelace").count(), 1, "in the event for the stream that knows only addresses");

        let waiting = "select count(*) from postrider.deliveries where status = 'pending' and channel <> 'email'";
        eventually(TIMEOUT, "no failure blocks the messages that remain", async || {
            for channel in ["backchannel_logout", "ssf_push", "scim"] {
                let ended: Vec<_> =
                    claim(&actors, channel).await.iter().map(|one| one.ended(Verdict::Succeeded)).collect();
                let policy = ChannelPolicy::new(channel.parse().unwrap(), TIMEOUT * 60);
                if !ended.is_empty() {
                    actors.record(&policy, &ended, RecordOptions::default()).await.unwrap();
                }
            }
            sqlx::query_scalar::<_, i64>(waiting).fetch_one(database.pool()).await.unwrap() == 0
        })
        .await;
        assert_eq!(erase(connection, "'user-seven', 'lovelace@rcpt.example'").await.1, 0);
        audits_clean(connection).await;
        let after = dump(&database);
        assert_eq!(personal.iter().find(|word| after.contains(**word)), None, "{arguments}");
        assert_eq!(after.matches("charles@rcpt.example").count(), 2, "another person's address and mail stay");
    }
}

fn mail(address: &str, text: &str, more: &str) -> String {
    format!("select postrider.send_mail('{{{address}}}', 'Hi', '{text}'{more});")
}

async fn waiting_texts(database: &TestDatabase) -> String {
    let texts =
        "select coalesce(string_agg(payload #>> '{message,text}', ' ' order by payload #>> '{message,text}'), '')
                   from postrider.deliveries where status = 'pending'";
    database.scalar(texts).await
}

#[tokio::test]
async fn only_urgent_mail_that_waits_without_a_delay_or_a_hold_survives_until_it_is_sent() {
    let database = support::database().await;
    let connection = &mut database.connect().await;
    let ada = "ada@rcpt.example";
    let history = [
        &mail(ada, "sent", ""),
        SEND_ALL_MAIL,
        ";",
        &mail(ada, "failed", ""),
        "update postrider.deliveries set status = 'failed' where status = 'pending';",
        &mail(ada, "reminder", ", delay => '1 hour'"),
        &mail(ada, "news", ", bulk => true"),
        &mail("held@rcpt.example", "held", ", account => 'held'"),
    ];
    execute(connection, &history.concat()).await;
    let owner = database.scalar::<String>("select postrider.account_id('held')::text").await;
    assert!(queue::hold(connection, &"email".parse().unwrap(), &owner, &operator()).await.unwrap());
    assert_eq!(erase(connection, "'held'").await, (1, 0));

    let goodbyes = [mail(ada, "goodbye", ", account => '42'"), mail(ada, "receipt", "")];
    execute(connection, &format!("begin; {}", goodbyes.concat())).await;
    assert_eq!(erase(connection, "'42', 'ada@rcpt.example'").await, (4, 2));
    execute(connection, "commit").await;
    assert_eq!(erase(connection, "'42', 'ada@rcpt.example'").await, (0, 2));
    assert_eq!(waiting_texts(&database).await, "goodbye receipt");
    assert_eq!(claim(&actors(&database), "email").await.len(), 2);

    execute(connection, &SEND_ALL_MAIL.replace("set", "set claim_token = null,")).await;
    assert_eq!(erase(connection, "'42', 'ada@rcpt.example'").await, (2, 0));
    assert!(!dump(&database).contains(ada));
}

#[tokio::test]
async fn a_repeat_with_the_account_alone_finds_the_spared_mail_to_each_of_her_addresses() {
    for arguments in ["account => '42'", "address => 'new@rcpt.example'"] {
        let database = support::database().await;
        let connection = &mut database.connect().await;
        let life = [
            "select postrider.put_account('42', 'ada', 'old@rcpt.example');
             select postrider.put_account('42', 'ada', 'new@rcpt.example');
             select postrider.send_mail('{bob@rcpt.example,new@rcpt.example}', sealed => decode(repeat('01', 60), 'hex'));",
            &mail("old@rcpt.example", "goodbye", ""),
        ];
        execute(connection, &life.concat()).await;
        // Bob's sealed copy names her too.
        assert_eq!(erase(connection, arguments).await, (0, 3), "{arguments}");
        assert_eq!(erase(connection, "'42'").await, (0, 3), "{arguments}");

        execute(connection, SEND_ALL_MAIL).await;
        assert_eq!(erase(connection, "'42'").await, (2, 0), "{arguments}");
        let after = dump(&database);
        assert_eq!(["old@", "new@", "bob@"].map(|word| after.contains(word)), [false, false, true], "{arguments}");
    }
}

#[tokio::test]
async fn erasing_an_account_spares_the_waiting_mail_of_another_account_with_the_same_address() {
    let database = support::database().await;
    let connection = &mut database.connect().await;
    let ada = "ada@rcpt.example";
    let mails = [
        mail(ada, "verification", ", account => '43'"),
        mail(ada, "reminder", ", account => '43', delay => '1 hour'"),
        mail(ada, "news", ", account => '7b0f7e0c-2f0b-4a53-9d0e-5a1c3e9f6b21', bulk => true"),
        mail("Ada@rcpt.example", "without an account", ", delay => '1 hour'"),
    ];
    execute(connection, &mails.concat()).await;

    assert_eq!(erase(connection, "'42', 'ada@rcpt.example'").await, (1, 0));
    assert_eq!(waiting_texts(&database).await, "news reminder verification");

    assert_eq!(erase(connection, "address => 'ada@rcpt.example'").await, (2, 1), "an address alone means all accounts");
}

#[tokio::test]
async fn a_key_goes_on_after_an_erasure_but_not_before_the_lease_of_an_erased_attempt_ends() {
    let database = support::empty_database().await;
    let connection = &mut database.connect().await;
    postrider::migrate_without_identity(connection).await.unwrap();
    let actors = actors(&database);
    let enqueue = |subject: &str, key: &str, times: u32| {
        format!(
            "select postrider.enqueue('crm', 'o', 'to {subject}', '\"of {subject}\"', '{subject}', '{key}')
               from generate_series(1, {times});"
        )
    };
    let declare =
        "insert into postrider.channels (name, max_age, errors, declared_at) values ('crm', '1 day', '{}', now());";
    execute(connection, &[declare, &enqueue("ada", "leased", 1), &enqueue("bob", "leased", 1)].concat()).await;
    assert_eq!(claim(&actors, "crm").await.len(), 1);
    assert_eq!(erase(connection, "'ada'").await, (0, 0), "the subjects of other channels may mean something else");

    // So many deliveries in one transaction make the key's row lag.
    let many = ["begin;", &enqueue("ada", "busy", 20), &enqueue("bob", "busy", 1), &enqueue("ada", "busy", 20)];
    execute(connection, &many.concat()).await;
    assert_eq!(erase(connection, "'ada', channels => '{crm}'").await, (41, 0));
    execute(connection, "commit").await;
    audits_clean(connection).await;
    let after = dump(&database);
    assert!(!after.contains("of ada") && !after.contains("to ada") && after.contains("of bob"));

    let mut claimed = Vec::new();
    let postponed = "select count(*) from postrider.delivery_releases";
    eventually(TIMEOUT, "both keys are unblocked", async || {
        claimed.extend(claim(&actors, "crm").await.into_iter().map(|one| one.delivery.ordering_key.clone()));
        !claimed.is_empty() && sqlx::query_scalar::<_, i64>(postponed).fetch_one(database.pool()).await.unwrap() == 0
    })
    .await;
    assert_eq!(claimed, [Some("busy".to_owned())]);
    let waits =
        "select due_at > now() + '30 min' from postrider.deliveries where ordering_key = 'leased' and subject = 'bob'";
    assert!(sqlx::query_scalar::<_, bool>(waits).fetch_one(&mut *connection).await.unwrap());
    audits_clean(connection).await;

    let wrong = [
        ("erase('', '')", "an account, an address or both"),
        ("erase(address => 'Ada <ada@rcpt.example>')", "without a name"),
        ("erase('ada', channels => '{webhook}')", "channels of your own"),
    ];
    refused(connection, &wrong).await;
}

#[tokio::test]
async fn erasing_an_impostor_spares_the_real_owner_of_the_address() {
    let database = support::database().await;
    let connection = &mut database.connect().await;
    let both = "select postrider.put_account('1', 'countess', 'lovelace@rcpt.example');
                select postrider.put_account('2', 'impostor', 'lovelace@rcpt.example');";
    execute(connection, &[both, &notice("lovelace@rcpt.example", "countess", "1")].concat()).await;
    assert_eq!(erase(connection, "'2', 'lovelace@rcpt.example'").await, (0, 0));
    let after = dump(&database);
    assert!(after.contains("countess") && after.contains("lovelace") && !after.contains("impostor"));
}

#[tokio::test]
async fn mail_to_a_former_address_is_erased_unless_it_went_to_the_next_holder() {
    for arguments in ["account => '1'", "address => 'third@rcpt.example'"] {
        let database = support::database().await;
        let connection = &mut database.connect().await;
        let put =
            |id: u8, address: &str| format!("select postrider.put_account('{id}', '{id}', '{address}@rcpt.example')");
        let mail = |address: &str, text: &str| {
            format!("select postrider.send_mail('{{{address}@rcpt.example}}', 'Hi', '{text}', delay => '1 hour')")
        };
        for statement in [
            put(1, "First"),
            mail("first", "for-ada"),
            put(1, "second"),
            mail("first", "for-ada, whose address was replaced"),
            mail("second", "for-ada"),
            "update postrider.deliveries set channel = 'announcement'".to_owned(),
            put(1, "third"),
            put(2, "second"),
            mail("second", "for-bob"),
            put(2, "fourth"),
        ] {
            execute(connection, &statement).await;
        }
        assert_eq!(erase(connection, arguments).await, (3, 0), "{arguments}");
        let after = dump(&database);
        assert_eq!(
            ["first@", "third@", "for-ada", "for-bob"].map(|word| after.contains(word)),
            [false, false, false, true]
        );
    }
}

#[tokio::test]
async fn the_history_loses_only_whole_addresses_and_a_row_in_use_remains_without_a_wait() {
    let database = support::database().await;
    let (connection, other) = (&mut database.connect().await, &mut database.connect().await);
    let long = "a".repeat(5000);
    let texts = [
        ("token N.a+1@x.example-5c0a", "token erased-5c0a"),
        ("\"n.a+1@x.example\"\nn.a+1@x.example, CORP\\n.a+1@x.example.", "\"erased\"\nerased, CORP\\erased."),
        (&format!("{long}@{long} n.a+1@x.example"), &format!("{long}@{long} erased")),
        ("old@x.example", "erased"),
        ("'n.a+1@x.example' o'n.a+1@x.example", "'erased' o'n.a+1@x.example"),
    ];
    let others = ["\n.a+1@x.example", "an.a+1@x.example", "n.a+1@x.example.org", "n.a+1@x.examples", "nxaa1@x.example"];
    let note = async |connection: &mut PgConnection, text: &str| {
        let note = "insert into postrider.events (id, kind, payload, is_act)
                    values (gen_random_uuid(), 'noted', jsonb_build_object('deep', array[$1]), true)";
        sqlx::query(note).bind(text).execute(connection).await.unwrap();
    };
    for text in texts.iter().map(|(text, _)| *text).chain(others) {
        note(connection, text).await;
    }
    for (id, address) in [(1, "old"), (1, "n.a+1"), (2, "old")] {
        execute(connection, &format!("select postrider.put_account('{id}', '{id}', '{address}@x.example')")).await;
    }
    note(connection, "old@x.example").await;
    let tokens = "insert into postrider.api_tokens (id, name, digest, is_read_only, created_by)
                  select gen_random_uuid(), n, n::bytea, true, 'kim' from unnest('{n.a+1@x.example,N.A+1@x.example}'::text[]) n";
    execute(connection, tokens).await;

    execute(other, "begin; select from postrider.events where payload::text like '%5c0a%' for update").await;
    assert_eq!(erase(connection, "'1'").await, (0, 1));
    execute(other, "rollback").await;
    assert_eq!(erase(connection, "'1', 'n.a+1@x.example'").await, (0, 0));
    let left = "select payload #>> '{deep,0}' from postrider.events where kind = 'noted' order by recorded_at";
    let left: Vec<String> = sqlx::query_scalar(left).fetch_all(&mut *connection).await.unwrap();
    assert_eq!(left, Vec::from_iter(texts.iter().map(|(_, text)| *text).chain(others).chain(["old@x.example"])));
    let renamed = "select count(*) from postrider.api_tokens where name = 'erased-' || right(id::text, 12)";
    assert_eq!(sqlx::query_scalar::<_, i64>(renamed).fetch_one(connection).await.unwrap(), 2);
}

#[tokio::test]
async fn an_account_without_a_known_address_is_erased_with_a_warning() {
    let database = support::database().await;
    execute(&mut database.connect().await, "select postrider.put_account('known', 'ada', 'ada@rcpt.example')").await;
    for (arguments, warns) in [("'unknown'", true), ("'unknown', 'bob@rcpt.example'", false), ("'known'", false)] {
        let mut psql = Command::new(Binaries::find(None).unwrap().folder().join("psql"));
        let done =
            psql.args(["-X", &database.url(), "-c", &format!("select postrider.erase({arguments})")]).output().unwrap();
        let said = String::from_utf8(done.stderr).unwrap();
        assert!(
            done.status.success() && said.contains("recorded without an account stays") == warns,
            "{arguments}: {said}"
        );
    }
}

#[tokio::test]
async fn a_sealed_mail_to_several_people_still_goes_to_the_others_and_then_names_nobody_else() {
    for channel in ["email", "announcement"] {
        let database = support::database().await;
        let connection = &mut database.connect().await;
        let send =
            "select postrider.send_mail('{Ada <Lovelace@rcpt.example>,charles@rcpt.example,charles@rcpt.example}',
                                               sealed => decode(repeat('01', 60), 'hex'))";
        execute(connection, &format!("{send}; update postrider.deliveries set channel = '{channel}'")).await;
        // Her own copy stays too if it is urgent.
        let urgent = i64::from(channel == "email");
        assert_eq!(erase(connection, "address => 'lovelace@rcpt.example'").await, (1 - urgent, 1 + urgent));
        execute(connection, "update postrider.deliveries set status = 'succeeded'").await;
        assert_eq!(erase(connection, "address => 'lovelace@rcpt.example'").await, (urgent, 0));
        let after = dump(&database);
        assert!(!after.contains("lovelace") && after.contains("charles@rcpt.example"));
    }
}

#[tokio::test]
async fn the_example_of_the_manual_has_the_output_that_it_shows() {
    let database = support::database().await;
    execute(&mut database.connect().await, RECEIVERS).await;
    let section = support::manual_page("docs/sql.md").split_once("## Erase a person").unwrap().1;
    let blocks: Vec<&str> =
        section.split("```").skip(1).step_by(2).map(|block| block.split_once('\n').unwrap().1).collect();
    let mut psql = Command::new(Binaries::find(None).unwrap().folder().join("psql"));
    psql.args(["-X", &database.url()]).args(blocks[0].lines().flat_map(|line| ["-c", line]));
    let printed = String::from_utf8(psql.output().unwrap().stdout).unwrap();
    assert!(printed.replace(" \n", "\n").contains(blocks[1]), "{printed}");
}
