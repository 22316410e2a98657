//! An announcement to many accounts: recipients are read page by page, and each row only a few times.

use std::sync::Arc;
use std::time::Instant;

use postrider::identity::{Reach, preview_announcement, send_announcement};
use postrider::{Channels, Recorder};

use crate::identity::fixture::{Announcements, IdentityFixture};
use support::sized;

/// A tenth of the accounts.
fn tenth() -> u32 {
    sized(500, 10_000)
}

/// Of every ten accounts, one has no address, one opted out and one is closed.
async fn fill(world: &IdentityFixture) {
    for statement in [
        "insert into postrider_identity.accounts (id, handle, state)
         select postrider.new_id(), 'a' || n, case when n % 10 = 2 then 'closed' else 'active' end
           from generate_series(1, $1) n",
        "insert into postrider_identity.email_addresses (id, account_id, address, is_primary, verified_at)
         select gen_random_uuid(), a.id, a.handle || '@a.example', true, now()
           from postrider_identity.accounts a where a.handle not like '%0' and $1 > 0",
        "insert into postrider_identity.email_preferences (account_id, announcements)
         select a.id, false from postrider_identity.accounts a where a.handle like '%1' and $1 > 0",
    ] {
        sqlx::query(statement).bind(10 * i64::from(tenth())).execute(world.pool()).await.unwrap();
    }
}

/// The channel asserts that no page is longer than it asked for, so memory holds one page at a time.
#[tokio::test]
async fn an_announcement_to_many_is_written_a_page_at_a_time() {
    let (page, tenth) = (tenth() / 10, u64::from(tenth()));
    let world = IdentityFixture::new().await;
    fill(&world).await;
    let announcement = world.draft(false).await;
    let recorder = Recorder::new(Channels::new(vec![Arc::new(Announcements { page })]).unwrap());
    let mut connection = world.connect().await;
    let expected = Reach { recipients: 9 * tenth, without_address: tenth, opted_out: tenth };
    assert_eq!(preview_announcement(&mut connection, announcement).await.unwrap(), expected);

    let started = Instant::now();
    let mut transaction = world.pool().begin().await.unwrap();
    let mut heard = Vec::new();
    let sent = send_announcement(&mut transaction, &recorder, announcement, &mut |so_far| heard.push(so_far)).await;
    let sent = sent.unwrap();
    // One statement writes the rows, one counts them, and the pages walk them once. The planner has no statistics of
    // the new rows yet. If every page walked all rows, this would read 70 times as many.
    let read = "select coalesce(seq_tup_read, 0) + coalesce(idx_tup_fetch, 0)
                  from pg_stat_xact_user_tables where relid = 'postrider_identity.notifications'::regclass";
    let read: i64 = sqlx::query_scalar(read).fetch_one(&mut *transaction).await.unwrap();
    assert!((9 * tenth..40 * tenth).contains(&read.unsigned_abs()), "{read} rows read");
    transaction.commit().await.unwrap();
    println!("{} recipients in {:?}", sent.value.recipients, started.elapsed());
    assert_eq!((sent.value, sent.deliveries()), (expected, expected.mailed()));
    assert_eq!(heard, (1..=70).map(|pages| pages * u64::from(page)).collect::<Vec<_>>());
    assert_eq!(world.count("postrider_identity.notifications").await.unsigned_abs(), 9 * tenth);
    assert_eq!(world.count("(select distinct owner from postrider.deliveries) owners").await.unsigned_abs(), 7 * tenth);
}
