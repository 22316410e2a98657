//! `send_mail` checks the fields of a template, so that every mail that it accepts can be rendered.

use postrider::channels::mail::Mail;
use postrider::channels::mail::content::Content;
use postrider::send::Outbox;
use proptest::prelude::any;
use serde_json::{Value, json};
use sqlx::{AssertSqlSafe, PgConnection};

use crate::channels::mail::content::folder::write;
use crate::channels::mail::custom::{Post, read, refusal};
use support::program::TIMEOUT;
use support::{Cases, SeededRng, TempDirExt, eventually, sized, temp_dir};

const EXAMPLE: &str = r#"{
    "team": {"name": "Mill", "owner": {"name": "Ada"}}, "roles": ["miller"], "len": 1, "is_new": true, "unused": [1],
    "bills": [{"number": 7, "paid": true, "date": "today", "lines": [["flour"]], "notes": ["late"]}]
}"#;

const FILES: [(&str, &str); 5] = [
    ("report.json", EXAMPLE),
    (
        "report.txt.hbs",
        "Subject: {{team.name}} {{len}}\n\n{{#each roles}}{{this}};{{/each}}{{#if is_new}} new{{/if}}\n\
         {{#each bills}}{{number}}{{#if paid}} on {{date}}{{/if}}{{#each notes}}{{this}}{{else}} fine{{/each}}{{/each}}",
    ),
    ("report.html.hbs", r#"{{#if team}}{{> _person of=team.owner}}{{/if}}"#),
    ("_person.html.hbs", r#"<a href="https://mill.example/?name={{of.name}}">{{of.name}}</a>"#),
    (
        "de/report.txt.hbs",
        "Subject: Bericht\n\n{{#each bills}}{{#each lines}}{{#each this}}{{this}}{{/each}}{{/each}}{{/each}}",
    ),
];

async fn start() -> Post {
    let scratch = temp_dir();
    write(&scratch, &FILES);
    let settings = format!("POSTRIDER_MAIL_TEMPLATES={}\n", scratch.arg("templates"));
    Post::start(scratch, &settings).await
}

/// The example with some fields replaced.
fn example(changes: Value) -> Value {
    let mut fields: Value = serde_json::from_str(EXAMPLE).unwrap();
    fields.as_object_mut().unwrap().extend(changes.as_object().unwrap().clone());
    fields
}

/// The fields as they stand beside a seal.
fn blanked(value: &Value) -> Value {
    match value {
        Value::Null => Value::Null,
        Value::Bool(_) => false.into(),
        Value::Number(_) => 0.into(),
        Value::String(_) => "".into(),
        Value::Array(items) => items.iter().map(blanked).collect(),
        Value::Object(members) => members.iter().map(|(name, value)| (name.clone(), blanked(value))).collect(),
    }
}

/// The message of the refusal, if the check of shapes refuses the fields.
async fn verdict(connection: &mut PgConnection, template: &str, fields: &Value) -> Option<String> {
    let check = sqlx::query("select postrider.check_mail_offered(null, $1, $2)").bind(template).bind(fields);
    let error = check.execute(connection).await.err()?.into_database_error().unwrap();
    assert_eq!(error.code().unwrap(), "22023", "{error}");
    Some(error.message().to_owned())
}

/// Removes or replaces some values at any depth.
fn disturb(value: &mut Value, rng: &mut SeededRng) {
    match value {
        _ if rng.percent_chance(7) => {
            let others = json!([
                null, null, "", "a\r\nb\u{202e}", 0, 1.5, true, [], {}, [null], [[]], [{}], {"name": []}, "2026-01-31 09:30",
                "https://bücher.example/ü?a=b", "https://[", "http://a:99999/\u{1}", "https://a b", "ftp://a", ["sessions_ended"]
            ]);
            *value = others[rng.index(others.as_array().unwrap().len())].clone();
        }
        Value::Array(items) => {
            items.extend(items.first().cloned());
            items.iter_mut().for_each(|item| disturb(item, rng));
        }
        Value::Object(members) => {
            members.retain(|_, _| !rng.percent_chance(4));
            members.values_mut().for_each(|member| disturb(member, rng));
        }
        _ => {}
    }
}

#[tokio::test]
async fn all_fields_that_the_call_accepts_are_rendered() {
    let (post, mut rng) = (start().await, SeededRng::new(Cases::new().next(any::<u64>()), 0));
    let connection = &mut post.database.connect().await;
    let samples = Content::samples();
    let built_in = samples.iter().filter_map(|one| Some((one.name(), serde_json::to_value(one).ok()?)));
    let mails: Vec<_> = built_in.chain(std::iter::repeat_n(("report", example(json!({}))), 16)).collect();
    let (cases, mut accepted, mut refused) = (sized(90, 600), 0, 0);
    for (template, fields) in mails.iter().cycle().take(cases) {
        let mut disturbed = fields.clone();
        disturb(&mut disturbed, &mut rng);
        // Notices have so few fields that most would stay as they are.
        while *template != "report" && disturbed == *fields {
            disturb(&mut disturbed, &mut rng);
        }
        let Some(members) = disturbed.as_object() else { continue };
        let mail = Mail::template(*template, members.clone()).to("a@rcpt.example");
        let sent =
            Outbox::new().send(connection, mail.in_language(if rng.percent_chance(50) { "de" } else { "en" })).await;
        *(if sent.is_ok() { &mut accepted } else { &mut refused }) += 1;
        let of_shape = verdict(connection, template, &blanked(&disturbed)).await;
        assert_eq!(of_shape, verdict(connection, template, &disturbed).await, "no value counts: {disturbed}");
        assert!(*template != "report" || sent.is_ok() == of_shape.is_none(), "{disturbed}: {sent:?}");
    }
    assert!(accepted > cases / 6 && refused > cases / 6, "{accepted} accepted, {refused} refused");
    let with = async |status: &str| -> Vec<String> {
        let read = "select concat(last_error, ' ', payload) from postrider.deliveries where status = $1";
        sqlx::query_scalar(read).bind(status).fetch_all(post.database.pool()).await.unwrap()
    };
    eventually(3 * TIMEOUT, "nothing is pending", async || with("pending").await.is_empty()).await;
    assert_eq!(with("failed").await, [""; 0]);
    assert_eq!(post.mailbox.received().len(), accepted);
    post.serve.terminate().await;
}

#[tokio::test]
async fn null_shows_as_nothing_and_a_wrong_shape_is_named_by_its_place() {
    let post = start().await;
    let connection = &mut post.database.connect().await;
    for (nth, (changes, subject, text)) in [
        (json!({}), "Mill 1", "miller; new\n7 on todaylate"),
        (json!({"team": null, "roles": null, "is_new": ["any"], "bills": null, "unused": {}}), "1", " new"),
        (json!({"bills": [{"number": 8, "lines": []}]}), "Mill 1", "miller; new\n8 fine"),
    ]
    .into_iter()
    .enumerate()
    {
        let address = format!("{nth}@rcpt.example");
        post.send(Mail::template("report", example(changes).as_object().unwrap().clone()).to(&address)).await;
        assert_eq!(read(&post.arrived(&address).await)[..2], [subject, text]);
    }
    for (changes, words) in [
        (json!({"roles": "miller"}), "a list in the field roles"),
        (json!({"roles": ["a", {}]}), "a text, number or boolean in the field roles[1]"),
        (json!({"team": []}), "an object in the field team"),
        (json!({"team": {"name": "a", "owner": {}}}), "a value in the field team.owner.name"),
        (json!({"bills": [{"number": 1, "lines": [1]}]}), "a list in the field bills[0].lines[0]"),
    ] {
        let refused = verdict(connection, "report", &example(changes)).await;
        assert_eq!(refused.unwrap(), format!("postrider: the template report needs {words}"));
    }
    // The sender could not read these.
    for value in ["1e999".to_owned(), format!("{}{}", "[".repeat(130), "]".repeat(130))] {
        let fields = format!(r#"fields => '{{"handle": "a", "page": "https://a.example", "more": {value}}}'"#);
        let refused =
            refusal(&post.database, &format!("array['a@rcpt.example'], template => 'report', {fields}")).await;
        assert!(refused.contains("nested 100 levels deep, or have a number"), "{refused}");
        let notice = format!(
            "select (postrider.send_mail('{{a@rcpt.example}}', template => 'address_added', {fields}))[1]::text"
        );
        let id: String = sqlx::query_scalar(AssertSqlSafe(notice)).fetch_one(&mut *connection).await.unwrap();
        post.becomes(id.parse().unwrap(), "succeeded").await;
    }
    post.serve.terminate().await;
}

#[tokio::test]
async fn built_in_templates_are_checked_by_shape_without_a_replica() {
    let database = support::granted_database().await;
    let connection = &mut database.connect().await;
    for (template, fields, wrong) in [
        ("recovery_link", json!({"handle": "", "link": "", "expires_at": ""}), None),
        ("recovery_link", json!({"handle": "", "link": ""}), Some("expires_at")),
        ("verification_link", json!({"handle": 0, "link": ""}), Some("handle")),
        ("verification_link", json!({"handle": "", "link": null}), Some("link")),
        ("account_secured", json!({"handle": "", "page": "", "done": [""], "at": ""}), None),
        ("account_secured", json!({"handle": "", "page": "", "done": [[]]}), Some("done")),
        ("account_recovered", json!({"handle": "", "page": "", "undo": null}), None),
        ("account_recovered", json!({"handle": "", "page": "", "undo": false}), Some("undo")),
    ] {
        let expected =
            wrong.map(|name| format!("postrider: the template {template} needs another value for the field {name}"));
        assert_eq!(verdict(connection, template, &fields).await, expected, "{fields}");
    }
}

#[tokio::test]
async fn fields_must_fit_one_version_of_a_template() {
    let database = support::granted_database().await;
    let connection = &mut database.connect().await;
    let shape = |name: &str, kind: &str| {
        json!({"kind": "object", "within": {name: {"kind": kind, "is_required": true}}}).to_string()
    };
    let (listed, flat, renamed) = (json!({"roles": []}), json!({"roles": "a"}), json!({"jobs": "a"}));
    for (mut offers, fit) in [
        (json!({"template join": ["roles"], "shape join": [shape("roles", "list")]}), [true, false, false]),
        (json!({"template join": ["jobs"], "shape join": [shape("jobs", "value")]}), [true, false, true]),
    ] {
        offers["domains"] = json!(["mill.example"]);
        let register = "insert into postrider.replicas values (gen_random_uuid(), '0', $1, now(), now() + '1 day')";
        sqlx::query(register).bind(json!({"email": {"offers": offers}})).execute(&mut *connection).await.unwrap();
        for (fields, fits) in [&listed, &flat, &renamed].into_iter().zip(fit) {
            assert_eq!(verdict(connection, "join", fields).await.is_none(), fits, "{fields} after {offers}");
        }
    }
}
