//! The list of deliveries: the filters in its box, their labels, the counts on its tabs, and the rows of an open tab.

use url::form_urlencoded::byte_serialize;

use super::{Page, between, shows, unescaped};

/// acme has 3 pending and 2 failed deliveries with 503, and 4 failed ones with 404. Bolt Works has 5 failed ones with 503.
async fn in_trouble() -> Page {
    let page = Page::start().await;
    page.sql(&format!(
        "insert into postrider.webhook_endpoints (id, owner, url, event_types)
         select gen_random_uuid(), unnest('{{acme,Bolt Works}}'::text[]), '{}', '{{*}}'",
        page.receiving.uri()
    ))
    .await;
    page.trouble("acme", 3, "503", None).await;
    page.trouble("acme", 2, "503", Some("1 hour")).await;
    page.trouble("acme", 4, "404", Some("2 days")).await;
    page.trouble("Bolt Works", 5, "503", Some("1 hour")).await;
    page
}

impl Page {
    async fn find(&self, text: &str) -> String {
        self.get(&format!("/deliveries?q={}", String::from_iter(byte_serialize(text.as_bytes())))).await
    }

    /// Follows the link whose tag has `mark` after its address.
    async fn click(&self, page: &str, mark: &str) -> String {
        let (before, _) = page.split_once(mark).unwrap_or_else(|| panic!("{mark} is missing in {page}"));
        self.get(&unescaped(before.rsplit_once("href=\"/admin").unwrap().1.split('"').next().unwrap())).await
    }
}

/// The counts of all, pending, succeeded, failed and cancelled deliveries.
fn tabs(page: &str) -> String {
    let counts = between(page, "data-live=\"tabs\"", "</nav>").split("<span>").skip(1);
    counts.map(|count| between(count, "", "<")).collect::<Vec<_>>().join(" ")
}

fn labels(page: &str) -> String {
    let labels = page.split("<li><span title=").skip(1);
    labels.map(|label| between(label, ">", "</strong>").replace("<strong>", "")).collect::<Vec<_>>().join(", ")
}

#[tokio::test]
async fn search_accepts_named_filters_and_each_label_removes_one() {
    let page = in_trouble().await;
    for (text, its_labels, counts) in [
        ("", "", "14 3 0 11 0"),
        ("error:503 customer:acme", "error: 503, customer: acme", "5 3 0 2 0"),
        ("acme Error: 503 status:failed", "error: 503, customer: acme", "5 3 0 2 0"),
        ("customer:\"Bolt Works\" channel:webhook", "channel: webhook, customer: Bolt Works", "5 0 0 5 0"),
        ("age:1d event_type:order.*", "age: 1d, event_type: order.*", "4 0 0 4 0"),
        ("until:2020-01-31T09:30", "until: 2020-01-31 09:30:00 UTC", "0 0 0 0 0"),
    ] {
        let list = page.find(text).await;
        assert_eq!((labels(&list).as_str(), tabs(&list).as_str()), (its_labels, counts), "{text}");
    }
    assert_eq!(tabs(&page.find("since:3h").await), "10 3 0 7 0");
    assert_eq!(tabs(&page.get("/deliveries?age=1d&status=pending").await), "4 0 0 4 0");

    let list = page.find("acme error:503 status:failed").await;
    shows(&list, &["<strong>2</strong> deliveries match."], &[]);
    // The next search keeps the named filters, and replaces the text.
    shows(
        between(&list, "role=\"search\"", "</form>"),
        &["\"error\" value=\"503\"", "\"q\" value=\"acme\""],
        &["\"customer\""],
    );
    let wider = page.click(&list, "aria-label=\"Remove the filter customer\"").await;
    assert_eq!(labels(&wider), "error: 503");
    shows(&wider, &["<strong>7</strong> deliveries match."], &[]);
    shows(&page.click(&list, ">pending <span>").await, &["<strong>3</strong> deliveries match."], &[]);
}

#[tokio::test]
async fn an_invalid_filter_stays_in_the_search_box_and_lists_nothing() {
    let page = in_trouble().await;
    for (text, advice) in [
        ("error:Oops", "An error is a status code"),
        ("status:lost", "A status is pending"),
        ("channel:fax", "There is no such channel"),
        ("age:3M", "minutes or months"),
        ("since:\"last night\"", "Expected a time"),
    ] {
        let list = page.find(&format!("customer:acme {text}")).await;
        shows(&list, &[advice, &format!("name=\"q\" value=\"{text}\"")], &["data-row", "Cancel all"]);
        assert_eq!(labels(&list), "customer: acme");
    }
}

#[tokio::test]
async fn a_stored_value_that_looks_like_a_filter_is_still_found() {
    let page = in_trouble().await;
    shows(&page.find("customer:42").await, &["No deliveries match", ">text “customer:42”</a>"], &[]);
    page.sql("select postrider.send_webhook('acme', 'order.paid', '{}', reference => 'customer:42', delay => '1 h')")
        .await;
    let list = page.find("customer:42").await;
    assert_eq!((labels(&list).as_str(), tabs(&list).as_str()), ("reference: customer:42", "1 1 0 0 0"));
    assert_eq!(labels(&page.click(&list, ">customer “42”</a>").await), "customer: 42");
}

#[tokio::test]
async fn a_count_that_stopped_early_says_so() {
    let page = in_trouble().await;
    shows(&page.find("acme").await, &[], &["stopped early", "At least"]);
    page.trouble("acme", 1_000, "503", Some("1 hour")).await;
    let list = page.find("acme").await;
    assert_eq!(tabs(&list), "1,003+ 3 0 1,000+ 0");
    shows(&list, &["stopped early", "At least <strong>1,003</strong> deliveries match."], &[]);
}

#[tokio::test]
async fn an_update_has_the_rows_of_the_open_tab_and_names_those_that_no_longer_match() {
    let page = in_trouble().await;
    let shown = page.sql("select id from postrider.deliveries where status = 'pending' order by id").await;
    let update = format!("/deliveries?status=pending&shown={}", shown.join("+"));
    page.sql(&format!("update postrider.deliveries set status = 'succeeded' where id = '{}'", shown[0])).await;
    // The second round pushes the others to the next page.
    for newer in [0, 60] {
        page.trouble("Bolt Works", newer, "503", None).await;
        let list = page.get(&update).await;
        assert_eq!(between(&list, "data-left=\"", "\"").trim(), shown[0]);
        assert!(shown.iter().all(|id| list.contains(&format!("data-row=\"{id}\""))), "{list}");
    }
}

#[tokio::test]
async fn the_page_of_holds_does_not_promise_that_nothing_expires() {
    let page = Page::start().await;
    shows(&page.get("/holds").await, &["still expires"], &["do not expire", "nothing is lost"]);
}

#[tokio::test]
async fn the_first_page_has_the_old_matches_of_a_subject_or_a_key_that_an_index_finds() {
    let page = Page::start().await;
    let old = page
        .sql(
            "select postrider.enqueue('backchannel_logout', 'shop', 'https://shop.example/', '{}', subject => 'ada',
                                      ordering_key => 'k1', delay => '10 minutes')",
        )
        .await;
    page.sql(
        "insert into postrider.deliveries (id, event_id, channel, owner, destination, payload, status)
         select ('f0' || lpad(to_hex(n), 10, '0') || '70008000000000000000')::uuid, gen_random_uuid(), 'webhook', 'other',
                'd', '{}', 'succeeded'
           from generate_series(1, 12000) n",
    )
    .await;
    for filter in ["subject=ada", "key=k1"] {
        shows(&page.get(&format!("/deliveries?{filter}")).await, &[&old[0], "Search further back"], &[]);
    }
}

#[tokio::test]
async fn the_next_search_replaces_the_text_also_after_a_link() {
    let page = in_trouble().await;
    page.sql("select postrider.send_mail('{ada@rcpt.example}', 'Reset', 'Your link', delay => '1 h')").await;
    let list = page.find("ada@rcpt.example channel:email").await;
    for link in [">Show addresses<", ">pending <span>", ">Last hour<"] {
        let next = page.click(&list, link).await;
        shows(&labels(&next), &["to: ada@rcpt.example"], &[]);
        shows(between(&next, "role=\"search\"", "</form>"), &["\"channel\" value=\"email\""], &["name=\"to\""]);
    }
}
