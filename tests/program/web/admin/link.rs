//! The admin page without accounts, which opens only by a one-time link.

use tempfile::TempDir;

use super::served::{Answer, header, send, token};
use crate::fixtures::{status, waiting};
use crate::serve::without_files::{ACCOUNTS, NO_DATABASE, account, with_variables};
use crate::terminal::on_terminal;
use support::program::{Serve, TIMEOUT, run, run_command};
use support::{TestDatabase, eventually, temp_dir};

const PAGE: &str = "POSTRIDER_ADMIN_PAGE";

async fn start(scratch: &TempDir, database: &TestDatabase, variables: &[(&str, &str)]) -> Serve {
    let mut program = with_variables("serve", &database.url(), variables);
    program.args(["--send", "off"]);
    Serve::of(scratch, program).await
}

/// The request line of a new link.
async fn new_link(database: &TestDatabase) -> String {
    let url = run(&["admin-link", "--by", "kim", "--database-url", &database.url()]).await.ok();
    format!("GET {}", url.trim().strip_prefix("http://127.0.0.1:8642").unwrap())
}

fn session(answer: &Answer) -> &str {
    header(answer, "set-cookie").split(';').next().unwrap()
}

#[tokio::test]
async fn by_default_a_visitor_sees_only_the_command_even_after_the_last_account_is_removed() {
    let (scratch, database) = (temp_dir(), support::granted_database().await);
    let id = waiting(&database).await;

    for variables in [&[][..], &[(ACCOUNTS, "")], &[(PAGE, "")]] {
        let serve = start(&scratch, &database, variables).await;
        // A proxy with its default settings passes requests on just like this.
        for line in
            ["GET /admin", &format!("GET /admin/deliveries/{id}"), &format!("POST /admin/deliveries/{id}/cancel")]
        {
            let answer = send(&serve, line, &[], "").await;
            assert!(answer.0 == 303 && header(&answer, "location").starts_with("/admin/login?"), "{answer:?}");
        }
        let form = serve.get("/admin/login").await.2;
        assert!(form.contains("<code>postrider admin-link</code>") && !form.contains("password"), "{form}");
        assert_eq!(send(&serve, "POST /admin/login", &[], "name=&password=").await.0, 403);

        let suggestion = format!("`postrider admin-link --listen {} --database-url ", serve.address());
        eventually(TIMEOUT, "the log names the command", async || serve.stderr().contains(&suggestion)).await;
        assert!(!serve.terminate().await.contains("link="));
    }
    assert_eq!(database.scalar::<i64>("select count(*) from postrider.api_tokens").await, 0);
    assert_eq!(status(&database, id).await, "pending");
}

#[tokio::test]
async fn a_link_signs_in_once_at_any_replica_and_is_neither_stored_nor_logged() {
    let (scratch, database) = (temp_dir(), support::granted_database().await);
    let id = waiting(&database).await;
    let verbose = [("POSTRIDER_LOG", "trace")];
    let (first, second) = tokio::join!(start(&scratch, &database, &verbose), start(&scratch, &database, &verbose));
    let link = new_link(&database).await;
    let secret = link.split_once("link=").unwrap().1;
    let stored = database.scalar::<String>("select jsonb_agg(t)::text from postrider.api_tokens t").await;
    assert!(!support::reveals(&stored, secret), "{stored}");

    let answers = tokio::join!(send(&first, &link, &[], ""), send(&second, &link, &[], ""));
    let (serve, entered, refused) = match answers {
        (entered @ (303, ..), refused) => (&first, entered, refused),
        (refused, entered) => (&second, entered, refused),
    };
    assert_eq!((entered.0, header(&entered, "location")), (303, "/admin"));
    assert!(header(&entered, "set-cookie").contains("SameSite=Strict; HttpOnly"));
    assert!(refused.0 == 403 && refused.2.contains("has been used") && session(&refused).is_empty(), "{refused:?}");

    let signed_in = [("Cookie", session(&entered))];
    assert_eq!(header(&send(serve, &link, &signed_in, "").await, "location"), "/admin");
    let (proof, token) = token(serve, &signed_in).await;
    let cookies = format!("{}; {proof}", session(&entered));
    send(serve, &format!("POST /admin/deliveries/{id}/cancel"), &[("Cookie", &cookies)], &format!("token={token}"))
        .await;
    let author = "select payload ->> 'by' from postrider.events where kind = 'delivery_cancelled'";
    assert_eq!(database.scalar::<String>(author).await, "kim");

    send(serve, "POST /admin/logout", &signed_in, "").await;
    assert_eq!(send(serve, "GET /admin", &signed_in, "").await.0, 303);
    let log = first.terminate().await + &second.terminate().await;
    assert!(log.contains("successful login") && !log.contains(secret));
}

#[tokio::test]
async fn one_browser_stays_signed_in_at_two_tunnels() {
    let (scratch, database) = (temp_dir(), support::granted_database().await);
    let (first, second) = tokio::join!(start(&scratch, &database, &[]), start(&scratch, &database, &[]));
    let tunnels = [(&first, "localhost:9001"), (&second, "localhost:9002")];

    // A browser keeps one cookie of each name for all ports of a host.
    let mut jar = std::collections::BTreeMap::new();
    for (serve, host) in tunnels {
        let entered = send(serve, &new_link(&database).await, &[("Host", host)], "").await;
        let cookie = session(&entered);
        jar.insert(cookie.split('=').next().unwrap().to_owned(), cookie.to_owned());
    }

    let cookies = Vec::from_iter(jar.into_values()).join("; ");
    for (serve, host) in tunnels {
        assert_eq!(send(serve, "GET /admin", &[("Host", host), ("Cookie", &cookies)], "").await.0, 200);
    }
}

#[tokio::test]
async fn a_link_that_is_clicked_on_another_site_leads_on_without_a_redirect() {
    let (scratch, database) = (temp_dir(), support::granted_database().await);
    let serve = start(&scratch, &database, &[]).await;

    let entered = send(&serve, &new_link(&database).await, &[("Sec-Fetch-Site", "cross-site")], "").await;
    assert_eq!((entered.0, header(&entered, "refresh")), (200, "0; url=/admin"));
    assert_eq!(send(&serve, "GET /admin", &[("Cookie", session(&entered))], "").await.0, 200);
}

#[tokio::test]
async fn a_link_outlasts_an_outage_of_the_database_but_not_ten_minutes() {
    let (scratch, database) = (temp_dir(), support::granted_database().await);
    let serve = start(&scratch, &database, &[]).await;
    let age_by = async |time: &str| {
        database.execute(&format!("update postrider.api_tokens set expires_at = expires_at - interval '{time}'")).await;
    };

    let link = new_link(&database).await;
    age_by("5 minutes").await;
    database.set_reachable(false).await;
    let unchecked = send(&serve, &link, &[], "").await;
    assert!(unchecked.0 == 503 && unchecked.2.contains("Reload"), "{unchecked:?}");
    database.set_reachable(true).await;
    eventually(TIMEOUT, "the link works", async || send(&serve, &link, &[], "").await.0 == 303).await;

    let link = new_link(&database).await;
    age_by("10 minutes").await;
    assert_eq!(send(&serve, &link, &[], "").await.0, 403);

    age_by("1 day").await;
    new_link(&database).await;
    assert_eq!(database.scalar::<i64>("select count(*) from postrider.api_tokens").await, 1, "the old one is deleted");
}

#[tokio::test]
async fn a_link_is_no_token_of_the_api_and_a_token_is_no_link() {
    let (scratch, database) = (temp_dir(), support::granted_database().await);
    let (serve, url) = (start(&scratch, &database, &[]).await, database.url());
    let link = new_link(&database).await;
    let bearer = format!("Bearer {}", link.split_once("link=").unwrap().1);
    let ask_api = async || send(&serve, "GET /api/v1/endpoints", &[("Authorization", &bearer)], "").await.0;

    assert_eq!(ask_api().await, 404, "the API stays off");
    assert_eq!(run(&["tokens", "list", "--json", "--database-url", &url]).await.json(), serde_json::json!([]));

    let token = run(&["tokens", "add", "backend", "--database-url", &url]).await.ok();
    assert_eq!(ask_api().await, 401);
    assert_eq!(serve.get(&format!("/admin/login?link={}", token.trim())).await.0, 403);
}

#[tokio::test]
async fn a_page_with_accounts_accepts_no_link_and_is_never_open() {
    let (scratch, database) = (temp_dir(), support::granted_database().await);
    let serve = start(&scratch, &database, &[(ACCOUNTS, &account("ada")), (PAGE, "open")]).await;

    let refused = send(&serve, &new_link(&database).await, &[], "").await;
    assert!(refused.0 == 403 && refused.2.contains("accepts no links"), "{refused:?}");
    assert_eq!(serve.get("/admin").await.0, 303);
}

#[tokio::test]
async fn an_open_page_needs_no_link_and_only_a_loopback_address() {
    let (scratch, database) = (temp_dir(), support::granted_database().await);
    let serve = start(&scratch, &database, &[(PAGE, "\"Open\"")]).await;
    assert_eq!(serve.get("/admin").await.0, 200);
    assert!(!serve.terminate().await.contains("admin-link"));

    let everywhere = with_variables("serve", NO_DATABASE, &[(PAGE, "open"), ("POSTRIDER_LISTEN", "0.0.0.0:0")]);
    run_command(everywhere).await.failed(2, &["without authentication", "--admin-page on"]);
}

#[tokio::test]
#[ignore = "needs third-party programs: make test-peers"]
async fn serve_names_the_command_and_makes_no_link_even_on_a_terminal() {
    let database = support::granted_database().await;
    let program = with_variables("serve", &database.url(), &[]);
    let drawn = on_terminal(&program, "admin-link", "\x03").await.drawn;

    assert!(!drawn.contains("link="), "{drawn}");
    assert_eq!(database.scalar::<i64>("select count(*) from postrider.api_tokens").await, 0);
}

#[tokio::test]
async fn the_command_makes_no_link_if_its_settings_have_accounts() {
    let database = support::granted_database().await;
    let command = async |variable, value| {
        let mut program = support::program::command(&["admin-link", "--database-url", &database.url()]);
        program.env(variable, value);
        run_command(program).await
    };
    let line = account("ada");

    for (variable, value) in [(ACCOUNTS, line.as_str()), ("POSTRIDER_ADMIN_CREDENTIALS", "accounts.txt")] {
        command(variable, value).await.failed(2, &["accepts no links", "http://127.0.0.1:8642/admin"]);
        assert!(command(variable, "").await.ok().contains("link="));
    }
    assert_eq!(database.scalar::<i64>("select count(*) from postrider.api_tokens").await, 2);
}
