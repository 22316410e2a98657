//! Support's four daily jobs and the two acts of an incident in Chromium, beside hundreds of endpoints. `tests/peers/admin/jobs.py` does the clicking.

use tokio::process::Command;
use tokio::time::timeout;

use super::Page;
use crate::fixtures::empty_answer;
use support::outbound::receiver::Step;
use support::program::TIMEOUT;
use support::{eventually, peer};

/// 300 endpoints with their history, mail to 200 people, and a busy hour. `$URL` accepts everything, and `$GONE` nothing.
const WORLD: &str = r#"
    insert into postrider.webhook_endpoints (id, owner, description, url, event_types)
    select gen_random_uuid(), 'shop-' || n, '', '$URL', '{*}'::text[] from generate_series(1, 296) n
     union all
    select gen_random_uuid(), owner, description, url, '{*}'
      from (values ('Acme-Bank', 'Production', '$URL'), ('globex', 'Orders', '$GONE'),
                   ('initech', 'Billing', '$URL'), ('umbrella', 'Audit', '$URL')) e (owner, description, url);
    select count(postrider.send_webhook(e.owner, 'invoice.paid', jsonb_build_object('invoice', n, 'wei', 123456789012345678901),
                                        delay => '1 h', reference => 'invoice ' || n))
      from postrider.webhook_endpoints e, generate_series(1, case e.owner when 'Acme-Bank' then 150 else 8 end) n;
    select count(postrider.send_mail(array['user' || n || '@mail.example'], 'Reset', 'Your link', delay => '1 h',
                                     reference => 'password reset'))
      from generate_series(1, 200) n;
    update postrider.deliveries
       set status = 'succeeded', attempt = 1, created_at = now() - interval '40 minutes', status_since = now() - interval '40 minutes';
    update postrider.deliveries
       set status = 'failed', last_error = '503', created_at = now() - interval '33 hours', status_since = now() - interval '9 hours',
           history = array['1 ' || (extract(epoch from now() - interval '9 hours') * 1000)::bigint || ' 84 failed 5e1f07ab 503']
     where subject = 'Acme-Bank' and metadata ->> 'reference' = 'invoice 7';
    update postrider.deliveries set status_since = now() where subject = 'shop-295';
    insert into postrider.channel_activity (channel, began_at, succeeded, retried, failed, took)
    select 'webhook', date_bin('5 minutes', now(), '2000-01-01 00:00+00') - n * interval '5 minutes', 218 + n * 37 % 60,
           greatest(0, 40 - n * 9), case n when 4 then 12 else 0 end, array[0, 0, 0, 200, 70, 10, 0, 0, 0, 0, 0, 0]
      from generate_series(1, 11) n
        on conflict do nothing;
    select postrider.send_mail(array['ada@mail.example'], 'Reset', 'Your link', account => 'user-7', reference => 'password reset');
    select postrider.send_mail(array['ada@mail.example'], 'Welcome', 'Hello', reference => 'welcome');
    select postrider.send_mail(array['ada@other.example'], 'Reset', 'Your link', reference => 'password reset', delay => '1 h')"#;

#[tokio::test]
#[ignore = "needs third-party programs: make test-peers"]
async fn each_job_of_support_takes_at_most_four_clicks_and_axe_finds_nothing() {
    let page = Page::start().await;
    let url = page.receiving.uri();
    let gone = page.receiving.beside(vec![vec![Step::Send(empty_answer("404 Not Found"))]]).await;
    page.sql(&WORLD.replace("$URL", &url).replace("$GONE", &format!("https://127.0.0.1:{}/v1/orders", gone.port())))
        .await;
    for shop in 1..=8 {
        page.trouble(&format!("shop-{shop}"), 3, "timeout", Some("7 hours")).await;
        page.trouble(&format!("shop-{shop}"), 20, "timeout", Some("19 days")).await;
    }
    // A text with two meanings.
    page.sql("update postrider.deliveries set metadata = '{\"reference\": \"shop-1\"}' where subject = 'shop-296'")
        .await;
    page.trouble("globex", 12, "404", Some("20 minutes")).await;
    page.trouble("initech", 35, "503", None).await;
    page.trouble("umbrella", 112, "503", None).await;
    page.post("/holds", &[("act", "hold"), ("channel", "webhook"), ("owner", "umbrella")]).await;
    // The newsletter waits for its time, so that the overview has no notice of a hold yet.
    page.post("/channels/announcement", &[("act", "hold")]).await;
    page.announce("Spring offers", 120).await;
    page.sql("update postrider.deliveries set due_at = now() + '1 h', ready_at = now() + '1 h' where channel = 'announcement'").await;
    page.post("/channels/announcement", &[("act", "release")]).await;
    let count = async |condition: &str| {
        page.sql(&format!("select count(*) from postrider.deliveries where {condition}")).await.remove(0)
    };
    eventually(TIMEOUT, "Ada has her mail", async || {
        count("channel = 'email' and status = 'succeeded'").await == "202"
    })
    .await;

    let mut browsing = Command::new(peer::python());
    browsing.arg(peer::script("admin/jobs.py")).args([format!("http://{}/admin", page.serve.address()), url]);
    browsing.arg(peer::installed().join("node_modules/axe-core/axe.min.js"));
    browsing.arg(concat!(env!("CARGO_MANIFEST_DIR"), "/target/admin/jobs")).kill_on_drop(true);
    let browsed = timeout(7 * TIMEOUT, browsing.output()).await.expect("the browser ends").unwrap();
    assert!(browsed.status.success(), "{}", String::from_utf8_lossy(&browsed.stderr));
    println!("{}", String::from_utf8_lossy(&browsed.stdout));

    // The invoice, 12 messages to the corrected URL, and last night's 24.
    eventually(TIMEOUT, "all that was retried arrives", async || {
        count("attempt > 1 and status = 'succeeded'").await == "37"
    })
    .await;
    assert_eq!(count("status = 'failed' and status_since < now() - interval '18 days'").await, "160");
    assert_eq!(count("status = 'failed'").await, "160");
    assert_eq!(count("status = 'cancelled' and channel = 'announcement'").await, "120");
    assert_eq!(count("status = 'cancelled' and channel = 'email'").await, "0");
}
