//! An operator's folder of templates, in `serve` and in `mail preview`.

use std::fs;

use postrider::channels::mail::Mail;
use postrider::channels::mail::content::{Letterhead, Rendered, Renderer};
use serde_json::{Value, json};
use tempfile::TempDir;

use crate::channels::mail::custom::{Post, read, refusal, secret};
use support::program::{TIMEOUT, command, run, run_command};
use support::{TempDirExt, eventually, temp_dir};

const FILES: [(&str, &str); 9] = [
    ("invitation.json", r#"{"team": "Mill", "token": "abc", "members": [{"name": "Ada"}]}"#),
    ("invitation.txt.hbs", "Subject: Join {{team}}\n\n{{#each members}}{{name}} {{/each}}\n{{> _footer}}"),
    ("invitation.html.hbs", r#"<a href="https://mill.example/join/{{token}}">{{team}}</a>"#),
    ("_footer.txt.hbs", "Regards"),
    ("de/invitation.txt.hbs", "\u{feff}Subject: Komm zu {{team}}\r\n\r\nHallo\r\n{{> _footer}}"),
    ("de/new_sign_in.txt.hbs", "Subject: Neue Anmeldung\n\n{{device}}, {{at}}"),
    ("de/_footer.txt.hbs", "Grüße"),
    ("de-CH/_footer.txt.hbs", "Grüsse"),
    ("layout.txt.hbs", "{{> @partial-block}}\nYour mill"),
];

pub fn write(scratch: &TempDir, files: &[(&str, &str)]) {
    for (name, text) in files {
        let path = scratch.join("templates").join(name);
        fs::create_dir_all(path.parent().unwrap()).unwrap();
        fs::write(path, text).unwrap();
    }
}

#[tokio::test]
async fn a_folder_adds_mails_and_languages_and_a_bad_one_keeps_the_old_templates() {
    let scratch = temp_dir();
    write(&scratch, &FILES);
    fs::create_dir(scratch.join("templates/en")).unwrap();
    let folder = scratch.arg("templates");
    let post = Post::start(scratch, &format!("POSTRIDER_MAIL_TEMPLATES={folder}\n")).await;
    let mail = |name: &str, fields: Value| Mail::template(name, fields.as_object().unwrap().clone());
    let sent = async |mail: Mail<'_>, language: &str| {
        let address = format!("{}@rcpt.example", uuid::Uuid::new_v4());
        post.send(mail.in_language(language).to(&address)).await;
        read(&post.arrived(&address).await)
    };
    let invitation =
        mail("invitation", json!({"team": "<b>\r\nBcc: {{x}}", "token": "\"a", "members": [{"name": "Bob"}]}));
    let html = "<a href=\"https://mill.example/join/&quot;a\">&lt;b&gt;\nBcc: {{x}}</a>";
    assert_eq!(sent(invitation.clone(), "fr").await, ["Join <b> Bcc: {{x}}", "Bob \nRegards", html]);
    assert_eq!(sent(invitation.clone(), "de_AT").await, ["Komm zu <b> Bcc: {{x}}", "Hallo\nGrüße", ""]);
    assert_eq!(sent(invitation.clone(), "rm, DE-ch;q=0.9").await[1], "Hallo\nGrüsse");

    let fields =
        json!({"handle": "ada", "device": "Firefox", "page": "https://mill.example", "at": "2026-03-01T08:00:00Z"});
    let german = sent(mail("new_sign_in", fields.clone()), "de-CH").await;
    assert_eq!(german, ["Neue Anmeldung", "Firefox, 2026-03-01 08:00 UTC", ""]);
    let [subject, text, html] = sent(mail("address_added", fields), "de").await;
    assert!(subject.contains("mill.example") && text.ends_with("Your mill") && html.contains("1 March 2026"), "{text}");

    let refused = async |name| refusal(&post.database, &format!("array['a@rcpt.example'], template => '{name}'")).await;
    assert!(refused("invitation").await.contains(r#"needs the fields ["members", "team", "token"]"#));
    let unfit =
        r#"array['a@rcpt.example'], template => 'invitation', fields => '{"team": 1, "token": 2, "members": [{}]}'"#;
    assert!(refusal(&post.database, unfit).await.contains("needs a value in the field members[0].name"));

    write(&post.scratch, &[("de/invitation.txt.hbs", "Subject: Neu\n\nHallo\n{{taem}}")]);
    post.serve.signal("HUP");
    eventually(TIMEOUT, "the fault is logged", async || post.serve.stderr().contains("de/invitation.txt.hbs:4")).await;
    assert_eq!(sent(invitation, "de").await[1], "Hallo\nGrüße");
    run(&["mail", "preview", "--mail-templates", &folder]).await.failed(2, &["de/invitation.txt.hbs:4", "taem"]);
    write(&post.scratch, &FILES);
    let out = post.scratch.arg("out");
    run(&["mail", "preview", "invitation", "--mail-templates", &folder, "--language", "de", "--out", &out]).await.ok();
    assert_eq!(fs::read_to_string(format!("{out}/invitation.txt")).unwrap(), "Subject: Komm zu Mill\n\nHallo\nGrüße\n");
    post.serve.terminate().await;
}

#[tokio::test]
async fn mail_whose_template_is_deployed_later_is_recorded_and_waits() {
    let ((key_text, key), scratch) = (secret(7), temp_dir());
    write(&scratch, &FILES);
    let settings = format!("POSTRIDER_MAIL_TEMPLATES={}\nPOSTRIDER_SEAL_KEY={key_text}\n", scratch.arg("templates"));
    let post = Post::start(scratch, &settings).await;
    let reset = || Mail::template("reset", json!({"code": "493817"}).as_object().unwrap().clone());
    let clear = post.send(reset().to("ada@rcpt.example")).await;
    let sealed = post.send(reset().to("bob@rcpt.example").sealed(&key)).await;
    post.becomes(clear, "pending missing_template").await;
    post.becomes(sealed, "pending missing_template").await;
    let summary = run(&["deliveries", "summary", "--database-url", &post.database.url()]).await.stdout;
    assert!(summary.contains("lacks the mail's template"), "{summary}");

    write(&post.scratch, &[("reset.json", r#"{"code": "1"}"#), ("reset.txt.hbs", "Subject: Use {{code}}\n\nHello")]);
    post.serve.signal("HUP");
    for address in ["ada@rcpt.example", "bob@rcpt.example"] {
        assert_eq!(read(&post.arrived(address).await)[0], "Use 493817");
    }
}

/// The blocks of code in a page of the manual, each with the line that introduces it.
fn blocks(page: &str) -> Vec<(&str, &str)> {
    let pieces: Vec<&str> = page.split("```").collect();
    let (pairs, _) = pieces.as_chunks();
    pairs
        .iter()
        .map(|[text, code]| (text.trim_end().lines().last().unwrap(), code.split_once('\n').unwrap().1))
        .collect()
}

#[tokio::test]
async fn the_example_of_the_manual_has_the_output_that_it_shows() {
    let (guide, _) = support::manual_page("docs/templates.md").split_once("## What a template can use").unwrap();
    let (scratch, blocks) = (temp_dir(), blocks(guide));
    let [.., (_, call), (_, arrives), (wrong_field, error)] = blocks[..] else { panic!("too few blocks") };
    let named = |folder: &str| -> Vec<(&str, &str)> {
        blocks.iter().filter_map(|(line, code)| Some((line.strip_suffix("`:")?.split_once(folder)?.1, *code))).collect()
    };
    write(&scratch, &named("`templates/"));
    assert!(guide.contains("`templates/en/.gitkeep`"));
    write(&scratch, &[("en/.gitkeep", "")]);
    let preview = blocks.iter().find_map(|(_, code)| code.strip_prefix("postrider ")).unwrap();
    let mut preview = command(&preview.split_whitespace().collect::<Vec<_>>());
    preview.current_dir(scratch.join(""));
    let done = run_command(preview).await;
    assert_eq!((done.code, done.stderr.as_str(), named("`preview/").len()), (Some(0), "", 2));
    for (file, shown) in named("`preview/") {
        assert_eq!(fs::read_to_string(scratch.join("preview").join(file)).unwrap(), shown);
    }

    let settings = format!("POSTRIDER_MAIL_TEMPLATES={}\n", scratch.arg("templates"));
    let post = Post::start(scratch, &settings).await;
    sqlx::raw_sql(call).execute(post.database.pool()).await.unwrap();
    let [subject, text, html] = read(&post.arrived("uli@rcpt.example").await);
    assert_eq!(format!("Subject: {subject}\n\n{text}\n{html}"), arrives);
    let arguments = call.split_once('(').unwrap().1.trim_end().strip_suffix(");").unwrap();
    let wrong = arguments.replace(r#""roles": null"#, wrong_field.split('`').nth(1).unwrap());
    assert_eq!(
        refusal(&post.database, &wrong).await,
        error.replace("ERROR:  ", "").replace("\nHINT: ", ".").trim_end()
    );
    post.serve.terminate().await;
}

/// The mail `own` of a folder with these files, in `language`.
fn previewed(files: &[(&str, &str)], language: &str) -> Rendered {
    let (scratch, letterhead) =
        (temp_dir(), Letterhead { service: "Mill".into(), home: "https://mill.example/".into() });
    write(&scratch, &[("own.json", "{}"), ("own.txt.hbs", "Subject: Hi\n\nText")]);
    write(&scratch, files);
    let previews = Renderer::from_folder(&letterhead, &scratch.join("templates")).unwrap().previews(language).unwrap();
    previews.into_iter().find(|(name, _)| name == "own").unwrap().1
}

#[test]
fn a_template_and_its_fields_arrive_as_they_were_written() {
    let sentence = "הקוד שלך לחנות של הטחנה הישנה ושל המאפייה שלה, שתקף לעשר דקות, הוא";
    let text = format!("Subject: Code\n\n{sentence} {{{{code}}}}\n-- \nThe mill\n");
    let example = r#"{"code": "\u2066493 817\u2069"}"#;
    let rendered = previewed(&[("own.txt.hbs", &text), ("own.json", example)], "");
    assert_eq!(rendered.text, format!("{sentence} \u{2066}493 817\u{2069}\n-- \nThe mill\n"));
}

#[test]
fn a_field_in_a_link_arrives_as_it_was_passed() {
    for (template, value, expected) in [
        ("{{x}}", "https://a.example/?b=c&d=e", "https://a.example/?b=c&d=e"),
        ("https://a.example/?to={{x}}", "ida+flour@b.example", "https://a.example/?to=ida%2Bflour%40b.example"),
        (
            "{{letter.home}}?a=b{{#if x}}&amp;q=in:{{x}}{{/if}}",
            "ü &#",
            "https://mill.example/?a=b&q=in:%C3%BC%20%26%23",
        ),
        ("/#next={{x}}", "/a%20b?c=1", "/#next=%2Fa%2520b%3Fc%3D1"),
        ("/?code={{x}}", "\u{2066}493817\u{2069}", "/?code=493817"),
        ("{{x}}", "https://a.example/b\u{200e}", "https://a.example/b"),
        ("/?off={{x}}", "50%", "/?off=50%25"),
        ("/?to={{x}}", "ida%2Bflour%40b.example", "/?to=ida%2Bflour%40b.example"),
        ("/{{x}}?{{x}}", "a/b=c", "/a/b=c?a/b=c"),
        ("/?a=1 b={{x}}", "c+d", "/?a=1 b=c+d"),
    ] {
        let text = format!("Subject: Hi\n\n{}", template.replace("&amp;", "&"));
        let (html, fields) = (format!("<a href='{template}'>"), json!({ "x": value }).to_string());
        let mail = previewed(&[("own.json", &fields), ("own.txt.hbs", &text), ("own.html.hbs", &html)], "");
        assert_eq!(mail.text.trim_end(), expected);
        assert_eq!(mail.html, format!("<a href='{}'>", expected.replace('&', "&amp;")));
    }
}

#[test]
fn a_language_gets_the_folder_of_its_script_or_of_a_related_region() {
    let texts =
        ["zh-Hans", "zh_TW", "pt-PT"].map(|name| (format!("{name}/own.txt.hbs"), format!("Subject: {name}\n\nText")));
    let mut files: Vec<(&str, &str)> = texts.iter().map(|(name, text)| (&**name, &**text)).collect();
    files.push(("zh-Hant/alert.txt.hbs", "Subject: Another mail\n\nText"));
    for (language, expected) in [("zh-CN", "zh-Hans"), ("zh_Hant", "zh_TW"), ("pt-BR", "pt-PT")] {
        assert_eq!(previewed(&files, language).subject, expected);
    }
    files.push(("pt-BR/.gitkeep", ""));
    assert_eq!(previewed(&files, "pt-BR").subject, "Hi");
}

#[test]
fn the_subject_is_found_as_people_type_it() {
    for text in ["subject: Hallo\n\nText", "SUBJECT:Hallo  \n \t\nText", "\n\n  Subject :\u{a0}Hallo\r\n\r\nText"] {
        let mail = previewed(&[("own.txt.hbs", text), ("own.html.hbs", " \n")], "");
        assert_eq!([mail.subject, mail.text, mail.html], ["Hallo", "Text\n", ""], "{text:?}");
    }
}

#[tokio::test]
async fn ignored_files_and_untranslated_parts_are_named() {
    let (scratch, text) = (temp_dir(), "Subject: Hallo\n\nText");
    let framed = "Subject: Hallo\n\n{{#> layout reason=\"es sein muss\"}}{{#each done}}{{this}}{{/each}}{{> _sign}}{{> _rule}}{{/layout}}";
    let files = [
        ("recovery_link.txt", "", Some("recovery_link.txt is ignored")),
        ("alert.txt.hbs.txt", "", Some("alert.txt.hbs.txt is ignored")),
        ("de/alert.html.handlebars", "", Some("alert.html.handlebars is ignored")),
        ("alert.txt.HBS", "", Some("alert.txt.HBS is ignored")),
        ("locales/de/alert.txt.hbs", text, Some("locales/de is ignored")),
        ("own.html.hbs", "\n", Some("own.html.hbs is ignored: it is empty")),
        ("own.txt.hbs", text, Some("de has no translation of own,")),
        (
            "de/account_secured.txt.hbs",
            framed,
            Some("in de include the built-in layout.txt.hbs, which is not translated"),
        ),
        ("_sign.txt.hbs", "Kind regards,", Some("_sign.txt.hbs, which is not translated")),
        ("own.json", "{}", Some("in de include the field done")),
        ("_rule.txt.hbs", "-- https://mill.example", None),
        ("README.md", "", None),
        ("en/.keep", "", None),
        ("own.txt.hbs~", "", None),
        ("img/logo.png", "", None),
        ("fr/own.txt.hbs", text, None),
    ];
    write(&scratch, &files.map(|(name, text, _)| (name, text)));
    let done = run(&["mail", "preview", "--mail-templates", &scratch.arg("templates")]).await;
    let warnings: Vec<&str> = files.iter().filter_map(|(.., warning)| *warning).collect();
    assert!(warnings.iter().all(|warning| done.stderr.contains(warning)), "{done:?}");
    assert_eq!((done.code, done.stderr.lines().count()), (Some(0), warnings.len()), "{done:?}");
}

#[test]
fn a_fault_in_the_folder_is_named_with_its_file_and_line() {
    let letterhead = Letterhead { service: "Mill".into(), home: "https://mill.example/".into() };
    for (name, text, words) in [
        (
            "invitation.html.hbs",
            "<p>\n{{{team}}}</p>",
            "invitation.html.hbs:2 (for invitation) uses team without escaping",
        ),
        (
            "invitation.html.hbs",
            "<p>\n\n<a href={{token}}>",
            "invitation.html.hbs:3 (for invitation) uses token in a tag",
        ),
        (
            "invitation.txt.hbs",
            "Subject: a\n\nb\n{{#if team}}\n{{/each}}",
            "invitation.txt.hbs has a syntax error near line 5",
        ),
        ("de-CH/_footer.txt.hbs", "\n{{#if tema}}{{/if}}", "de-CH/_footer.txt.hbs:2 (for invitation) uses tema"),
        (
            "alert.txt.hbs",
            "Subject: a\n\n{{#> layout}}\n\n{{nope}}{{/layout}}",
            "alert.txt.hbs:5 (for alert) uses nope",
        ),
        ("recovery_link.txt.hbs", "Subject: a\n\n{{handle}}", "recovery_link.txt.hbs does not use link"),
        ("alert.txt.hbs", "Hello", "write `Subject: Welcome`, an empty line"),
        ("welcome.txt.hbs", "Subject: a\n\nb", "welcome.json: the file does not exist"),
        ("german/alert.txt.hbs", "Subject: a\n\nb", "such as de or de-CH"),
        ("alert.txt.hbs", "Subject: a\n\n\tb\0", "line 3 has the control character U+0000"),
        ("alert.hbs", "", "NAME.txt.hbs"),
    ] {
        let scratch = temp_dir();
        write(&scratch, &FILES);
        write(&scratch, &[(name, text)]);
        let error = Renderer::from_folder(&letterhead, &scratch.join("templates")).unwrap_err().to_string();
        assert!(error.contains(words), "{name}: {error}");
    }
}

#[test]
fn a_layout_that_leaves_out_the_content_is_refused() {
    let letterhead = Letterhead { service: "Mill".into(), home: "https://mill.example/".into() };
    let framed = [("a.json", "{}"), ("a.txt.hbs", "Subject: A\n\n{{#> _frame}}Hello{{/_frame}}")];
    for (layout, text) in [("layout.txt.hbs", ""), ("layout.html.hbs", "\n"), ("_frame.txt.hbs", "Regards")] {
        let scratch = temp_dir();
        write(&scratch, &framed);
        write(&scratch, &[("_frame.txt.hbs", "{{> @partial-block}}"), (layout, text)]);
        let refusal = Renderer::from_folder(&letterhead, &scratch.join("templates")).unwrap_err().to_string();
        assert!(refusal.contains(&format!("{layout}: this layout leaves out the e-mail's content")), "{refusal}");
    }
}
