//! The overview has one row for each receiver. Failing receivers come first.

use super::{Page, between, shows};

async fn with_endpoints(count: u32) -> Page {
    let page = Page::start().await;
    let url = page.receiving.uri();
    page.sql(&format!(
        "insert into postrider.webhook_endpoints (id, owner, url, event_types, is_ordered)
         select gen_random_uuid(), 'shop-' || n, '{url}', '{{*}}', n = 9 from generate_series(1, {count}) n"
    ))
    .await;
    page
}

/// The rows of each table of problems: the name, then the numbers of waiting and failed deliveries.
fn tables(page: &str) -> Vec<Vec<String>> {
    let row = |row: &str| {
        let count = |label: &str| {
            let cell = between(row, &format!("data-label=\"{label}\">"), "</td>");
            if cell.starts_with("<a") { between(cell, "\">", "<").to_owned() } else { "0".to_owned() }
        };
        format!("{} {} {}", between(between(row, "<a ", "/a>"), "\">", "<"), count("Waiting"), count("Failed"))
    };
    let rows = |table| between(table, "<tbody>", "</tbody>").split("<tr>").skip(1).map(row).collect();
    page.split("<table class=\"wrong\">").skip(1).map(rows).collect()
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
    let current = ["shop-4 2 4", "shop-3 0 1", "shop-9 0 1", "shop-2 0 30", "shop-1 0 3", "shop-5 50 0"];
    let mut found = tables(&overview);
    // These two are equally urgent.
    found[0][1..3].sort();
    assert_eq!(found, [&current[..], &["shop-1 0 40"]]);
    shows(&overview, &["Failed, last 24 hours</span><strong>38<", "<code>timeout</code>", "2 blocked"], &[]);
    let id = page.sql("select id from postrider.webhook_endpoints where owner = 'shop-1'").await.remove(0);
    let own = page.get(&format!("/channels/webhook?owner={id}")).await;
    assert_eq!(tables(&own), [["shop-1 0 3"], ["shop-1 0 40"]]);
    // Each button retries the failures that its row counts.
    for (button, count) in own.split("href=\"/admin/confirm").skip(1).zip([3, 40]) {
        let query = super::unescaped(button.split('"').next().unwrap());
        shows(&page.get(&format!("/confirm{query}")).await, &[&format!("Retry {count} deliveries?")], &[]);
    }
}

#[tokio::test]
async fn receivers_that_share_an_error_keep_their_rows_until_they_are_many() {
    let page = with_endpoints(30).await;
    for shop in 1..=8 {
        page.trouble(&format!("shop-{shop}"), shop, "503", None).await;
    }
    let rows: Vec<String> = (1..=8).rev().map(|shop| format!("shop-{shop} {shop} 0")).collect();
    assert_eq!(tables(&page.get("").await), [&rows[..6], &rows[6..]]);
    for shop in 10..=30 {
        page.trouble(&format!("shop-{shop}"), 1, "503", None).await;
    }
    let overview = page.get("").await;
    assert_eq!(tables(&overview), [["webhook 57 0"]]);
    shows(&overview, &["29 receivers"], &[]);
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
        let count = between(between(row, "data-label=\"Failed\">", "</td>"), "\">", "<");
        let asked = page.get(&format!("/confirm{}", super::unescaped(between(row, "/admin/confirm", "\"")))).await;
        shows(&asked, &[&format!("Retry {count} deliveries?")], &[]);
        counts.push(count.to_owned());
    }
    assert_eq!(counts, ["40", "31", "7", "2"]);
}
