//! The search on the admin page, in the API and on the command line.

use base64::Engine;
use base64::prelude::BASE64_URL_SAFE_NO_PAD;
use serde_json::json;
use url::form_urlencoded::byte_serialize;

use crate::web::api::{ApiServer, Client};
use support::program::Serve;

/// Each delivery gets a name of its own in its metadata, which no filter reads.
const MESSAGES: &str = r#"
    insert into postrider.webhook_endpoints (id, owner, url, event_types, description)
    values (gen_random_uuid(), 'acme', 'https://acme.example/in?key=1', '{*}', 'Production'),
           (gen_random_uuid(), 'acme-bank', 'https://bank.example/in', '{*}', '');
    create function pg_temp.call(name text) returns void language sql as $$
        update postrider.deliveries set metadata = coalesce(metadata, '{}') || jsonb_build_object('name', name)
         where metadata ->> 'name' is null $$;
    select postrider.send_webhook('acme', 'invoice.paid', '{}', reference => 'Invoice 7'); select pg_temp.call('acme 7');
    select postrider.send_webhook('acme', 'invoice.sent', '{}', reference => 'Invoice 8'); select pg_temp.call('acme 8');
    select postrider.send_webhook('acme-bank', 'user.added', '{}', reference => 'invoice 7'); select pg_temp.call('bank 7');
    select postrider.put_account('u_7', 'Ada', 'ada@rcpt.example');
    select postrider.send_mail('{Ada@rcpt.example}', 'Code 4711', 'Text', reference => 'password reset'); select pg_temp.call('reset');
    select postrider.send_mail('{ada@rcpt.example}', 'News', 'Text', account => 'u_8', bulk => true); select pg_temp.call('bulk');
    select postrider.send_mail('{bob@other.example}', mime => convert_to(
        E'From: a@sender.example\r\nMessage-Id:\r\n <17.Django@host>\r\n\r\nText', 'UTF8')); select pg_temp.call('mime');
    select postrider.send_mail('{eve@other.example}', mime => convert_to(
        E'From: a@sender.example\r\nMessage-ID: <18.large@host>\r\n\r\n' || repeat(E'Text\r\n', 40000), 'UTF8')); select pg_temp.call('large');
    update postrider.deliveries set status = 'succeeded' where channel <> 'webhook';
    update postrider.deliveries set status = 'failed', last_error = '503' where channel = 'webhook';
    update postrider.deliveries set status_since = now() - interval '19 days' where metadata ->> 'name' = 'acme 8'"#;

async fn site() -> (ApiServer, Serve) {
    let site = ApiServer::new().await;
    site.sql(MESSAGES).await;
    let serve = site.serve_idle(&[]).await;
    (site, serve)
}

impl ApiServer {
    async fn id_of(&self, name: &str) -> String {
        self.sql(&format!("select id from postrider.deliveries where metadata ->> 'name' = '{name}'")).await
    }

    /// The names of the deliveries whose ids are in a text, the oldest first.
    async fn names_in(&self, text: &str) -> String {
        let names = "select coalesce(string_agg(metadata ->> 'name', ', ' order by id), '') from postrider.deliveries
                      where strpos($1, id::text) > 0";
        sqlx::query_scalar(names).bind(text).fetch_one(self.database.pool()).await.unwrap()
    }
}

/// The head and the body of the answer to a text in the box.
async fn typed(serve: &Serve, text: &str) -> String {
    let (_, head, body) =
        serve.get(&format!("/admin/deliveries?q={}", String::from_iter(byte_serialize(text.as_bytes())))).await;
    head + &body
}

#[tokio::test]
#[ignore = "slow: make test-long"]
async fn search_accepts_any_displayed_value_in_any_letter_case() {
    let (site, serve) = site().await;
    let reset = site.id_of("reset").await;
    let short = format!("{}…{}", &reset[..8], &reset[24..]);
    for (text, names) in [
        ("ADA@rcpt.example", "reset, bulk"),
        ("Ada <ada@rcpt.example>", "reset, bulk"),
        ("ada", "reset, bulk"),
        ("u_8", "bulk"),
        ("…@other.example", "mime, large"),
        ("ada@rcpt.example Password Reset", "reset"),
        ("Acme-Bank", "bank 7"),
        ("ACME (production)", "acme 7, acme 8"),
        ("https://acme.example/in?…", "acme 7, acme 8"),
        ("INVOICE 7", "acme 7, bank 7"),
        ("acme invoice 7", "acme 7"),
        ("acme (Production) invoice 8", "acme 8"),
        ("acme invoice 9", ""),
        ("Invoice.Sent", "acme 8"),
        ("invoice.*", "acme 7, acme 8"),
        ("invoice.paid · Invoice 7", "acme 7"),
        ("503", "acme 7, acme 8, bank 7"),
        ("Announcement", "bulk"),
        ("Message-ID: <17.django@host>", "mime"),
        ("18.large@host", "large"),
        (&format!("<{reset}@sender.example>"), "reset"),
        (&short.to_uppercase(), "reset"),
        (&reset[24..], "reset"),
        // The content of a mail is not searched.
        ("Code 4711", ""),
        ("%", ""),
        ("'\0<b>", ""),
    ] {
        let page = typed(&serve, text).await;
        assert_eq!(site.names_in(&page).await, names, "{text}: {page}");
        assert!(!names.is_empty() || page.contains("No deliveries match"), "{text}: {page}");
    }
    let page = typed(&serve, "ada").await;
    assert!(page.contains("mail · password reset") && page.contains(&short), "{page}");

    site.sql("select postrider.send_webhook('acme', 'order.paid', '{}', reference => '503')").await;
    let page = typed(&serve, "503").await;
    assert!(page.contains("reference: <strong>503<") && page.contains(">error “503”</a>"), "{page}");

    site.sql("select postrider.erase(address => 'ada@rcpt.example')").await;
    for text in ["ada@rcpt.example", "password reset"] {
        assert!(typed(&serve, text).await.contains("No deliveries match"), "{text}");
    }
}

#[tokio::test]
async fn an_account_id_that_is_a_uuid_finds_the_mail_to_the_account_and_to_its_address() {
    let (site, serve) = site().await;
    let id = "7b0f7e0c-2f0b-4a53-9d0e-5a1c3e9f6b21";
    let by_address = format!(
        "select postrider.put_account('{id}', 'uma', 'uma@rcpt.example');
         select postrider.send_mail('{{uma@rcpt.example}}', 'Hi', 'Text')"
    );
    let by_account = format!("select postrider.send_mail('{{old@rcpt.example}}', 'Hi', 'Text', account => '{id}')");
    for (send, name, names) in [(by_address, "address", "address"), (by_account, "account", "address, account")] {
        site.sql(&format!(
            "{send}; update postrider.deliveries set metadata = coalesce(metadata, '{{}}') || '{{\"name\": \"{name}\"}}'
                      where metadata ->> 'name' is null"
        ))
        .await;
        for text in [id, &id.to_uppercase()] {
            assert_eq!(site.names_in(&typed(&serve, text).await).await, names, "{text}");
            assert_eq!(site.names_in(&site.run(&["deliveries", "list", text, "--json"]).await.ok()).await, names);
        }
    }
}

#[tokio::test]
#[ignore = "slow: make test-long"]
async fn actions_on_all_matches_take_the_filters_and_the_time_range_of_the_search() {
    let (site, serve) = site().await;
    let since = site.sql("select to_char(now() at time zone 'UTC' - interval '1 day', 'YYYY-MM-DD\"T\"HH24:MI')").await;
    let list = serve.get(&format!("/admin/deliveries?q=ACME&since={since}")).await.2;
    assert_eq!(site.names_in(&list).await, "acme 7");
    let form = list.split_once("/confirm\">").unwrap().1;
    assert!(
        form.contains("name=\"customer\" value=\"acme\"") && form.contains(&format!("value=\"{since}\"")),
        "{form}"
    );
    let asked = serve.get(&format!("/admin/confirm?act=retry-all&customer=acme&since={since}")).await.2;
    assert!(asked.contains("Retry 1 delivery?"), "{asked}");
    for (query, status, words) in [
        ("confirm?act=retry-all&q=acme", 400, "is not valid"),
        ("deliveries?tenant=acme", 400, "There is no filter “tenant”"),
        ("deliveries?since=yesterday", 200, "Expected a time such as"),
        ("deliveries?since=2026-02-01T00:00&until=2026-01-01T00:00", 200, "is not later than “since”"),
    ] {
        let answer = serve.get(&format!("/admin/{query}")).await;
        assert!(answer.0 == status && answer.2.contains(words), "{query}: {answer:?}");
    }

    let retry = ["deliveries", "retry", "--customer", "acme", "--since", "1d", "--dry-run"];
    assert_eq!(site.run(&retry).await.ok(), "would retry 1 delivery\n");
    let listed = site.run(&["deliveries", "list", "Acme invoice 7"]).await;
    assert!(listed.stderr.contains("customer “acme” and reference “invoice 7”"), "{listed:?}");
    assert!(listed.stdout.contains("invoice.paid: Invoice 7"), "{listed:?}");
    for (flag, value, names) in [
        ("--reference", "invoice 7", "acme 7, bank 7"),
        ("--receiver", "Acme (Production)", "acme 7, acme 8"),
        ("--event-type", "user.added", "bank 7"),
        ("--message-id", "<17.Django@host>", "mime"),
        ("--to", "ada@rcpt.example", "reset, bulk"),
    ] {
        assert_eq!(site.names_in(&site.run(&["deliveries", "list", flag, value]).await.ok()).await, names, "{flag}");
    }
}

#[tokio::test]
#[ignore = "slow: make test-long"]
async fn the_command_line_the_page_and_the_api_read_a_time_alike() {
    let (site, serve) = site().await;
    let token = site.token(&["backend"]).await;
    let api = Client { serve: &serve, token: &token };
    // The clock is read once, so that midnight cannot fall between two dates.
    let today = site.sql("select (now() at time zone 'UTC')::date").await;
    let day = async |days: i32| site.sql(&format!("select date '{today}' + {days}")).await;
    let (before, after) = (day(-21).await, day(-2).await);
    let old = Ok("acme 8");
    for (since, until, expected) in [
        (before.as_str(), after.as_str(), old),
        (&format!("{before} 09:30"), &format!("{after}T09:30+01:00"), old),
        ("3 weeks", "2d ago", old),
        (&after, &after, Err(&*format!("for all of {after}, end it at {}", day(-1).await))),
        ("1h", "3h", Err("is not later than")),
        (&format!("{after}T00:00:00Z"), &format!("{after}T00:00:00Z"), Err("is empty, because")),
        ("2999-01-01", "2999-02-01", Err("is in the future")),
        ("28-12-26", "1h", Err("all four digits of its year")),
        ("3M", "1h", Err("can mean minutes or months")),
    ] {
        let query = url::form_urlencoded::Serializer::new(String::new())
            .extend_pairs([("since", since), ("until", until)])
            .finish();
        let listed = site.run(&["deliveries", "list", "--since", since, "--until", until]).await;
        let page = serve.get(&format!("/admin/deliveries?{query}")).await.2;
        let answer = api.ask(&format!("GET /deliveries?{query}")).await;
        match expected {
            Ok(names) => {
                for text in [listed.ok(), page, answer.is(200).to_string()] {
                    assert_eq!(site.names_in(&text).await, names, "{query}: {text}");
                }
            }
            Err(cause) => {
                // A program may poll with such a range, and the empty list is right.
                if cause.starts_with("is ") {
                    assert!(listed.stderr.contains(cause), "{query}: {listed:?}");
                    assert_eq!(site.names_in(&listed.ok()).await, "");
                    let answer = answer.is(200);
                    assert!(answer["items"] == serde_json::json!([]) && answer["warning"].to_string().contains(cause));
                    let cancel = serde_json::json!({ "action": "cancel" });
                    api.send(&format!("POST /plans?{query}"), cancel).await.refused(400, cause);
                } else {
                    listed.failed(2, &[cause]);
                    answer.refused(400, cause);
                }
                assert!(page.contains(cause) && page.contains("Nothing was searched"), "{query}: {page}");
            }
        }
    }
    let cancel = ["deliveries", "cancel", "--yes", "--older-than"];
    site.run(&[&cancel[..], &["1M"]].concat()).await.failed(2, &["minutes or months"]);
    let none = site.run(&[&cancel[..], &["2d", "--since", "1d"]].concat()).await;
    assert!(none.stderr.contains("warning: the range is empty"), "{none:?}");
    assert_eq!(none.ok(), "");
    // An action takes the time itself, so the range does not move until it is confirmed.
    assert!(!serve.get("/admin/deliveries?since=30d").await.2.contains("value=\"30d\""));
}

#[tokio::test]
async fn operators_find_the_deliveries_of_a_removed_endpoint_and_its_customer_does_not() {
    let (site, serve) = site().await;
    let tokens = [site.token(&["backend"]).await, site.token(&["acme", "--customer", "acme"]).await];
    let [api, acme] = tokens.each_ref().map(|token| Client { serve: &serve, token });
    let endpoint = site.sql("select id from postrider.webhook_endpoints where owner = 'acme'").await;
    acme.raw(&format!("DELETE /endpoints/{endpoint}"), "", "").await;
    assert_eq!(site.sql("select count(*) from postrider.webhook_endpoints where owner = 'acme'").await, "0");
    assert_eq!(site.names_in(&api.ids("/deliveries?customer=acme").await.join(" ")).await, "acme 7, acme 8");
    assert_eq!(site.names_in(&typed(&serve, "“invoice 7” Acme").await).await, "acme 7");
    assert!(acme.ids("/deliveries").await.is_empty());
}

#[tokio::test]
async fn the_command_line_lists_mail_with_its_recipient() {
    let site = ApiServer::new().await;
    let of_account = "select postrider.send_mail('{ada@rcpt.example}', 'Hi', 'Text', account => 'u_7')";
    site.sql(&format!("{MESSAGES}; {of_account}; select pg_temp.call('of account')")).await;
    let table = site.run(&["deliveries", "list"]).await.ok();
    for (name, owner, address) in [
        ("reset", "Ada@rcpt.example", "Ada@rcpt.example"),
        ("of account", "Ada", "ada@rcpt.example"),
        ("bulk", "u_8", "ada@rcpt.example"),
        ("mime", "bob@other.example", "bob@other.example"),
    ] {
        let id = site.id_of(name).await;
        let cells: Vec<&str> = table.lines().find(|line| line.starts_with(&id)).unwrap().split_whitespace().collect();
        assert!(cells.windows(2).any(|cells| cells == [owner, address]), "{name}: {table}");
        assert!(site.run(&["deliveries", "list", "--owner", owner]).await.ok().contains(&id), "{owner}");
    }
    site.sql("select postrider.send_mail('{bob@other.example}', 'Hi', 'Text')").await;
    let owners = site.run(&["deliveries", "owners", "--channel", "email"]).await.ok();
    assert!([" Ada\n", " bob@other.example\n"].iter().all(|name| owners.contains(name)), "{owners}");
}

#[tokio::test]
async fn no_filter_or_cursor_shows_a_customer_the_deliveries_of_others() {
    let (site, serve) = site().await;
    let tokens = [site.token(&["backend"]).await, site.token(&["acme", "--customer", "acme"]).await];
    let [api, acme] = tokens.each_ref().map(|token| Client { serve: &serve, token });
    let (reset, bank) = (site.id_of("reset").await, site.id_of("bank 7").await);
    let cursor = |place| BASE64_URL_SAFE_NO_PAD.encode(serde_json::to_vec(&place).unwrap());
    for (query, of_all, of_acme) in [
        ("reference=INVOICE%207&limit=1", "acme 7, bank 7", "acme 7"),
        ("receiver=acme-bank", "bank 7", ""),
        ("receiver=ACME%20(production)", "acme 7, acme 8", "acme 7, acme 8"),
        ("event_type=user.added", "bank 7", ""),
        ("to=ada", "reset, bulk", ""),
        (&format!("message_id={reset}@sender.example"), "reset", ""),
        (&format!("message_id={bank}@sender.example"), "bank 7", ""),
        ("error=503&status=failed&limit=2", "acme 7, acme 8, bank 7", "acme 7, acme 8"),
        ("until=2020-01-01T00:00:00Z", "", ""),
        (&format!("cursor={}", cursor(json!(reset))), "acme 7, acme 8, bank 7", "acme 7, acme 8"),
    ] {
        for (client, names) in [(api, of_all), (acme, of_acme)] {
            assert_eq!(
                site.names_in(&client.ids(&format!("/deliveries?{query}")).await.join(" ")).await,
                names,
                "{query}"
            );
        }
    }
    assert!(api.ids("/deliveries?customer=ACME").await.is_empty(), "another tenant may have this name");
    let page = acme.ask("GET /deliveries?event_type=invoice.paid").await.is(200);
    assert_eq!(
        (&page["items"][0]["reference"], page.get("searched_back_to")),
        (&json!("Invoice 7"), Some(&json!(null)))
    );
    let endpoint = page["items"][0]["owner"].as_str().unwrap();
    let of_endpoint = acme.ids(&format!("/endpoints/{endpoint}/deliveries?reference=invoice%207")).await;
    assert_eq!(site.names_in(&of_endpoint.join(" ")).await, "acme 7");
    for query in ["q=acme", "error=No", "since=yesterday"] {
        api.ask(&format!("GET /deliveries?{query}")).await.refused(400, "");
    }
}

#[tokio::test]
async fn a_customer_cannot_tell_how_many_deliveries_others_get() {
    let (site, serve) = site().await;
    // More than a page looks at: 11,200 for the bank and for Ada, and 1,100 of acme's in between.
    site.sql(
        "update postrider.deliveries set status = 'succeeded', last_error = null;
         insert into postrider.deliveries
         select copy.*
           from postrider.deliveries d, generate_series(1, 12300) n, jsonb_populate_record(d, jsonb_build_object(
                    'id', lpad(to_hex(n), 12, '0') || right(replace(d.id::text, '-', ''), 20))) copy
          where d.metadata ->> 'name' in ('acme 7', 'bank 7', 'reset')
            and (d.metadata ->> 'name' = 'acme 7') = (n between 10101 and 11200);
         analyze postrider.deliveries",
    )
    .await;
    let token = site.token(&["acme", "--customer", "acme"]).await;
    for query in ["receiver=acme-bank", "to=ada@rcpt.example"] {
        let page = Client { serve: &serve, token: &token }.ask(&format!("GET /deliveries?{query}")).await.is(200);
        assert_eq!(
            page,
            json!({ "items": [], "next": null, "searched_back_to": null, "held_channels": [] }),
            "{query}"
        );
    }
}

#[tokio::test]
async fn the_page_and_the_api_say_that_they_cannot_see_a_hosts_addresses() {
    let (site, serve) = site().await;
    let token = site.token(&["backend"]).await;
    let api = Client { serve: &serve, token: &token };
    for has_own_tables in [false, true] {
        let page = typed(&serve, "zoe@rcpt.example").await;
        assert_eq!(page.contains("cannot see the addresses"), has_own_tables, "{page}");
        let answer = api.ask("GET /deliveries?to=zoe@rcpt.example").await.is(200);
        assert_eq!(answer["not_searched"].is_string(), has_own_tables, "{answer}");
        site.sql(r#"update postrider.deliveries set metadata = '{"directory": "host"}' where channel = 'email'"#).await;
    }
}
