//! The overview has one row for each receiver. Failing receivers come first.

use super::{Page, between, shows};

async fn with_endpoints(count: u32) -> Page {
    let page = Page::start().await;
    // Another customer gets its webhooks, so the channel is not down.
    page.sql(
        "insert into postrider.deliveries (id, event_id, channel, owner, destination, payload, status)
         values (gen_random_uuid(), gen_random_uuid(), 'webhook', 'healthy', 'd', '{}', 'succeeded')",
    )
    .await;
    let url = page.receiving.uri();
    page.sql(&format!(
        "insert into postrider.webhook_endpoints (id, owner, url, event_types, is_ordered)
         select gen_random_uuid(), 'shop-' || n, '{url}', '{{*}}', n = 9 from generate_series(1, {count}) n"
    ))
    .await;
    page
}

/// The incidents of each table: the name, then the count of each reason.
fn tables(page: &str) -> Vec<Vec<String>> {
    let incident = |body: &str| {
        let labels = body.split("aria-label=\"").skip(1).map(|rest| rest.split('"').next().unwrap());
        let counts: Vec<_> = labels.filter(|label| label.starts_with(|first: char| first.is_ascii_digit())).collect();
        format!("{}: {}", between(between(body, "<a ", "/a>"), "\">", "<"), counts.join(", "))
    };
    let incidents =
        |table: &str| table.split("</table>").next().unwrap().split("<tbody>").skip(1).map(incident).collect();
    page.split("<table class=\"wrong\">").skip(1).map(incidents).collect()
}

#[tokio::test]
async fn each_receiver_has_one_row_and_old_failures_are_folded_unless_they_block() {
    let page = with_endpoints(9).await;
    page.trouble("shop-1", 40, "404", Some("19 days")).await;
    shows(&page.get("").await, &["Nothing is wrong now", "40 failed more than 24 hours ago"], &[]);
    page.trouble("shop-1", 3, "404", Some("9 hours")).await;
    page.trouble("shop-2", 20, "404", Some("9 hours")).await;
    page.trouble("shop-2", 10, "timeout", Some("8 hours")).await;
    page.trouble("shop-3", 1, "410", Some("5 minutes")).await;
    page.trouble("shop-4", 2, "503", None).await;
    page.trouble("shop-4", 4, "503", Some("9 hours")).await;
    page.trouble("shop-5", 50, "503", None).await;
    page.post("/holds", &[("act", "hold"), ("channel", "webhook"), ("owner", "shop-5")]).await;
    page.trouble("shop-9", 1, "400", Some("3 days")).await;
    page.sql("select postrider.send_webhook('shop-9', 'order.shipped', '1') from generate_series(1, 2)").await;

    let overview = page.get("").await;
    let current = ["shop-9: 1 failed", "shop-4: 2 waiting, 4 failed", "shop-3: 1 failed"];
    let earlier = ["shop-2: 20 failed, 10 failed", "shop-1: 3 failed"];
    assert_eq!(
        tables(&overview),
        [&[&current[..], &earlier].concat()[..], &["shop-5: 50 waiting"], &["shop-1: 40 failed"]]
    );
    shows(&overview, &["The endpoint did not answer in time.", "2 more are blocked"], &[]);
    let id = page.sql("select id from postrider.webhook_endpoints where owner = 'shop-1'").await.remove(0);
    let own = page.get(&format!("/channels/webhook?owner={id}")).await;
    assert_eq!(tables(&own), [["shop-1: 3 failed"], ["shop-1: 40 failed"]]);
    // Each button retries the failures that its row counts.
    for (button, count) in own.split("href=\"/admin/confirm").skip(1).zip([3, 40]) {
        let query = super::unescaped(button.split('"').next().unwrap());
        shows(&page.get(&format!("/confirm{query}")).await, &[&format!("Retry {count} deliveries?")], &[]);
    }
    // So does each command of `summary`.
    let summary = page.run(&["deliveries", "summary"]).await.ok();
    let commands: Vec<_> =
        summary.lines().filter(|line| line.contains("retry --channel webhook --owner shop-1 ")).collect();
    assert_eq!(commands.len(), 2, "{summary}");
    for (command, count) in commands.into_iter().zip(["3 ", "40 "]) {
        let words: Vec<_> = between(command, "postrider ", " --database-url").split(' ').chain(["--dry-run"]).collect();
        let planned = page.run(&words).await;
        assert!(format!("{}{}", planned.stdout, planned.stderr).contains(&format!("{count}deliveries")), "{planned:?}");
    }
}

#[tokio::test]
async fn receivers_that_share_an_error_keep_their_rows_until_they_are_many() {
    let page = with_endpoints(30).await;
    for shop in 1..=8 {
        page.trouble(&format!("shop-{shop}"), shop, "503", None).await;
    }
    let rows: Vec<String> = (1..=8).rev().map(|shop| format!("shop-{shop}: {shop} waiting")).collect();
    assert_eq!(tables(&page.get("").await), [&rows[..5], &rows[5..]]);
    for shop in 10..=30 {
        page.trouble(&format!("shop-{shop}"), 1, "503", None).await;
    }
    let overview = page.get("").await;
    assert_eq!(tables(&overview), [["29 customers: 57 waiting"]]);
}

#[tokio::test]
async fn a_button_retries_only_the_failures_of_its_row_beside_errors_that_many_share() {
    let page = Page::start().await;
    page.sql(
        "insert into postrider.deliveries (id, event_id, channel, owner, destination, payload, status, last_error)
         select gen_random_uuid(), gen_random_uuid(), 'other', coalesce(owner, 'o' || n), 'd', '{}', 'failed', error
           from (values (null, '403', 30), (null, '404', 40), ('own', '403', 1), ('own', '401', 7), ('own', '400', 2)) v (owner, error, count),
                generate_series(1, count) n",
    )
    .await;
    let mut counts = Vec::new();
    for row in page.get("").await.split("<tr>").filter(|row| row.contains("act=retry-all")) {
        let count = between(row, "aria-label=\"", " failed");
        let asked = page.get(&format!("/confirm{}", super::unescaped(between(row, "/admin/confirm", "\"")))).await;
        shows(&asked, &[&format!("Retry {count} deliveries?")], &[]);
        counts.push(count.to_owned());
    }
    assert_eq!(counts, ["40", "31", "7", "2"]);
}

/// Records `count` mails to as many people, which no sender takes, with the end of their last attempt.
async fn mail(page: &Page, count: u32, status: &str, attempt: &str) {
    page.sql(&format!(
        "select postrider.send_mail(array[gen_random_uuid() || '@rcpt.example'], 'Reset', 'Text', delay => '50 minutes')
           from generate_series(1, {count});
         update postrider.deliveries
            set status = '{status}', last_error = split_part('{attempt}', ' ', 3), attempt = ('{attempt}' not like 'deferred%')::integer,
                history = array[concat_ws(' ', 1, (extract(epoch from now()) * 1000)::bigint - 60000, 5, '{attempt}')]
          where channel = 'email' and status = 'pending' and last_error is null"
    ))
    .await;
}

#[tokio::test]
async fn a_refused_login_is_critical_and_first_until_mail_is_delivered() {
    let page = with_endpoints(1).await;
    mail(&page, 7, "failed", "failed a 550").await;
    let overview = page.get("").await;
    assert_eq!(tables(&overview), [["7 people: 7 failed"]]);
    shows(
        &overview,
        &[
            "headline notice\">No e-mail was accepted in the last hour; 7 bounced or still waiting.",
            "Nothing is wrong now",
            "bounced",
        ],
        &["retry-all"],
    );

    page.trouble("shop-1", 300, "503", None).await;
    mail(&page, 2, "pending", "retried a 535 smtp_login").await;
    mail(&page, 30, "pending", "deferred a 535 smtp_login").await;
    let overview = page.get("").await;
    assert_eq!(tables(&overview), [["The mail relay: 32 waiting"], ["shop-1: 300 waiting"], ["7 people: 7 failed"]]);
    let words = [
        "critical\">Resets and other e-mails are not being delivered.<",
        "The mail relay refuses the SMTP credentials (535).",
    ];
    shows(&overview, &words, &["receivers<"]);

    page.sql("select postrider.send_mail(array['ada@rcpt.example'], 'Reset', 'Text')").await;
    let is_better =
        async || page.get("").await.contains("warning\">Some resets and other e-mails are not being delivered.");
    support::eventually(support::program::TIMEOUT, "a mail gets out", is_better).await;
}

#[tokio::test]
async fn recent_failures_are_counted_beside_more_old_ones_than_are_read() {
    let page = Page::start().await;
    page.sql(
        "insert into postrider.deliveries (id, event_id, channel, owner, destination, payload, status, last_error, status_since)
         select gen_random_uuid(), gen_random_uuid(), 'other', 'shop', 'd', '{}', 'failed', '404',
                now() - case when n > 10010 then interval '0' else '3 days' end
           from generate_series(1, 10013) n",
    )
    .await;
    assert_eq!(tables(&page.get("").await), [["shop: 3 failed"], ["shop: 9,998+ failed"]]);
}

#[tokio::test]
async fn a_replica_that_has_healed_stands_below_the_problems_that_last() {
    let page = with_endpoints(1).await;
    page.trouble("shop-1", 2, "503", None).await;
    page.sql(
        r#"insert into postrider.replicas (id, release, channels, started_at, seen_at, actors)
           values ('healed', '1', '{}', now(), 'infinity',
                   '[{"name": "cleanup", "restarts": 1, "cause": "killed", "seconds_since_restart": 5}]'),
                  ('broken', '1', '{}', now(), 'infinity', '[{"name": "cleanup", "state": "down"}]')"#,
    )
    .await;
    for text in [page.get("").await, page.run(&["deliveries", "summary"]).await.ok()] {
        let places = ["replica broken", "shop-1", "replica healed"].map(|words| text.find(words).expect(words));
        assert!(places.is_sorted(), "{text}");
    }
}

#[tokio::test]
async fn a_held_customer_has_one_row_for_all_its_endpoints() {
    let page = with_endpoints(3).await;
    page.sql("update postrider.webhook_endpoints set owner = 'acme'").await;
    page.post("/holds", &[("act", "hold"), ("channel", "webhook"), ("owner", "acme")]).await;
    page.sql("select postrider.send_webhook('acme', 'order.shipped', '1')").await;

    let of_channel = page.get("/channels/webhook").await;
    assert_eq!(tables(&of_channel), [["acme: 3 waiting"]]);
    shows(&of_channel, &["customer=acme", "name=\"owner\" value=\"acme\""], &[]);

    page.follow(&page.post("/channels/webhook", &[("act", "release"), ("owner", "acme")]).await).await;
    assert_eq!(page.sql("select count(*) from postrider.delivery_holds").await, ["0"]);
}

impl Page {
    /// A mail has waited for a full mailbox for three minutes, and the relay has been down for 40 seconds.
    pub(super) async fn stage_new_outage(&self) {
        mail(self, 1, "pending", "retried a connection").await;
        self.sql(
            "update postrider.deliveries
                set attempt = 4, history = array(
                    select concat_ws(' ', n, (extract(epoch from now()) * 1000)::bigint - age * 1000, 5, 'retried a', error)
                      from (values (1, 200, '452'), (2, 150, '452'), (3, 40, 'connection'), (4, 2, 'connection')) a (n, age, error))
              where last_error = 'connection'",
        )
        .await;
    }

    /// Three webhooks have expired, and only one of them got an attempt, which the endpoint answered with 401.
    pub(super) async fn stage_expiry_after_401(&self, customer: &str) {
        self.trouble(customer, 3, "expired", Some("1 minute")).await;
        self.sql(
            "update postrider.deliveries set history = '{1 1000 5 retried a 401, 2 2000 0 failed a expired}'
              where id = (select id from postrider.deliveries where last_error = 'expired' limit 1)",
        )
        .await;
    }
}

#[tokio::test]
async fn an_outage_begins_with_its_own_error_and_not_with_an_earlier_wait() {
    let page = Page::start().await;
    page.stage_new_outage().await;
    let first_error = "select to_char(to_timestamp(split_part(history[3], ' ', 2)::numeric / 1000) at time zone 'UTC',
                                      'YYYY-MM-DD\"T\"HH24:MI:SS') from postrider.deliveries";
    let expected = format!("The trouble began <time datetime=\"{}", page.sql(first_error).await[0]);
    shows(&page.get("").await, &[&expected], &[]);

    page.sql("update postrider.deliveries set history = replace(history::text, ' a 452', ' a 421')::text[]").await;
    shows(&page.get("").await, &["The trouble began"], &[&expected]);
}

#[tokio::test]
async fn expired_deliveries_name_the_error_that_used_up_their_time() {
    let page = with_endpoints(1).await;
    page.stage_expiry_after_401("shop-1").await;
    let overview = page.get("").await;
    assert_eq!(tables(&overview), [["shop-1: 3 failed"]]);
    shows(&overview, &["maximum age", "Before that, the endpoint answered 401.", "Tell the customer"], &[]);
}

#[tokio::test]
async fn the_headline_is_green_only_if_nothing_is_wrong_and_says_a_restore_once() {
    let page = with_endpoints(1).await;
    shows(&page.get("").await, &["headline notice"], &["See the problems below"]);
    page.trouble("shop-1", 1, "503", None).await;
    shows(&page.get("").await, &["headline warning", "See the problems below"], &[]);

    page.sql("update postrider.channels set held_since = now(), restored_at = now(), held_by = 'restore'").await;
    for path in ["", "/holds"] {
        assert_eq!(page.get(path).await.matches("so only new urgent mail is sent").count(), 1, "{path}");
    }
}
