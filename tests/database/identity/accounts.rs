//! Hosts copy their own accounts and groups from SQL.

use std::sync::Arc;
use std::time::Duration;

use postrider::channels::mail::content::{Letterhead, Renderer};
use postrider::channels::mail::links::{Links, Pages};
use postrider::channels::mail::smtp::{Relay, Smtp, SmtpConfig};
use postrider::channels::{Announcement, mail};
use postrider::identity::{
    AccountId, GroupId, ReferenceDirectory, account_changed, create_session, delete_account, delete_group, issue_code,
    join_group, leave_group, preview_announcement, redeem_code, rename_group, send_announcement,
};
use postrider::local::mailbox::Mailbox;
use postrider::{Channels, Recorder};
use serde_json::Value;
use sqlx::{AssertSqlSafe, Connection, PgConnection};

use crate::identity::fixture::IdentityFixture;
use crate::identity::messages_from_sql::refused;
use crate::identity::same_messages::logout_streams_and_scim;
use support::sql::execute;
use support::{TempDirExt, eventually, temp_dir};

/// One receiver of each kind. The stream knows accounts by address.
pub const RECEIVERS: &str = "
    insert into postrider_identity.oidc_clients (id, name, backchannel_logout_uri) values ('shop', 'shop', 'https://127.0.0.1');
    insert into postrider_identity.event_streams (id, receiver, audience, method, endpoint, events, subject_format)
    values (gen_random_uuid(), 'r', 'a', 'push', 'https://127.0.0.1', '{session-revoked,credential-change,account-purged}', 'email');
    insert into postrider_identity.scim_destinations (id, name, base_url, secret)
    values (gen_random_uuid(), 'app', 'https://127.0.0.1', 'file:app');
    insert into postrider.webhook_endpoints (id, owner, url, event_types) values (gen_random_uuid(), 'acme', 'https://127.0.0.1', '{*}')";

async fn changes(connection: &mut PgConnection, call: &str) -> bool {
    sqlx::query_scalar(AssertSqlSafe(format!("select postrider.{call}"))).fetch_one(connection).await.unwrap()
}

/// All deliveries, without the ids and times that each call makes anew, and without the host's id that a removal carries.
async fn rows(connection: &mut PgConnection) -> Vec<Value> {
    let rows = "select to_jsonb(d) - '{id,event_id,created_at,status_since,due_at,ready_at,traceparent}'::text[]
                       || jsonb_build_object('payload', d.payload - '{issued_at,transaction,external_id}'::text[],
                                             'of_event', count(*) over (partition by d.event_id, d.channel))
                  from postrider.deliveries d order by d.channel, d.ordering_key, d.ordinal";
    sqlx::query_scalar(rows).fetch_all(connection).await.unwrap()
}

#[tokio::test]
async fn each_change_from_sql_records_what_the_same_change_records_from_rust() {
    let (world, recorder) = (IdentityFixture::new().await, &logout_streams_and_scim());
    let connection = &mut world.connect().await;
    // The second destination has a key that an earlier release shared, with a delivery about the account.
    let set_up = format!(
        "{RECEIVERS};
         select postrider.put_account('7', 'ada'), postrider.put_account('8', 'bob'), postrider.put_group('7', 'staff'),
                postrider.put_member('7', '8');
         insert into postrider_identity.scim_destinations (id, name, base_url, secret)
         values (gen_random_uuid(), 'older', 'https://127.0.0.2', 'file:app');
         set session_replication_role = replica;
         select postrider.record_delivery('scim', id::text, base_url, '{{}}', postrider.account_id('7')::text, id::text)
           from postrider_identity.scim_destinations where name = 'older';
         reset session_replication_role"
    );
    execute(connection, &set_up).await;
    let ids = "select postrider.account_id('7'), postrider.account_id('8'), postrider.group_id('7')";
    let (ada, bob, staff): (AccountId, AccountId, GroupId) =
        sqlx::query_as(ids).fetch_one(&mut *connection).await.unwrap();
    // An account of the reference domain, with a session.
    let (cleo, _) = world.account_at("cleo@rcpt.example").await;
    let session = create_session(connection, cleo).await.unwrap();
    issue_code(connection, b"code", "shop", session).await.unwrap();
    redeem_code(connection, b"code").await.unwrap();

    let before = rows(connection).await;
    let calls = [
        "put_account('7', 'ada', active => false)",
        "put_group('7', 'crew')",
        "put_member('7', '7')",
        "remove_member('7', '8')",
        "remove_group('7')",
        "remove_account('8')",
        &format!("remove_account('{cleo}')"),
    ];
    for (nth, call) in calls.into_iter().enumerate() {
        let mut transaction = connection.begin().await.unwrap();
        // The host itself tells streams about its own accounts.
        if nth == 5 {
            execute(&mut transaction, "delete from postrider_identity.event_streams").await;
        }
        let mut in_rust = transaction.begin().await.unwrap();
        match nth {
            0 => drop(account_changed(&mut in_rust, recorder, ada).await.unwrap()),
            1 => drop(rename_group(&mut in_rust, recorder, staff, "crew").await.unwrap()),
            2 => drop(join_group(&mut in_rust, recorder, staff, ada).await.unwrap()),
            3 => drop(leave_group(&mut in_rust, recorder, staff, bob).await.unwrap()),
            4 => drop(delete_group(&mut in_rust, recorder, staff).await.unwrap()),
            5 => drop(delete_account(&mut in_rust, recorder, bob).await.unwrap()),
            _ => drop(delete_account(&mut in_rust, recorder, cleo).await.unwrap()),
        }
        let expected = rows(&mut in_rust).await;
        in_rust.rollback().await.unwrap();
        assert!(expected.len() > before.len(), "{call}");
        assert!(changes(&mut transaction, call).await, "{call}");
        assert_eq!(rows(&mut transaction).await, expected, "{call}");
        assert!(!changes(&mut transaction, call).await, "{call} again");
        assert_eq!(rows(&mut transaction).await, expected, "{call} again");
        transaction.rollback().await.unwrap();
    }
}

const ACCOUNT: &str = "select concat_ws(' ', a.state, a.given_name, a.family_name, a.language, e.address)
                         from postrider_identity.accounts a
                         left join postrider_identity.email_addresses e on e.account_id = a.id and e.is_primary";

#[tokio::test]
async fn put_account_keeps_each_omitted_value_and_removes_each_null() {
    let database = support::database().await;
    let connection = &mut database.connect().await;
    for (arguments, is_change, expected) in [
        ("null", true, "active"),
        ("'u@rcpt.example', 'Uli', 'Kern', false, 'de'", true, "disabled Uli Kern de u@rcpt.example"),
        ("'new@rcpt.example'", true, "disabled Uli Kern de new@rcpt.example"),
        ("'new@rcpt.example', active => null", false, "disabled Uli Kern de new@rcpt.example"),
        ("active => false", false, "disabled Uli Kern de new@rcpt.example"),
        ("active => true", true, "active Uli Kern de new@rcpt.example"),
        ("address => null", true, "active Uli Kern de"),
        ("active => true", false, "active Uli Kern de"),
        ("given_name => null", true, "active Kern de"),
        ("language => null", true, "active Kern"),
        ("family_name => ''", true, "active"),
    ] {
        let call = format!("put_account('7', 'uli', {arguments})");
        assert_eq!(changes(connection, &call).await, is_change, "{call}");
        assert_eq!(database.scalar::<String>(ACCOUNT).await, expected, "{call}");
    }
}

#[tokio::test]
async fn a_new_name_of_megabytes_is_refused_but_never_keeps_an_account_active() {
    let database = support::database().await;
    let connection = &mut database.connect().await;
    let put = |arguments: &str| format!("put_account('7', 'uli', {arguments})");
    let lengths =
        "select concat_ws(' ', state, length(given_name), length(family_name)) from postrider_identity.accounts";
    let given = "given_name => repeat('ü', 5000000)";
    let family = "family_name => repeat('k', 501)";

    refused(connection, &[(&put(given), "more than 500"), (&put(family), "more than 500")]).await;
    changes(connection, &put("given_name => repeat('u', 500)")).await;
    refused(connection, &[(&put(given), "more than 500"), (&put(family), "more than 500")]).await;

    changes(connection, &put(&format!("{given}, {family}, active => false"))).await;
    assert_eq!(database.scalar::<String>(lengths).await, "disabled 500 500");

    // A name that an earlier release has stored is cut by the next call, whether that repeats it or not.
    for arguments in [given, "active => true"] {
        let earlier = "update postrider_identity.accounts set state = 'active', given_name = repeat('ü', 5000000)";
        execute(connection, earlier).await;
        assert!(changes(connection, &put(arguments)).await, "{arguments}");
        assert_eq!(database.scalar::<String>(lengths).await, "active 500 500");
        assert!(!changes(connection, &put(arguments)).await, "{arguments}");
    }
}

#[tokio::test]
async fn an_error_repeats_only_the_start_of_a_huge_name() {
    let database = support::database().await;
    let connection = &mut database.connect().await;
    changes(connection, "put_account('7', 'uli')").await;
    for call in [
        "put_member('staff', huge)",
        "put_member(huge, '7')",
        "set_announcements(huge, true)",
        "tell_streams(huge, '7')",
        "tell_streams('account-disabled', '7', jsonb_build_object(left(huge, 1500), 'a'))",
        "send_email('uli@rcpt.example', huge, '{}')",
        "log_out_client(huge, 'no URL', '7')",
        "log_out_client('shop', 'https://127.0.0.1', '7', algorithm => huge)",
    ] {
        let statement = format!("select postrider.{call} from repeat('x', 100000) as huge");
        let error = sqlx::query(AssertSqlSafe(statement)).execute(&mut *connection).await.unwrap_err().to_string();
        assert!(error.contains("xxx") && error.len() < 1000, "{call}: {} bytes", error.len());
    }
}

#[tokio::test]
async fn put_account_keeps_the_values_of_the_transaction_that_it_has_waited_for() {
    // The first transaction creates the account, changes it, or changes it only while the second one waits.
    let disable = "select postrider.put_account('7', 'uli', null, 'Ulrich', 'Kern', false, 'de')";
    let create = "select postrider.put_account('7', 'uli', null, 'Uli', language => 'en')";
    for (before, first) in [("", disable), (create, disable), (create, create)] {
        let database = support::database().await;
        let (one, other) = (&mut database.connect().await, &mut database.connect().await);
        execute(one, before).await;
        execute(one, &format!("begin; {first}")).await;

        let commit = async {
            let waits = "select exists (select from pg_stat_activity
                                         where datname = current_database() and wait_event_type = 'Lock')";
            eventually(Duration::from_secs(60), "the call waits", async || database.scalar::<bool>(waits).await).await;
            execute(one, &format!("{disable}; commit")).await;
        };
        tokio::join!(changes(other, "put_account('7', 'uli', 'new@rcpt.example')"), commit);

        assert_eq!(database.scalar::<String>(ACCOUNT).await, "disabled Ulrich Kern de new@rcpt.example", "{first}");
    }
}

/// Sends the announcements with a German template beside the built-in one, until so many have arrived.
async fn deliver_announcements(world: &IdentityFixture, count: usize) -> Mailbox {
    let folder = temp_dir();
    std::fs::create_dir_all(folder.join("de")).unwrap();
    std::fs::write(folder.join("de/announcement.txt.hbs"), "Subject: Mitteilung\n\n{{text}}\n").unwrap();
    let links = Links { pages: Pages::new("https://id.example").unwrap(), keys: world.keys.clone() };
    let renderer = Renderer::from_folder(&Letterhead { service: "ID".into(), home: links.pages.home() }, folder.path());
    folder.close().unwrap();
    let mailbox = Mailbox::start(None).await.unwrap();
    let relay = Relay::parse(&format!("smtp+plain://{}", mailbox.address())).unwrap();
    let smtp = Smtp::new(SmtpConfig::new(vec![relay], "id.example")).unwrap();
    let from = mail::Mailbox { name: None, address: mail::EmailAddress::parse("no-reply@id.example").unwrap() };
    let mailer = mail::Mailer::new(from, renderer.unwrap(), Some(smtp));
    let channel = Announcement::new(Arc::new(ReferenceDirectory), links, mailer);
    let channels = postrider::Channels::new(vec![std::sync::Arc::new(channel)]).unwrap();
    let options = (*world.pool().connect_options()).clone();
    let subsystem =
        postrider::Subsystem::spawn(options, channels, postrider::SubsystemConfig::default()).await.unwrap();
    eventually(Duration::from_secs(60), "the announcements arrive", async || mailbox.received().len() == count).await;
    subsystem.shut_down().await;
    mailbox
}

#[tokio::test]
async fn announcements_reach_the_hosts_accounts_at_their_present_addresses_and_in_their_languages() {
    let world = IdentityFixture::new().await;
    let connection = &mut world.connect().await;
    for (call, is_change) in [
        ("put_account('1', 'ada', 'old@rcpt.example')", true),
        ("put_account('1', 'ada', 'Ada@rcpt.example', '', '')", true),
        ("put_account('1', 'ada', ' Ada@rcpt.example')", false),
        // Another account has this address.
        ("put_account('2', 'twin', 'ada@rcpt.example')", true),
        ("put_account('2', 'twin', 'ada@rcpt.example')", false),
        ("put_account('3', 'bob', 'old@rcpt.example')", true),
        ("put_account('5', 'uli', 'uli@rcpt.example', language => 'de_CH')", true),
        ("put_account('4', 'gone', 'gone@rcpt.example', active => false)", true),
    ] {
        assert_eq!(changes(connection, call).await, is_change, "{call}");
    }
    let announcement = world.draft(false).await;
    let reach = preview_announcement(connection, announcement).await.unwrap();
    assert_eq!((reach.recipients, reach.mailed()), (4, 3));
    let channel = Announcement::recording(Arc::new(ReferenceDirectory));
    let recorder = Recorder::new(Channels::new(vec![Arc::new(channel)]).unwrap());
    send_announcement(connection, &recorder, announcement, &mut |_| ()).await.unwrap().committed();
    assert!(changes(connection, "remove_account('3')").await);
    assert_eq!(world.count("postrider.deliveries").await, 2);
    let mailbox = deliver_announcements(&world, 2).await;
    for (address, is_german) in [("Ada@rcpt.example", false), ("uli@rcpt.example", true)] {
        let subject = mailbox.received_by(address)[0].field("Subject").unwrap();
        assert_eq!(subject.starts_with("Mitteilung"), is_german, "{address}: {subject}");
    }

    assert!(changes(connection, "put_group('1', 'staff')").await);
    let wrong = [
        ("put_account('', 'x')", "needs an id and a user_name"),
        ("put_account('9', null)", "pass the address"),
        ("put_account('9', 'x', 'nobody')", "mail_address"),
        ("put_account('9', 'x', language => 'Swiss German')", "de-CH"),
        ("put_account('9', 'ada')", "another account has the user name"),
        ("put_group('2', '')", "needs an id and a name"),
        ("put_group('2', 'staff')", "another group"),
        ("put_member('1', '9')", "put_account first"),
        ("put_member('2', '1')", "put_group first"),
    ];
    refused(connection, &wrong).await;
}

#[tokio::test]
async fn an_address_passes_to_the_account_that_wants_it_in_whichever_order_the_host_writes() {
    let (new, twin) = ("put_account('2', 'new', 'Ida@rcpt.example')", "put_account('3', 'twin', 'ida@rcpt.example')");
    let moves = "put_account('1', 'old', 'left@rcpt.example')";
    let database = support::database().await;
    let connection = &mut database.connect().await;
    assert!(changes(connection, "put_account('1', 'old', 'ida@rcpt.example')").await);
    execute(connection, RECEIVERS).await;
    // Each account with its address, and the number of changes that a SCIM destination gets.
    let state = "select string_agg(concat_ws(' ', a.handle, e.address,
                                             (select count(*) from postrider.deliveries d where d.subject = a.id::text)),
                                   ', ' order by a.handle)
                   from postrider_identity.accounts a
                   left join postrider_identity.email_addresses e on e.account_id = a.id and e.is_primary";
    for (calls, expected) in [
        (&[moves, new][..], "new Ida@rcpt.example 1, old left@rcpt.example 1"),
        (&[new, twin, moves], "new Ida@rcpt.example 2, old left@rcpt.example 1, twin 1"),
        (&[new, "remove_account('1')"], "new Ida@rcpt.example 2"),
        (&[new, "put_account('1', 'old', null)"], "new Ida@rcpt.example 2, old 1"),
        (&[new, "put_account('1', 'old')"], "new 1, old ida@rcpt.example 0"),
        (&[new, "put_account('2', 'new', null)", moves], "new 1, old left@rcpt.example 1"),
        (&[new, "put_account('2', 'new')", moves], "new Ida@rcpt.example 2, old left@rcpt.example 1"),
        (&[new, "put_account('1', 'old', 'IDA@rcpt.example')"], "new 1, old IDA@rcpt.example 1"),
    ] {
        let mut host = connection.begin().await.unwrap();
        for call in calls {
            changes(&mut host, call).await;
        }
        assert_eq!(sqlx::query_scalar::<_, String>(state).fetch_one(&mut *host).await.unwrap(), expected, "{calls:?}");
        host.rollback().await.unwrap();
    }

    // The account that gives the address up does not wait for another transaction of the host.
    changes(connection, new).await;
    let mut other = database.pool().begin().await.unwrap();
    let named = "put_account('2', 'new', 'Ida@rcpt.example', 'Ida')";
    changes(&mut other, named).await;
    execute(connection, &format!("set lock_timeout = '30s'; select postrider.{moves}")).await;
    other.commit().await.unwrap();
    assert!(changes(connection, named).await, "its next call gets the address");
}
