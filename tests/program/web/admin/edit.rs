//! Operators add, edit, test and remove receivers on the page, and rotate an endpoint's secret.

use postrider::queue::Operator;
use postrider::web::admin::{Admin, Role, Visitor, router};
use tokio::net::TcpListener;

use super::{Page, between, header, send, shows, unescaped};
use crate::fixtures::empty_answer;
use support::http::{FORM, Request};
use support::outbound::receiver::Step;
use support::program::{TIMEOUT, run};
use support::{TempDirExt, eventually};

const ENDPOINT: &str = "/receivers/endpoint";

impl Page {
    /// Adds an endpoint of acme. Returns its id and the answer's page.
    async fn add_endpoint(&self, typed: &[(&str, &str)]) -> (String, String) {
        let added = self.submit(&self.get(ENDPOINT).await, &[&[("customer", "acme")], typed].concat()).await;
        assert_eq!(added.0, 200, "{}", added.2);
        assert_eq!(header(&added, "cache-control"), "no-store");
        (between(&added.2, "name=\"owner\" value=\"", "\"").to_owned(), added.2)
    }

    async fn secret(&self, id: &str) -> String {
        let (url, key) = (self.database.url(), self.scratch.arg("webhook.key"));
        run(&["webhooks", "secret", id, "--webhook-key", &key, "--database-url", &url]).await.ok().trim().to_owned()
    }

    /// The acts on receivers that have an author, in their order.
    async fn acts(&self) -> Vec<String> {
        self.sql("select kind from postrider.events where kind like 'receiver%' and payload ->> 'by' <> '' order by recorded_at")
            .await
    }
}

#[tokio::test]
async fn a_held_endpoint_is_corrected_and_tested_and_its_failures_reach_the_new_url() {
    let page = Page::start().await;
    let wrong = page.receiving.beside(vec![vec![Step::Send(empty_answer("404 Not Found"))]]).await;
    let old = format!("https://127.0.0.1:{}/old", wrong.port());
    let (id, _) = page.add_endpoint(&[("url", &old), ("bearer", "t0ken"), ("headers", "X-Team: billing\r\n")]).await;
    page.trouble("acme", 2, "404", Some("2 hours")).await;
    let act = async |act| page.post("/channels/webhook", &[("owner", &id), ("act", act)]).await;
    act("hold").await;
    shows(
        &page.follow(&act("test").await).await,
        &["was not accepted: the receiver answered 404", "postrider::refusals=debug", "still held"],
        &[],
    );
    let statuses = "select status from postrider.deliveries order by id";
    assert_eq!(page.sql(statuses).await, ["failed", "failed", "cancelled"], "a test is not retried");

    let form = page.get(&format!("{ENDPOINT}?owner={id}")).await;
    shows(&form, &[&old, "x-team"], &["t0ken", "billing"]);
    let typed = [("url", &*page.receiving.uri()), ("remove_headers", "x-team"), ("redirect", ""), ("act", "test")];
    let saved = page.follow(&page.submit(&form, &typed).await).await;
    shows(&saved, &["accepted the test message", "still held", "keep an earlier URL: 2"], &[]);
    let request = page.receiving.receiver.seen()[0].request.to_lowercase();
    assert!(request.contains("authorization: bearer t0ken") && !request.contains("x-team"), "{request}");

    act("release").await;
    let failed = page.sql("select id from postrider.deliveries where status = 'failed'").await;
    let first = format!("/deliveries/{}", failed[0]);
    shows(&page.get(&first).await, &["has another URL now"], &[]);
    page.post(&format!("{first}/retry"), &[]).await;
    eventually(TIMEOUT, "it arrives at the new URL", async || page.receiving.receiver.seen().len() == 2).await;
    let redirected = page.follow(&page.post(&format!("{ENDPOINT}/redirect"), &[("owner", &id)]).await).await;
    shows(&redirected, &["go to the new URL"], &["keep an earlier URL"]);
    assert_eq!(wrong.seen().len(), 1);

    shows(
        &page.follow(&page.post(&format!("{ENDPOINT}/remove"), &[("owner", &id)]).await).await,
        &["Removed."],
        &["acme"],
    );
    assert_eq!(
        page.sql(&format!("select status from postrider.deliveries where id = '{}'", failed[1])).await,
        ["cancelled"]
    );
    let acts = ["added", "tested", "changed", "tested", "changed", "removed"].map(|verb| format!("receiver_{verb}"));
    assert_eq!(page.acts().await, acts);
    let late = page.submit(&form, &[("description", "Late")]).await;
    assert!(late.0 == 404 && late.2.contains("no such endpoint"), "{}", late.2);
}

#[tokio::test]
async fn no_page_shows_a_secret_later_and_an_outdated_page_cannot_rotate_it() {
    let page = Page::start().await;
    let typed = [("customer", "acme"), ("url", "https://hooks.example.com/in")];
    let (id, added) = page.add_endpoint(&typed[1..]).await;
    let secret = |page: &str| unescaped(between(page, "class=\"secret\">", "<"));
    assert_eq!(secret(&added), page.secret(&id).await);
    let again = page.submit(&page.get(ENDPOINT).await, &typed).await;
    assert!(again.0 == 422 && again.2.contains("would arrive twice"), "{}", again.2);

    let own = format!("/channels/webhook?owner={id}");
    let generation = between(&page.get(&own).await, "name=\"generation\" value=\"", "\"").to_owned();
    let rotate =
        async || page.post(&format!("{ENDPOINT}/rotate"), &[("owner", &id), ("generation", &generation)]).await;
    let rotated = secret(&rotate().await.2);
    assert_ne!(rotated, secret(&added));
    assert_eq!(rotate().await.0, 409);
    assert_eq!(rotated, page.secret(&id).await);
    assert_eq!(page.acts().await, ["receiver_added", "receiver_changed"]);
    for path in [&own, &format!("{own}&addresses=shown"), &format!("{ENDPOINT}?owner={id}"), "/history"] {
        shows(&page.get(path).await, &[], &[&rotated]);
    }
}

#[tokio::test]
async fn bad_input_keeps_what_was_typed_and_marks_what_to_correct() {
    let page = Page::start().await;
    let url = "https://receiver.example.com/in";
    let endpoint = [("url", url), ("customer", "a\"<cme>")];
    let stream = [("url", url), ("name", "a\"<cme>"), ("audience", "siem")];
    let destination = [("url", url), ("name", "a\"<cme>"), ("authorization", "file:chat")];
    for (noun, good, bad, words) in [
        ("endpoint", &endpoint[..], ("url", "http://hooks.example.com/"), "must begin with https://"),
        ("endpoint", &endpoint, ("url", "https://ann:pw@hooks.example.com/"), "password"),
        ("endpoint", &endpoint, ("url", ""), "must not be empty"),
        ("endpoint", &endpoint, ("event_types", "invoice.paid, *.paid"), "expected a name such as"),
        ("endpoint", &endpoint, ("per_second", "-1"), "whole number"),
        ("endpoint", &endpoint, ("basic", "ann"), "user:password"),
        ("endpoint", &endpoint, ("headers", "Host: elsewhere"), "leave it out"),
        ("endpoint", &endpoint, ("secret", "whsec_short"), "copy all of it"),
        ("client", &[("name", "a\"<cme>")], ("id", ""), "must not be empty"),
        ("stream", &stream, ("url", ""), "must not be empty"),
        ("destination", &destination, ("authorization", "Bearer abc"), "file:NAME"),
    ] {
        let typed: Vec<_> = good.iter().copied().filter(|(name, _)| *name != bad.0).chain([bad]).collect();
        let (status, _, form) = page.submit(&page.get(&format!("/receivers/{noun}")).await, &typed).await;
        assert_eq!(status, 422, "{bad:?}: {form}");
        shows(between(&form, &format!("id=\"about-{}\"", bad.0), "</div>"), &[words], &[]);
        shows(&form, &[bad.1, "a\"<cme>", "Nothing was saved", "aria-invalid"], &[]);
        assert!(!form.contains("<cme>"), "{form}");
    }
    assert_eq!(page.acts().await, [""; 0]);
}

#[tokio::test]
async fn a_form_saves_only_what_its_operator_changed() {
    let page = Page::start().await;
    let (id, _) =
        page.add_endpoint(&[("url", "https://old.example.com/"), ("per_second", "5"), ("is_ordered", "yes")]).await;
    page.sql("update postrider.webhook_endpoints set description = E'two\\nlines'").await;
    page.trouble("acme", 1, "404", None).await;
    let form = page.get(&format!("{ENDPOINT}?owner={id}")).await;
    shows(&page.follow(&page.submit(&form, &[]).await).await, &["Nothing was changed"], &[]);
    let moved = page.submit(&form, &[("customer", "globex")]).await;
    assert!(moved.0 == 422 && moved.2.contains("the new one would get them"), "{}", moved.2);

    page.sql("update postrider.webhook_endpoints set url = 'https://meanwhile.example.com/'").await;
    page.follow(&page.submit(&form, &[("event_types", "a.b c.*"), ("per_second", ""), ("is_ordered", "")]).await).await;
    let stored =
        "select concat_ws('|', url, description, event_types, is_ordered, (select count(*) from postrider.owner_rates))
                    from postrider.webhook_endpoints";
    assert_eq!(page.sql(stored).await, ["https://meanwhile.example.com/|two\nlines|{a.b,c.*}|f|0"]);
    page.follow(&page.submit(&form, &[("url", &page.receiving.uri())]).await).await;
    eventually(TIMEOUT, "the waiting message follows", async || page.receiving.receiver.seen().len() == 1).await;
}

#[tokio::test]
async fn a_new_url_never_gets_the_messages_of_an_earlier_customer() {
    let page = Page::start().await;
    let (id, _) = page.add_endpoint(&[("url", "https://acme.example.com/")]).await;
    page.trouble("acme", 1, "404", Some("2 hours")).await;
    let form = page.get(&format!("{ENDPOINT}?owner={id}")).await;
    page.follow(&page.submit(&form, &[("customer", "globex"), ("url", "https://globex.example.com/")]).await).await;
    let saved = page.follow(&page.post(&format!("{ENDPOINT}/redirect"), &[("owner", &id)]).await).await;
    assert_eq!(page.sql("select destination from postrider.deliveries").await, ["https://acme.example.com/"]);
    shows(&saved, &["keep an earlier URL: 1", "an earlier customer"], &["go to the new URL"]);
}

#[tokio::test]
#[ignore = "slow: make test-long"]
async fn clients_streams_and_destinations_are_added_edited_and_removed() {
    let page = Page::start().await;
    let url = page.receiving.uri();
    for (noun, typed, change, stored) in [
        (
            "client",
            &[("id", "a/b c")][..],
            ("retry_400", "yes"),
            "logout_retry_400 from postrider_identity.oidc_clients",
        ),
        (
            "stream",
            &[("audience", "siem")],
            ("events", "session-revoked"),
            "events = '{session-revoked}' from postrider_identity.event_streams",
        ),
        (
            "destination",
            &[("authorization", "file:chat")],
            ("method", "put"),
            "method = 'put' from postrider_identity.scim_destinations",
        ),
    ] {
        let (path, stored) = (format!("/receivers/{noun}"), format!("select {stored}"));
        let (new, typed) = (page.get(&path).await, [typed, &[("name", "Wiki"), ("url", &url)]].concat());
        let added = page.follow(&page.submit(&new, &typed).await).await;
        shows(&added, &["Added.", "Wiki", &url], &["Rotate"]);
        if noun != "stream" {
            assert_eq!(
                page.submit(&page.get(&path).await, &typed).await.0,
                422,
                "a second {noun} with this id or name"
            );
        }
        let form = page.get(&unescaped(between(&added, "class=\"button\" href=\"/admin", "\""))).await;
        shows(&page.follow(&page.submit(&form, &[]).await).await, &["Nothing was changed"], &[]);
        let saved = page.follow(&page.submit(&form, &[change, ("name", "Chat"), ("act", "test")]).await).await;
        shows(&saved, &["Saved.", "Chat", "test message"], &[]);
        assert_eq!(page.sql(&stored).await, ["t"], "{noun}");
        let id = between(&form, "name=\"owner\" value=\"", "\"");
        page.follow(&page.post(&format!("{path}/remove"), &[("owner", id)]).await).await;
        assert_eq!(page.sql(&stored).await, [""; 0]);
    }
    shows(
        &page.get("/history").await,
        &["removed client Chat", "removed stream Chat", "removed destination Chat"],
        &[],
    );
}

#[tokio::test]
async fn viewers_and_forged_forms_change_no_receiver_and_a_page_without_the_key_says_so() {
    let page = Page::start().await;
    let (id, _) = page.add_endpoint(&[("url", "https://hooks.example.com/?key=s3cret")]).await;
    let who = |request: &axum::http::request::Parts| {
        let role = if request.headers.contains_key("x-viewer") { Role::Viewer } else { Role::Operator };
        Some(Visitor { operator: Operator::new("vic")?, role })
    };
    let site = axum::Router::new().nest("/admin", router(Admin::new(page.database.options(), who).unwrap()));
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let address = listener.local_addr().unwrap();
    let host = tokio::spawn(async { axum::serve(listener, site).await });
    let form = format!("token={}&owner={id}&generation=1&url=https://elsewhere.example.com/", page.token);
    let of_host = async |line: &str, role: &str| {
        let request = Request::new(address, line).header("Cookie", &page.cookie).header(&format!("X-{role}"), "1");
        let response = request.header("Content-Type", FORM).body(&form).send().await;
        format!("{}\r\n\r\n{}", response.raw_head, response.body)
    };
    let paths = ["endpoint", "client", "stream", "destination"]
        .map(|noun| ["", "/redirect", "/remove"].map(|act| [noun, act].concat()));
    for path in paths.concat().into_iter().chain(["endpoint/rotate".to_owned()]) {
        let (line, cookie) = (format!("POST /admin/receivers/{path}"), ("Cookie", page.cookie.as_str()));
        shows(&of_host(&line, "Viewer").await, &["403 Forbidden", "role of a viewer"], &[]);
        assert_eq!(send(&page.serve, &line, &[cookie, ("Sec-Fetch-Site", "cross-site")], &form).await.0, 403);
        assert_eq!(send(&page.serve, &line, &[cookie], &form.replace("token=", "x=")).await.0, 403);
    }
    shows(&of_host(&format!("GET /admin{ENDPOINT}?owner={id}"), "Viewer").await, &["403 Forbidden"], &["s3cret"]);
    for path in ["/receivers".to_owned(), format!("/channels/webhook?owner={id}")] {
        shows(&of_host(&format!("GET /admin{path}"), "Viewer").await, &["acme"], &["Edit", "Add…", "Rotate", "s3cret"]);
    }
    shows(&of_host(&format!("POST /admin{ENDPOINT}/rotate"), "Operator").await, &["409", "with_webhook_key"], &[]);
    assert_eq!(page.acts().await, ["receiver_added"]);
    host.abort();
}

#[tokio::test]
#[ignore = "slow: make test-long"]
async fn a_form_that_meets_a_lock_gives_way_and_keeps_what_was_typed() {
    let page = Page::start().await;
    let (id, _) = page.add_endpoint(&[("url", "https://old.example.com/")]).await;
    let (form, typed) = (page.get(&format!("{ENDPOINT}?owner={id}")).await, [("url", "https://new.example.com/")]);
    let mut other = page.database.pool().begin().await.unwrap();
    sqlx::query("select from postrider.webhook_endpoints for update").execute(&mut *other).await.unwrap();
    let (status, _, kept) = page.submit(&form, &typed).await;
    assert_eq!(status, 503, "{kept}");
    shows(&kept, &["Another transaction has locked", typed[0].1], &[]);
    other.rollback().await.unwrap();
    shows(&page.follow(&page.submit(&kept, &[]).await).await, &["Saved.", typed[0].1], &[]);
}

#[tokio::test]
async fn an_action_with_the_largest_age_changes_nothing() {
    let page = Page::start().await;
    page.add_endpoint(&[("url", "https://acme.example.com/")]).await;
    page.trouble("acme", 1, "404", Some("2 hours")).await;
    let asked = page.get("/confirm?act=cancel-all&age=3650d").await;
    shows(&asked, &["Nothing to cancel"], &[]);
}

#[tokio::test]
async fn an_edit_cannot_make_the_twin_that_add_refuses() {
    let page = Page::start().await;
    let url = "https://hooks.example.com/in";
    page.add_endpoint(&[("url", url), ("event_types", "a.b c.d")]).await;
    for (differs, typed) in [
        (("url", "https://other.example.com/"), ("url", url)),
        (("event_types", "a.b"), ("event_types", "c.d, a.b")),
        (("customer", "globex"), ("customer", "acme")),
    ] {
        let same = [("customer", "acme"), ("url", url), ("event_types", "a.b c.d")];
        let settings = same.map(|setting| if setting.0 == differs.0 { differs } else { setting });
        let added = page.submit(&page.get(ENDPOINT).await, &settings).await.2;
        let form = page.get(&format!("{ENDPOINT}?owner={}", between(&added, "name=\"owner\" value=\"", "\""))).await;
        shows(&page.submit(&form, &[typed]).await.2, &["Nothing was saved", "would arrive twice"], &[]);
    }

    // Twins of an earlier release stay open to other changes, and an endpoint is no twin of itself.
    let twin = [page.endpoint("twins").await, page.endpoint("twins").await];
    let form = page.get(&format!("{ENDPOINT}?owner={}", twin[0])).await;
    for typed in [("description", "First"), ("event_types", "a.b c.d"), ("event_types", "c.d a.b")] {
        shows(&page.follow(&page.submit(&form, &[typed]).await).await, &["Saved."], &[]);
    }
}

#[tokio::test]
async fn the_page_of_a_removed_endpoint_says_so_and_offers_nothing() {
    let page = Page::start().await;
    let id = page.endpoint("acme").await;
    let (own, delivery) = (format!("/channels/webhook?owner={id}&done=saved"), page.delivered("acme").await);
    let while_it_exists = ["up to date", "Send a test message", "Hold this receiver", "Saved."];
    shows(&page.get(&own).await, &while_it_exists, &["was removed"]);

    page.post(&format!("{ENDPOINT}/remove"), &[("owner", &id)]).await;
    shows(&page.get(&own).await, &["acme <span", ">removed<", "was removed"], &while_it_exists);
    shows(&page.get(&format!("/deliveries/{delivery}")).await, &[], &["Send again", "Hold its receiver"]);
}

#[tokio::test]
async fn a_test_at_a_port_without_tls_gets_no_advice_for_mail() {
    let page = Page::start().await;
    let (id, _) = page.add_endpoint(&[("url", &format!("https://{}/", page.serve.address()))]).await;
    let tested = page.post("/channels/webhook", &[("owner", &id), ("act", "test")]).await;
    shows(&page.follow(&tested).await, &["does not speak TLS on this port"], &["smtp://"]);
}

#[tokio::test]
async fn a_form_without_its_session_says_that_nothing_was_saved_and_leads_back() {
    let page = Page::start().await;
    let serve = page.replica_with_account().await;
    let referer = format!("http://{}/admin{ENDPOINT}?owner=7", serve.address());
    let headers = [("Cookie", "postrider_admin_session=of-the-last-process"), ("Referer", &referer)];
    let refused = send(&serve, &format!("POST /admin{ENDPOINT}"), &headers, &page.form(&[])).await;
    let sign_in = serve.get(header(&refused, "location")).await.2;
    shows(&sign_in, &["Nothing was saved", "name=\"to\" value=\"/receivers/endpoint?owner=7\""], &[]);

    let wrong = send(&serve, "POST /admin/login", &[], "name=ann&password=typed-text").await.2;
    shows(&wrong, &["name=\"name\" value=\"ann\""], &["typed-text", "Nothing was saved"]);
}
