//! Input that is far larger as a tree or in PostgreSQL's spelling than it is in the request.

use postrider::local::mailbox::Mailbox;
use serde_json::{Map, json};

use crate::web::api::{ApiServer, Client};
use support::program::{Serve, TIMEOUT, secret};
use support::{TempDirExt, eventually, sized};

const JSON: &str = "Content-Type: application/json\r\n";

fn list(item: &str, count: usize) -> String {
    format!("[{}]", vec![item; count].join(","))
}

fn report(rows: &str, seal: bool) -> String {
    format!(
        r#"{{"recipients": ["ada@rcpt.example"], "template": "report", "seal": {seal}, "fields": {{"rows": {rows}}}}}"#
    )
}

fn peak_bytes(serve: &Serve) -> usize {
    let status = std::fs::read_to_string(format!("/proc/{}/status", serve.id())).unwrap();
    let peak = status.lines().find_map(|line| line.strip_prefix("VmHWM:")?.strip_suffix("kB")).unwrap();
    peak.trim().parse::<usize>().unwrap() * 1024
}

#[tokio::test]
#[ignore = "slow: make test-long"]
async fn a_long_list_in_a_mail_takes_little_memory_and_cannot_render_without_end() {
    let (site, mailbox) = (ApiServer::new().await, Mailbox::start(None).await.unwrap());
    let folder = site.scratch.join("templates");
    std::fs::create_dir(&folder).unwrap();
    let row =
        "{{#if @first}}<{{/if}}{{n}}{{#if wide}}WIDE{{/if}}{{#if @last}}>{{/if}}".replace("WIDE", &"w".repeat(9000));
    let template = ["Subject: Report\n\n{{#each rows}}", &row, " {{/each}}"].concat();
    std::fs::write(folder.join("report.txt.hbs"), template).unwrap();
    std::fs::write(folder.join("report.json"), r#"{"rows": [{"n": 1, "wide": false}]}"#).unwrap();
    let (relay, key) = (format!("smtp+plain://{}", mailbox.address()), secret(&site.scratch, "seal.key"));
    let flags = ["--smtp-url", &relay, "--mail-from", "post@mill.example", "--seal-key", &key];
    let serve = site.serve(&[&flags[..], &["--mail-templates", folder.to_str().unwrap()]].concat()).await;
    let token = site.token(&["backend", "--allow", "mail"]).await;
    let api = Client { serve: &serve, token: &token };
    let send = async |row: &str, count: usize, seal: bool| {
        api.raw("POST /mail", JSON, &report(&list(row, count), seal)).await.is(202);
        let pending = "select count(*) from postrider.deliveries where status = 'pending'";
        eventually(TIMEOUT, "the mail ends", async || site.sql(pending).await == "0").await;
    };

    send(r#"{"n":1}"#, 3, true).await;
    assert!(mailbox.take()[0].text().contains("<1 1 1>"));
    let (before, rows) = (peak_bytes(&serve), sized(30_000, 100_000));
    for seal in [true, false] {
        send(r#"{"n":"~"}"#, rows, seal).await;
        assert_eq!(mailbox.take()[0].text().matches('~').count(), rows);
    }
    // In a single tree, a row takes 700 bytes.
    let grown = peak_bytes(&serve).saturating_sub(before);
    assert!(grown < 500 * rows, "{grown} bytes");

    send(r#"{"n":1,"wide":[0]}"#, 4000, true).await;
    assert_eq!(
        site.sql("select last_error from postrider.deliveries where status = 'failed'").await,
        "template_fields"
    );
}

#[tokio::test]
async fn the_api_names_the_limit_that_a_request_would_pass() {
    let site = ApiServer::new().await;
    let serve = site.serve_idle(&[]).await;
    let token = site.token(&["backend", "--allow", "mail", "--allow", "events"]).await;
    let api = Client { serve: &serve, token: &token };
    for (name, most) in [("recipients", 100), ("attachments", 100), ("headers", 30)] {
        let with = |count: usize| {
            let mut mail = json!({ "recipients": ["ada@rcpt.example"], "subject": "a", "text": "b" });
            mail[name] = match name {
                "recipients" => json!(vec!["ada@rcpt.example"; count]),
                "attachments" => json!(vec![json!({ "filename": "a", "content": "" }); count]),
                _ => (0..count).map(|nth| (format!("X-{nth}"), json!("a"))).collect::<Map<_, _>>().into(),
            };
            mail
        };
        api.send("POST /mail", with(most)).await.is(202);
        api.send("POST /mail", with(most + 1))
            .await
            .refused(422, &format!("{name}: there are too many; pass at most {most}"));
    }
    let event = format!(r#"{{"customer": "acme", "event_type": "a", "data": {}}}"#, list("1e131071", 9000));
    api.raw("POST /events", JSON, &event).await.refused(422, "at most 262144");
    let long = format!("\"{}\"", "x".repeat(16 << 20));
    api.raw("POST /mail", JSON, &report(&long, false)).await.refused(422, "bytes; use at most 16777216");
}

#[tokio::test]
async fn sql_refuses_long_numbers_without_writing_their_digits() {
    let database = support::granted_database().await;
    let calls = [
        ("send_webhook('acme', 'a', j)", "262144"),
        ("send_email('ada@rcpt.example', 'alert', j)", "262144"),
        ("send_mail('{ada@rcpt.example}', template => 'report', fields => j)", "16777216"),
        ("send_mail('{ada@rcpt.example}', 'a', 'b', headers => j)", "16777216"),
        ("send_mail('{ada@rcpt.example}', 'a', 'b', attachments => j)", "16777216"),
    ];
    for (call, limit) in calls {
        for number in ["-1e131071", "0e-16383"] {
            let statement = format!("select postrider.{call} from jsonb_build_object('page', $1::jsonb) j");
            let query = sqlx::query(sqlx::AssertSqlSafe(statement)).bind(list(number, 2000));
            let error = format!("{:?}", query.execute(database.pool()).await.unwrap_err());
            assert!(error.contains("bytes or more") && error.contains(limit), "{call}: {error}");
        }
    }
}

#[tokio::test]
async fn long_fields_get_the_same_verdict_as_short_ones() {
    let differences = r#"
        with leaves (v) as (values ('null'::jsonb), ('1'), ('"a"'), ('[]'), ('{}')),
             items (v) as (table leaves union select jsonb_build_object('n"', v) from leaves),
             lists (v) as (table items union select jsonb_build_array(a.v, b.v) from items a, items b)
        select count(*) filter (where postrider.unfit_field(shape::jsonb, fields) is distinct from
                   postrider.unfit_field(shape::jsonb, fields || jsonb_build_object('pad', repeat('x', 9000))))
          from lists, jsonb_build_object('rows', v) fields,
               unnest('{value,list,object,NULL}'::text[]) kind, unnest('{true,false}'::boolean[]) required,
               format('{"kind": "object", "within": {"rows": {"kind": "list", "within": {"": {"kind": "object",
                        "within": {"n\"": %s}}}}}}', jsonb_build_object('kind', kind, 'is_required', required)) shape"#;
    assert_eq!(ApiServer::new().await.sql(differences).await, "0");
}
