//! Announcements: one e-mail for each recipient, with address and text read at send time. They never delay other
//! e-mail.

use std::collections::BTreeSet;
use std::sync::Arc;

use postrider::channels::Email;
use postrider::identity::{AccountState, ReferenceDirectory, delete_account, set_announcements, set_state};
use postrider::internal::reference_announcement;
use postrider::{Channel, Channels};

use crate::mail::delivery::fixture::{Mail, SOON};
use crate::mail::delivery::idp::Idp;
use support::eventually;

/// The mail channels as `serve` has them, which read the recipients of announcements in batches.
fn batching_channels(idp: &Idp) -> Channels {
    let mailer = || idp.mailer(Some(idp.smtp()));
    let email = Email::new(Arc::new(ReferenceDirectory), idp.links.clone(), mailer());
    let channels: Vec<Arc<dyn Channel>> =
        vec![Arc::new(email), Arc::new(reference_announcement(idp.links.clone(), mailer()))];
    Channels::new(channels).unwrap()
}

#[tokio::test]
async fn an_announcement_leaves_out_those_who_opted_out_unless_it_is_essential() {
    for (essential, in_batches) in [(false, false), (true, false), (false, true), (true, true)] {
        let idp = Idp::new().await;
        let (_, _) = idp.account_with_address("ada").await;
        let (out, _) = idp.account_with_address("out").await;
        let (since, _) = idp.account_with_address("since").await;
        let (gone, _) = idp.account_with_address("gone").await;
        let (disabled, _) = idp.account_with_address("disabled").await;
        let bare = idp.account("bare").await;
        idp.unverified(bare, "bare@rcpt.example").await;
        let mut connection = idp.connect().await;
        set_announcements(&mut connection, out, false).await.unwrap();
        let (_, reach) = idp.announce("News", essential).await;
        let opted_out = u64::from(!essential);
        assert_eq!((reach.recipients, reach.without_address, reach.opted_out), (6, 1, opted_out));
        assert_eq!(idp.counts("announcement").await["pending"] as u64, reach.mailed());
        // These changes come after the commit and before the send.
        set_announcements(&mut connection, since, false).await.unwrap();
        set_state(&mut connection, disabled, AccountState::Disabled).await.unwrap();
        idp.database.execute(&format!(
            "update postrider_identity.email_addresses set is_primary = false, removed_at = now() where account_id = '{gone}'"
        ))
        .await;
        let subsystem = idp.start_with(if in_batches { batching_channels(&idp) } else { idp.channels() }).await;
        idp.settled().await;
        subsystem.shut_down().await;
        let arrived: BTreeSet<String> = idp.mailbox.received().into_iter().map(|one| one.to).collect();
        let expected: &[&str] = if essential { &["ada", "out", "since"] } else { &["ada"] };
        let expected: BTreeSet<String> = expected.iter().map(|handle| format!("{handle}@rcpt.example")).collect();
        assert_eq!(arrived, expected, "essential: {essential}, in batches: {in_batches}");
        assert_eq!(idp.counts("announcement").await["succeeded"] as u64, reach.mailed());
    }
}

#[tokio::test]
async fn an_announcement_links_to_no_inbox_for_a_copy_of_a_hosts_account() {
    for in_batches in [false, true] {
        let idp = Idp::new().await;
        idp.account_with_address("ada").await;
        idp.database.execute("select postrider.put_account('7', 'ida', 'ida@rcpt.example')").await;
        idp.announce("News", false).await;
        let subsystem = idp.start_with(if in_batches { batching_channels(&idp) } else { idp.channels() }).await;
        idp.settled().await;
        subsystem.shut_down().await;

        let text_for = |address| Mail::read(&idp.mailbox.received_by(address)[0]).text;
        assert!(text_for("ada@rcpt.example").contains("/notifications/"), "in batches: {in_batches}");
        let text = text_for("ida@rcpt.example");
        assert!(!text.contains("/notifications/") && !text.contains("inbox"), "{text}");
    }
}

#[tokio::test]
async fn c22_each_recipient_has_a_one_click_link_of_their_own_and_an_essential_one_none() {
    let idp = Idp::new().await;
    let mut links = BTreeSet::new();
    for handle in ["ada", "bob", "cyd"] {
        let (account, _) = idp.account_with_address(handle).await;
        links.insert((
            format!("{handle}@rcpt.example"),
            idp.links.pages.unsubscribe(&idp.links.keys.unsubscribe_token(account)),
        ));
    }
    idp.announce("News", false).await;
    idp.deliver().await;
    let news = idp.mailbox.received();
    idp.announce("Terms", true).await;
    idp.deliver().await;
    let read: Vec<(String, Mail)> = news.iter().map(|one| (one.to.clone(), Mail::read(one))).collect();
    let found: BTreeSet<(String, String)> = read
        .iter()
        .map(|(to, mail)| {
            assert_eq!(mail.field("List-Unsubscribe-Post").as_deref(), Some("List-Unsubscribe=One-Click"));
            let link = mail.field("List-Unsubscribe").unwrap().trim_matches(['<', '>']).to_owned();
            assert!(mail.text.contains(&link), "in the body too");
            (to.clone(), link)
        })
        .collect();
    assert_eq!(found, links);
    let essential = &idp.mailbox.received()[3..];
    assert_eq!(essential.len(), 3);
    for one in essential {
        let mail = Mail::read(one);
        assert!(mail.field("List-Unsubscribe").is_none() && !mail.text.contains("/unsubscribe/"), "{mail:?}");
    }
}

/// c25: the relay refuses one recipient, and only that delivery fails.
#[tokio::test]
async fn c25_a_refused_recipient_never_fails_the_others() {
    let idp = Idp::new().await;
    for handle in ["ada", "bob", "cyd", "dan"] {
        idp.account_with_address(handle).await;
    }
    idp.mailbox.refuse("bob@rcpt.example", 550);
    idp.announce("News", false).await;
    idp.deliver().await;
    let counts = idp.counts("announcement").await;
    assert_eq!((counts["succeeded"], counts["failed"]), (3, 1));
    let error: String = sqlx::query_scalar("select last_error from postrider.deliveries where status = 'failed'")
        .fetch_one(idp.database.pool())
        .await
        .unwrap();
    assert_eq!(error, "550");
}

#[tokio::test]
async fn a_purged_account_gets_nothing_of_what_was_announced() {
    let idp = Idp::new().await;
    let (ada, _) = idp.account_with_address("ada").await;
    idp.account_with_address("bob").await;
    idp.announce("News", true).await;
    delete_account(&mut idp.connect().await, &idp.recorder(), ada).await.unwrap().committed();
    assert_eq!(idp.counts("announcement").await["pending"], 1);
    idp.deliver().await;
    assert_eq!(idp.mailbox.received().len(), 1);
    idp.only_mail("bob@rcpt.example");
}

/// Twelve readers wait for an announcement. Each read of it notes its statement, and waits for the advisory lock 1.
async fn announce_with_noted_reads() -> Idp {
    let idp = Idp::new().await;
    let add_readers = "
        insert into postrider_identity.accounts (id, handle)
        select gen_random_uuid(), 'user' || n from generate_series(1, 12) n;
        insert into postrider_identity.email_addresses (id, account_id, address, is_primary, verified_at)
        select gen_random_uuid(), a.id, a.handle || '@rcpt.example', true, now() from postrider_identity.accounts a";
    idp.database.execute(add_readers).await;
    idp.announce("News", false).await;

    let note_reads = "
        create table public.reads (at timestamptz);
        create function public.note() returns boolean language plpgsql as $$ begin
            perform pg_advisory_xact_lock_shared(1);
            insert into public.reads values (statement_timestamp());
            return true;
        end $$;
        alter table postrider_identity.announcements rename to stored;
        create view postrider_identity.announcements as select * from postrider_identity.stored where public.note()";
    idp.database.execute(note_reads).await;
    idp
}

const WAITING_READS: &str = "
    from pg_stat_activity where datname = current_database() and wait_event = 'advisory' and query like '%essential%'";

async fn count_waiting_reads(idp: &Idp) -> i64 {
    idp.database.scalar(&format!("select count(*) {WAITING_READS}")).await
}

#[tokio::test]
async fn attempts_share_a_read_that_holds_up_no_link_and_misses_no_unsubscribe() {
    let idp = announce_with_noted_reads().await;
    let mut gate = idp.connect().await;
    sqlx::query("select pg_advisory_lock(1)").execute(&mut gate).await.unwrap();
    let subsystem = idp.start_with(batching_channels(&idp)).await;
    eventually(SOON, "a read waits", async || count_waiting_reads(&idp).await > 0).await;

    let address = idp.unverified_beside(idp.account("late").await, "late@rcpt.example").await;
    idp.ask_to_verify(address).await;
    eventually(SOON, "the link has arrived", async || !idp.mailbox.received_by("late@rcpt.example").is_empty()).await;
    assert_eq!(count_waiting_reads(&idp).await, 1);

    let unclaimed = "select owner::uuid from postrider.deliveries where channel = 'announcement' and attempt = 0";
    let unclaimed = sqlx::query_scalar(unclaimed).fetch_all(&mut gate).await.unwrap();
    assert_eq!(unclaimed.len(), 8);
    for account in unclaimed {
        set_announcements(&mut gate, account, false).await.unwrap();
    }
    drop(gate);
    idp.settled().await;
    subsystem.shut_down().await;

    let mut news = idp.mailbox.received();
    news.retain(|mail| mail.to.starts_with("user"));
    assert_eq!(news.iter().map(|mail| &mail.to).collect::<BTreeSet<_>>().len(), 4);
    let statements: i64 = idp.database.scalar("select count(distinct at) from public.reads").await;
    assert!(statements < 12, "{statements} statements");
}

#[tokio::test]
async fn neither_a_failed_read_nor_a_bad_address_fails_the_rest_of_a_batch() {
    let idp = announce_with_noted_reads().await;
    let spoil = "update postrider_identity.email_addresses set address = 'no <good@@' where address like 'user1@%'";
    idp.database.execute(spoil).await;
    let mut gate = idp.connect().await;
    sqlx::query("select pg_advisory_lock(1)").execute(&mut gate).await.unwrap();
    let subsystem = idp.start_with(batching_channels(&idp)).await;
    eventually(SOON, "a read waits", async || count_waiting_reads(&idp).await > 0).await;

    idp.database.execute(&format!("select pg_cancel_backend(pid) {WAITING_READS}")).await;
    let deferred = "select count(*) from postrider.deliveries where last_error = 'database'";
    eventually(SOON, "the reader is deferred", async || idp.database.scalar::<i64>(deferred).await == 1).await;
    drop(gate);
    idp.database
        .execute("update postrider.deliveries set due_at = now(), ready_at = now() where last_error = 'database'")
        .await;
    idp.settled().await;
    subsystem.shut_down().await;

    let counts = idp.counts("announcement").await;
    assert_eq!((counts["succeeded"], counts["failed"], idp.mailbox.received().len()), (11, 1, 11));
}

/// A verification link is sent while announcements are pending or being sent: 100,000 in the full size, and more than
/// one page of accounts in the small one.
#[tokio::test]
async fn email_is_never_held_back_by_announcements() {
    let (idp, count) = (Idp::new().await, support::sized(2_100_u32, 100_000));
    idp.database
        .execute(&format!(
            "insert into postrider_identity.accounts (id, handle)
         select gen_random_uuid(), 'user' || n from generate_series(1, {count}) n;
         insert into postrider_identity.email_addresses (id, account_id, address, is_primary, verified_at)
         select gen_random_uuid(), a.id, a.handle || '@many.example', true, now() from postrider_identity.accounts a;",
        ))
        .await;
    let (_, reach) = idp.announce("News", false).await;
    assert_eq!((reach.mailed(), idp.counts("announcement").await["pending"]), (u64::from(count), i64::from(count)));
    if !support::is_full() {
        // So few could all be sent before the link is asked for. The relay takes them, but confirms none.
        idp.mailbox.answer_after(support::outbound::NEVER);
    }
    let subsystem = idp.start().await;
    eventually(SOON, "announcements are being sent", async || !idp.mailbox.received().is_empty()).await;
    let account = idp.account("late").await;
    let address = idp.unverified_beside(account, "late@rcpt.example").await;
    idp.ask_to_verify(address).await;
    eventually(SOON, "the link has arrived", async || !idp.mailbox.received_by("late@rcpt.example").is_empty()).await;
    let still = idp.counts("announcement").await["pending"];
    assert!(
        still > i64::from(count / 2),
        "only {still} announcements are still pending, so the link waited for the others"
    );
    subsystem.kill(&postrider_actors::ChildId::Supervisor); // does not wait for the relay
    subsystem.ended().await;
}
