//! Plants each possible fault in a template that has none, and checks that it is found.

use super::*;
use crate::channels::mail::content::templates::{TemplateSource, embedded_sources};

/// Checks the program's templates after `change` has changed both formats of one of them.
fn check_modified(name: &str, change: impl Fn(TemplateFormat, &str) -> String) -> Result<(), TemplateError> {
    let mut sources = embedded_sources();
    let source = sources.contents.iter_mut().chain(&mut sources.partials).find(|source| source.name == name).unwrap();
    let changed = |format, text: Option<&str>| text.map(|text| change(format, text).leak() as &str);
    (source.text, source.html) =
        (changed(TemplateFormat::Text, source.text), changed(TemplateFormat::Html, source.html));
    check_embedded_templates(&sources)
}

/// Checks with `old` replaced by `new` in one format. Fails if `old` is not in it.
fn check_replaced(name: &str, format: TemplateFormat, old: &str, new: &str) -> Result<(), TemplateError> {
    check_modified(name, |changed, text| {
        assert!(changed != format || text.contains(old), "{old:?} is not in {text}");
        if changed == format { text.replace(old, new) } else { text.to_owned() }
    })
}

fn check_appended_in_both_formats(name: &str, added: &str) -> [Result<(), TemplateError>; 2] {
    let add = |format| check_replaced(name, format, "{{/layout}}", &format!("{added}{{{{/layout}}}}"));
    [add(TemplateFormat::Text), add(TemplateFormat::Html)]
}

#[track_caller]
fn assert_rejected(checked: Result<(), TemplateError>, message: &str) {
    assert_eq!(checked.unwrap_err().to_string(), message);
}

#[track_caller]
fn assert_both_formats_rejected(name: &str, added: &str, message: &str) {
    let [text, html] = check_appended_in_both_formats(name, added);
    assert_rejected(text, &format!("{name}.txt {message}"));
    assert_rejected(html, &format!("{name}.html {message}"));
}

#[test]
fn the_templates_of_the_program_fit_their_contents() {
    assert_eq!(check_embedded_templates(&embedded_sources()), Ok(()));
    assert_eq!(check_modified("alert", |_, text| text.to_owned()), Ok(()));
}

#[test]
fn a_field_that_the_content_lacks_is_found_wherever_it_is_named() {
    let message = "uses device, which this e-mail does not have";
    assert_both_formats_rejected("alert", "{{device}}", message);
    assert_both_formats_rejected("alert", "{{#if device}}x{{/if}}", message);
    assert_both_formats_rejected("alert", "{{#unless device}}x{{/unless}}", message);
    assert_both_formats_rejected("alert", "{{#each device}}x{{/each}}", message);
    assert_both_formats_rejected(
        "alert",
        "{{#if alerts}}{{else}}{{#unless title}}{{device}}{{/unless}}{{/if}}",
        message,
    );
    assert_both_formats_rejected("alert", "{{#if alerts}}{{else if device}}x{{/if}}", message);
    assert_both_formats_rejected("alert", "{{letter.address}}", "uses letter.address, which this e-mail does not have");
    assert_both_formats_rejected(
        "account_secured",
        "{{#each done}}{{handle}}{{/each}}",
        "uses handle, which this e-mail does not have",
    );
    assert_rejected(
        check_replaced("alert", TemplateFormat::Text, "Subject: {{title}}", "Subject: {{device}}"),
        "alert.txt (subject) uses device, which this e-mail does not have",
    );
    assert_rejected(
        check_replaced("alert", TemplateFormat::Html, "{{> link href=alerts}}", "{{> link href=device}}"),
        "alert.html uses device, which this e-mail does not have",
    );
    assert_rejected(
        check_replaced("button", TemplateFormat::Html, "{{label}}", "{{title}}"),
        "button.html uses title, which this e-mail does not have",
    );
}

#[test]
fn a_field_that_is_left_out_is_found() {
    assert_rejected(
        check_replaced("passkey_added", TemplateFormat::Text, "{{page}}", ""),
        "passkey_added.txt does not use page",
    );
    assert_rejected(
        check_replaced("passkey_added", TemplateFormat::Html, "{{passkey}}", ""),
        "passkey_added.html does not use passkey",
    );
    assert_rejected(
        check_replaced("alert", TemplateFormat::Html, "{{> paragraphs of=text}}", ""),
        "alert.html does not use text",
    );
    assert_rejected(
        check_replaced("account_secured", TemplateFormat::Text, "{{this}}", ""),
        "account_secured.txt does not use done",
    );
    assert_rejected(
        check_replaced("layout", TemplateFormat::Text, "{{handle}}", ""),
        "account_recovered.txt does not use handle",
    );
    assert_rejected(
        check_replaced("layout", TemplateFormat::Text, "{{> @partial-block}}", ""),
        "layout.txt: this layout leaves out the e-mail's content; write {{> @partial-block}} where it belongs",
    );
}

#[test]
fn a_field_used_only_in_a_condition_counts_as_unused() {
    assert_rejected(
        check_replaced("account_recovered", TemplateFormat::Text, "{{undo}}", ""),
        "account_recovered.txt does not use undo",
    );
    let other = check_replaced("account_recovered", TemplateFormat::Html, "href=undo", "href=page");
    assert_rejected(other, "account_recovered.html does not use undo");
}

#[test]
fn a_field_shown_in_only_one_branch_counts_as_unused() {
    let text = |new| check_replaced("alert", TemplateFormat::Text, "{{page}}", new);
    assert_rejected(text("{{#if alerts}}{{page}}{{/if}}"), "alert.txt does not use page");
    assert_rejected(text("{{#unless alerts}}{{page}}{{/unless}}"), "alert.txt does not use page");
    text("{{#if alerts}}{{page}}{{else}}{{page}}{{/if}}").unwrap();
    text("{{#if page}}{{page}}{{/if}}").unwrap();
    assert_rejected(
        check_replaced("paragraphs", TemplateFormat::Html, "{{else}}{{text}}", ""),
        "alert.html does not use text",
    );
    assert_rejected(
        check_replaced("layout", TemplateFormat::Html, "{{handle}}", "{{#if letter.home}}{{else}}{{handle}}{{/if}}"),
        "account_recovered.html does not use handle",
    );
}

#[test]
fn a_page_has_each_link_both_as_a_target_and_as_a_text_that_can_be_read() {
    let hidden = check_replaced("link", TemplateFormat::Html, "\">{{href}}</a>", "\">here</a>");
    assert_rejected(hidden, "account_recovered.html does not use undo");
    let unfollowed = check_modified("link", |_, _| "<p>{{href}}</p>".to_owned());
    assert_rejected(unfollowed, "account_recovered.html does not use undo");
}

#[test]
fn an_optional_field_needs_a_condition() {
    assert_both_formats_rejected("alert", "{{alerts}}", "uses alerts, which can be missing, without an {{#if}}");
    assert_both_formats_rejected(
        "alert",
        "{{#unless alerts}}{{alerts}}{{/unless}}",
        "uses alerts, which can be missing, without an {{#if}}",
    );
    assert_both_formats_rejected(
        "alert",
        "{{#if alerts}}{{else}}{{alerts}}{{/if}}",
        "uses alerts, which can be missing, without an {{#if}}",
    );
    check_appended_in_both_formats("alert", "{{#unless alerts}}x{{else}}{{alerts}}{{/unless}}")
        .into_iter()
        .for_each(|checked| checked.unwrap());
    assert_rejected(
        check_replaced("paragraphs", TemplateFormat::Html, "{{#if link}}", "{{#if text}}"),
        "paragraphs.html uses link, which can be missing, without an {{#if}}",
    );
}

#[test]
fn an_unescaped_field_is_rejected() {
    assert_both_formats_rejected("alert", "{{{title}}}", "uses title without escaping it");
    assert_both_formats_rejected("alert", "{{&title}}", "uses title without escaping it");
    assert_both_formats_rejected("alert", "{{#if alerts}}{{{title}}}{{/if}}", "uses title without escaping it");
    assert_rejected(
        check_replaced("button", TemplateFormat::Html, "{{label}}", "{{{label}}}"),
        "button.html uses label without escaping it",
    );
}

#[test]
fn a_field_in_a_tag_must_be_a_whole_href() {
    let html = |added| check_appended_in_both_formats("alert", added)[1].clone();
    assert_rejected(html("<p title=\"{{title}}\">"), "alert.html uses title in a tag, which is not allowed");
    assert_rejected(html("<p class={{title}}>"), "alert.html uses title in a tag, which is not allowed");
    assert_rejected(html("<a href=\"{{title}}\">"), "alert.html uses title in a tag, which is not allowed");
    assert_rejected(html("<a href={{page}}>"), "alert.html uses page in a tag, which is not allowed");
    assert_rejected(
        html("<a href=\"{{page}}/x\">"),
        "alert.html uses a link target that is not exactly one field, which is not allowed",
    );
    assert_rejected(html("<a href=\"{{page}}{{page}}\">"), "alert.html uses page in a tag, which is not allowed");
    assert_rejected(
        html("<style>p { color: {{title}} }</style>"),
        "alert.html uses title in a tag, which is not allowed",
    );
    for tag in ["<p title=\"a>b\" {{title}}>", "<p title='>' {{title}}>", "<{{title}}>", "<SCRIPT>'</style>{{title}}"] {
        assert_rejected(html(tag), "alert.html uses title in a tag, which is not allowed");
    }
    html("<!-- a='b --><script>a<b</script>1 < {{title}}").unwrap();
    html("<a href=\"{{page}}\">{{title}}</a> {{title}}").unwrap();
    let half = html("{{#if alerts}}<p {{/if}}>");
    assert_rejected(half, "alert.html uses a tag that begins or ends in only one branch, which is not allowed");
}

#[test]
fn unsupported_constructs_are_rejected() {
    assert_both_formats_rejected("alert", "{{lookup this \"title\"}}", "uses lookup, which is not allowed");
    assert_both_formats_rejected("alert", "{{#with title}}x{{/with}}", "uses with, which is not allowed");
    assert_both_formats_rejected("alert", "{{../title}}", "uses ../title, which is not allowed");
    assert_both_formats_rejected("alert", "{{@root/title}}", "uses @root/title, which is not allowed");
    assert_both_formats_rejected("alert", "{{#if @first}}x{{/if}}", "uses @first, which is not allowed");
    assert_both_formats_rejected(
        "alert",
        "{{#if (len title)}}x{{/if}}",
        "uses a nested expression, which is not allowed",
    );
    assert_both_formats_rejected("alert", "{{#each title}}x{{/each}}", "uses each of title, which is not allowed");
    assert_both_formats_rejected("alert", "{{letter}}", "uses the whole of letter, which is not allowed");
    assert_both_formats_rejected(
        "alert",
        "{{> layout title=\"x\"}}",
        "uses these arguments of layout, which is not allowed",
    );
    assert_both_formats_rejected("alert", "{{> @partial-block}}", "uses @partial-block, which is not allowed");
    assert_both_formats_rejected(
        "alert",
        "{{#*inline \"x\"}}{{title}}{{/inline}}",
        "uses a decorator, which is not allowed",
    );
    assert_both_formats_rejected("alert", "{{> nothing}}", "includes nothing, which does not exist");
    assert_rejected(
        check_modified("layout", |_, text| format!("{{{{> layout}}}}{text}")),
        "layout.txt uses layout with these arguments, which is not allowed",
    );
}

#[test]
fn a_content_has_a_text_and_a_page_and_a_template_has_a_content() {
    let mut sources = embedded_sources();
    let alert = sources.contents.iter().position(|source| source.name == "alert").unwrap();
    sources.contents[alert].html = None;
    assert_rejected(check_embedded_templates(&sources), "alert.html is missing");
    sources.contents[alert].text = None;
    assert_rejected(check_embedded_templates(&sources), "alert.txt is missing");
    let mut without = sources.contents.remove(alert);
    assert_rejected(check_embedded_templates(&sources), "alert.txt is missing");
    without.name = "farewell";
    sources.contents.push(without);
    assert_rejected(check_embedded_templates(&sources), "farewell does not belong to any e-mail");
    let mut sources = embedded_sources();
    sources.partials.push(TemplateSource { name: "banner", text: Some("x"), html: None });
    assert_rejected(check_embedded_templates(&sources), "banner.txt does not belong to any e-mail");
}

#[test]
fn every_file_of_the_templates_is_part_of_the_program() {
    let sources = embedded_sources();
    let file_names = |source: &TemplateSource<'_>| {
        let names = [
            source.text.map(|_| source.file_name(TemplateFormat::Text)),
            source.html.map(|_| source.file_name(TemplateFormat::Html)),
        ];
        names.into_iter().flatten().map(|file| format!("{file}.hbs"))
    };
    let embedded: BTreeSet<String> = sources.contents.iter().chain(&sources.partials).flat_map(file_names).collect();
    let folder = std::fs::read_dir(concat!(env!("CARGO_MANIFEST_DIR"), "/templates/email")).unwrap();
    let files = folder.map(|file| file.unwrap().file_name().into_string().unwrap()).collect();
    assert_eq!(embedded, files);
}

#[test]
fn a_text_begins_with_its_subject() {
    let message = "alert.txt must begin with the subject and an empty line: write `Subject: Welcome`, an empty line, and the text, \
                   and put no comment or invisible mark before them";
    assert_rejected(check_replaced("alert", TemplateFormat::Text, "Subject: ", ""), message);
    assert_rejected(
        check_replaced("alert", TemplateFormat::Text, "Subject: {{title}}\n\n", "Subject: {{title}}\n"),
        message,
    );
}

#[test]
fn a_syntax_error_names_its_line() {
    assert_rejected(
        check_replaced("alert", TemplateFormat::Text, "Subject: {{title}}", "Subject: {{title"),
        "alert.txt (subject) has a syntax error near line 1",
    );
    assert_rejected(
        check_replaced("alert", TemplateFormat::Text, "{{page}}", "{{page"),
        "alert.txt has a syntax error near line 14",
    );
    assert_rejected(
        check_replaced("alert", TemplateFormat::Html, "{{/if}}", ""),
        "alert.html has a syntax error near line 14",
    );
}
