//! Purging an account with everything that belongs to it.

use postrider::Recorder;
use postrider::identity::directory::Notice;
use postrider::identity::{
    AccountId, create_session, delete_account, notify, request_recovery, send_announcement, set_announcements,
};
use sqlx::AssertSqlSafe;

use crate::identity::fixture::IdentityFixture;
use support::sized;

/// The tables of both schemas that have `needle` in any column of any row.
async fn holding(world: &IdentityFixture, needle: &str) -> Vec<String> {
    let tables: Vec<String> = sqlx::query_scalar(
        "select format('%I.%I', schemaname, tablename) from pg_tables where schemaname like 'postrider%' order by 1",
    )
    .fetch_all(world.pool())
    .await
    .unwrap();
    assert!(tables.len() > 15, "{tables:?}");
    let mut found = Vec::new();
    for table in tables {
        let look = format!("select count(*) from {table} t where t::text ilike $1");
        let rows: i64 =
            sqlx::query_scalar(AssertSqlSafe(look)).bind(format!("%{needle}%")).fetch_one(world.pool()).await.unwrap();
        if rows > 0 {
            found.push(table);
        }
    }
    found
}

/// Creates an account with addresses, a session, a recovery, a notification and preferences.
async fn busy(world: &IdentityFixture, name: &str) -> AccountId {
    let (account, primary) = world.account_at(&format!("{name}@a.example")).await;
    world.unverified(account, &format!("{name}@b.example")).await;
    let old = world.verified(account, &format!("{name}@c.example")).await;
    let mut connection = world.connect().await;
    let recorder = &world.recorder;
    postrider::identity::replace_address(&mut connection, recorder, old, &format!("{name}@d.example"))
        .await
        .unwrap()
        .committed();
    create_session(&mut connection, account).await.unwrap();
    request_recovery(&mut connection, recorder, &world.keys, account).await.unwrap().committed();
    notify(&mut connection, recorder, account, &Notice::PasskeyAdded { name: name.into() }).await.unwrap().committed();
    set_announcements(&mut connection, account, true).await.unwrap();
    let _ = primary;
    account
}

#[tokio::test]
async fn a_purge_leaves_no_row_that_holds_the_accounts_id_or_addresses_but_the_events() {
    let world = IdentityFixture::new().await;
    let (alice, bob) = (busy(&world, "alice").await, busy(&world, "bob").await);
    let announcement = world.draft(false).await;
    let mut connection = world.connect().await;
    send_announcement(&mut connection, &world.recorder, announcement, &mut |_| ()).await.unwrap().committed();
    // One delivery in each status. The pending one is being attempted.
    for (number, status) in ["succeeded", "failed", "cancelled", "pending"].into_iter().enumerate() {
        world.database.execute(&format!(
                "insert into postrider.deliveries (id, event_id, channel, owner, subject, destination, payload, status)
                 values (gen_random_uuid(), gen_random_uuid(), 'announcement', '{alice}', 'n{number}', '{alice}', '{{}}', '{status}')"
            ))
            .await;
    }
    world
        .database
        .execute("update postrider.deliveries set claim_token = gen_random_uuid() where subject = 'n3'")
        .await;
    let id = alice.to_string();
    let before = holding(&world, &id).await;
    for table in [
        "postrider.deliveries",
        "postrider.events",
        "postrider_identity.accounts",
        "postrider_identity.email_addresses",
        "postrider_identity.email_preferences",
        "postrider_identity.notifications",
        "postrider_identity.recoveries",
        "postrider_identity.sessions",
    ] {
        assert!(before.iter().any(|found| found == table), "{table} is not in {before:?}");
    }
    assert_eq!(world.count("postrider_identity.notification_addressees").await, 4 * 2);

    let mut transaction = world.pool().begin().await.unwrap();
    let revoked = delete_account(&mut transaction, &world.recorder, alice).await.unwrap();
    assert_eq!(revoked.sessions(), 1);
    transaction.commit().await.unwrap();
    revoked.committed();
    assert_eq!(holding(&world, &id).await, ["postrider.events"], "events stay, and hold only ids");
    assert_eq!(holding(&world, "alice").await, Vec::<String>::new(), "no handle, no address, no name of a passkey");

    // The rows of other accounts stay.
    assert_eq!(world.count("postrider.deliveries").await, 1);
    assert_eq!(world.count("postrider_identity.notification_addressees").await, 4);
    let mut left = holding(&world, &bob.to_string()).await;
    left.retain(|table| table.starts_with("postrider_identity"));
    assert_eq!(left.len(), 6, "{left:?}");
}

#[tokio::test]
async fn a_last_large_mail_outlasts_the_purge_of_its_account() {
    let world = IdentityFixture::new().await;
    let (alice, bob) = (busy(&world, "alice").await, busy(&world, "bob").await);
    for account in [alice, bob] {
        let export = "'{a@a.example}', 'Your data', 'Goodbye.', bulk => true";
        world.database.execute(&format!("select postrider.send_mail({export}, account => '{account}')")).await;
    }
    purge(world.pool().clone(), world.recorder.clone(), alice).await;
    world.database.execute(&format!("select postrider_identity.purge_account('{bob}')")).await;
    assert_eq!(world.count("postrider.deliveries where channel = 'announcement'").await, 2);
}

/// The purge waits for the announcement to commit, then deletes its delivery too.
#[tokio::test]
async fn an_account_that_is_purged_while_an_announcement_is_sent_leaves_no_delivery_behind() {
    let world = IdentityFixture::new().await;
    let (account, _) = world.account_at("alice@a.example").await;
    world.account_at("bob@a.example").await;
    let announcement = world.draft(false).await;
    let mut sending = world.pool().begin().await.unwrap();
    let sent = send_announcement(&mut sending, &world.recorder, announcement, &mut |_| ()).await.unwrap();
    assert_eq!(sent.deliveries(), 2);
    let (pool, recorder) = (world.pool().clone(), world.recorder.clone());
    let purging = tokio::spawn(purge(pool, recorder, account));
    world.somebody_waits().await;
    sending.commit().await.unwrap();
    purging.await.unwrap();
    let owners: Vec<String> =
        sqlx::query_scalar("select owner from postrider.deliveries").fetch_all(world.pool()).await.unwrap();
    assert!(owners.len() == 1 && owners[0] != account.to_string(), "{owners:?}");
}

/// The other way round, the announcement waits for the purge and leaves the account out.
#[tokio::test]
async fn an_announcement_that_is_sent_while_an_account_is_purged_leaves_it_out() {
    let world = IdentityFixture::new().await;
    let (account, _) = world.account_at("alice@a.example").await;
    let announcement = world.draft(false).await;
    let mut purging = world.pool().begin().await.unwrap();
    delete_account(&mut purging, &world.recorder, account).await.unwrap().committed();
    let (pool, recorder) = (world.pool().clone(), world.recorder.clone());
    let sending = tokio::spawn(async move {
        let mut transaction = pool.begin().await.unwrap();
        let sent = send_announcement(&mut transaction, &recorder, announcement, &mut |_| ()).await.unwrap();
        transaction.commit().await.unwrap();
        sent.committed()
    });
    world.somebody_waits().await;
    purging.commit().await.unwrap();
    assert_eq!(sending.await.unwrap().recipients, 0);
    assert_eq!(world.count("postrider.deliveries").await, 0);
}

async fn purge(pool: sqlx::PgPool, recorder: Recorder, account: AccountId) {
    let mut transaction = pool.begin().await.unwrap();
    let revoked = delete_account(&mut transaction, &recorder, account).await.unwrap();
    transaction.commit().await.unwrap();
    revoked.committed();
}

/// The purge waits for the new session to commit, then revokes it. Otherwise the session would end without an event, or
/// block the purge.
#[tokio::test]
async fn a_session_that_begins_as_its_account_is_purged_is_revoked_with_it() {
    let world = IdentityFixture::new().await;
    let account = world.account("alice").await;
    let mut beginning = world.pool().begin().await.unwrap();
    let session = create_session(&mut beginning, account).await.unwrap();
    let purging = tokio::spawn(purge(world.pool().clone(), world.recorder.clone(), account));
    world.somebody_waits().await;
    beginning.commit().await.unwrap();
    purging.await.unwrap();
    assert_eq!(world.events("session_revoked").await[0]["session"], session.to_string());
    assert_eq!(world.count("postrider_identity.accounts").await, 0);
}

/// The query reads only the owner's entries of an index, however many other deliveries the channel has.
#[tokio::test]
async fn the_announcements_of_an_account_are_found_without_walking_those_of_others() {
    let world = IdentityFixture::new().await;
    world
        .database
        .execute(&format!(
            "insert into postrider.deliveries (id, event_id, channel, owner, destination, payload)
             select gen_random_uuid(), gen_random_uuid(), 'announcement', 'owner-' || n % {owners}, 'd', '{{}}'
               from generate_series(1, 20 * {owners}) n",
            owners = sized(150, 1000)
        ))
        .await;
    world.database.execute("analyze postrider.deliveries").await;
    let mut connection = world.connect().await;
    let mut transaction = sqlx::Connection::begin(&mut connection).await.unwrap();
    let found = "select cardinality(postrider.deliveries_of(channels => '{announcement}', owners => '{owner-7}'))";
    assert_eq!(sqlx::query_scalar::<_, i32>(found).fetch_one(&mut *transaction).await.unwrap(), 20);
    let read = "select pg_stat_get_xact_tuples_returned('postrider.deliveries_by_owner'::regclass)";
    let read: i64 = sqlx::query_scalar(read).fetch_one(&mut *transaction).await.unwrap();
    assert_eq!(read, 20);
}
