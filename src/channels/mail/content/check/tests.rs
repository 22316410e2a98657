//! Plants each possible fault in a template that has none, and checks that it is found.

use super::*;
use crate::channels::mail::content::templates::{Source, embedded};

/// Checks the program's templates after `change` has changed both twins of one of them.
fn with(name: &str, change: impl Fn(Twin, &str) -> String) -> Result<(), TemplateError> {
    let mut sources = embedded();
    let source = sources.contents.iter_mut().chain(&mut sources.parts).find(|source| source.name == name).unwrap();
    let changed = |twin, text: Option<&str>| text.map(|text| change(twin, text).leak() as &str);
    (source.text, source.html) = (changed(Twin::Text, source.text), changed(Twin::Html, source.html));
    check(&sources)
}

/// Checks with `old` replaced by `new` in one twin. Fails if `old` is not in it.
fn replacing(name: &str, twin: Twin, old: &str, new: &str) -> Result<(), TemplateError> {
    with(name, |changed, text| {
        assert!(changed != twin || text.contains(old), "{old:?} is not in {text}");
        if changed == twin { text.replace(old, new) } else { text.to_owned() }
    })
}

fn both(name: &str, added: &str) -> [Result<(), TemplateError>; 2] {
    let add = |twin| replacing(name, twin, "{{/layout}}", &format!("{added}{{{{/layout}}}}"));
    [add(Twin::Text), add(Twin::Html)]
}

#[track_caller]
fn refused(checked: Result<(), TemplateError>, message: &str) {
    assert_eq!(checked.unwrap_err().to_string(), message);
}

#[track_caller]
fn both_refused(name: &str, added: &str, message: &str) {
    let [text, html] = both(name, added);
    refused(text, &format!("{name}.txt {message}"));
    refused(html, &format!("{name}.html {message}"));
}

#[test]
fn the_templates_of_the_program_fit_their_contents() {
    assert_eq!(check(&embedded()), Ok(()));
    assert_eq!(with("alert", |_, text| text.to_owned()), Ok(()));
}

#[test]
fn a_field_that_the_content_lacks_is_found_wherever_it_is_named() {
    let message = "uses device, which this e-mail does not have";
    both_refused("alert", "{{device}}", message);
    both_refused("alert", "{{#if device}}x{{/if}}", message);
    both_refused("alert", "{{#unless device}}x{{/unless}}", message);
    both_refused("alert", "{{#each device}}x{{/each}}", message);
    both_refused("alert", "{{#if alerts}}{{else}}{{#unless title}}{{device}}{{/unless}}{{/if}}", message);
    both_refused("alert", "{{#if alerts}}{{else if device}}x{{/if}}", message);
    both_refused("alert", "{{letter.address}}", "uses letter.address, which this e-mail does not have");
    both_refused(
        "account_secured",
        "{{#each done}}{{handle}}{{/each}}",
        "uses handle, which this e-mail does not have",
    );
    refused(
        replacing("alert", Twin::Text, "Subject: {{title}}", "Subject: {{device}}"),
        "alert.txt (subject) uses device, which this e-mail does not have",
    );
    refused(
        replacing("alert", Twin::Html, "{{> link href=alerts}}", "{{> link href=device}}"),
        "alert.html uses device, which this e-mail does not have",
    );
    refused(
        replacing("button", Twin::Html, "{{label}}", "{{title}}"),
        "button.html uses title, which this e-mail does not have",
    );
}

#[test]
fn a_field_that_is_left_out_is_found() {
    refused(replacing("passkey_added", Twin::Text, "{{page}}", ""), "passkey_added.txt does not use page");
    refused(replacing("passkey_added", Twin::Html, "{{passkey}}", ""), "passkey_added.html does not use passkey");
    refused(replacing("alert", Twin::Html, "{{> paragraphs of=text}}", ""), "alert.html does not use text");
    refused(replacing("account_secured", Twin::Text, "{{this}}", ""), "account_secured.txt does not use done");
    refused(replacing("layout", Twin::Text, "{{handle}}", ""), "account_recovered.txt does not use handle");
    refused(replacing("layout", Twin::Text, "{{> @partial-block}}", ""), "account_recovered.txt does not use at");
}

#[test]
fn asking_for_a_field_is_not_saying_it() {
    refused(replacing("account_recovered", Twin::Text, "{{undo}}", ""), "account_recovered.txt does not use undo");
    let other = replacing("account_recovered", Twin::Html, "href=undo", "href=page");
    refused(other, "account_recovered.html does not use undo");
}

#[test]
fn what_is_told_only_sometimes_is_left_out() {
    let text = |new| replacing("alert", Twin::Text, "{{page}}", new);
    refused(text("{{#if alerts}}{{page}}{{/if}}"), "alert.txt does not use page");
    refused(text("{{#unless alerts}}{{page}}{{/unless}}"), "alert.txt does not use page");
    text("{{#if alerts}}{{page}}{{else}}{{page}}{{/if}}").unwrap();
    text("{{#if page}}{{page}}{{/if}}").unwrap();
    refused(replacing("paragraphs", Twin::Html, "{{else}}{{text}}", ""), "alert.html does not use text");
    refused(
        replacing("layout", Twin::Html, "{{handle}}", "{{#if letter.home}}{{else}}{{handle}}{{/if}}"),
        "account_recovered.html does not use handle",
    );
}

#[test]
fn a_page_has_each_link_both_as_a_target_and_as_a_text_that_can_be_read() {
    let hidden = replacing("link", Twin::Html, "\">{{href}}</a>", "\">here</a>");
    refused(hidden, "account_recovered.html does not use undo");
    let unfollowed = with("link", |_, _| "<p>{{href}}</p>".to_owned());
    refused(unfollowed, "account_recovered.html does not use undo");
}

#[test]
fn what_may_be_missing_is_not_said_without_asking() {
    both_refused("alert", "{{alerts}}", "uses alerts, which can be missing, without an {{#if}}");
    both_refused(
        "alert",
        "{{#unless alerts}}{{alerts}}{{/unless}}",
        "uses alerts, which can be missing, without an {{#if}}",
    );
    both_refused(
        "alert",
        "{{#if alerts}}{{else}}{{alerts}}{{/if}}",
        "uses alerts, which can be missing, without an {{#if}}",
    );
    both("alert", "{{#unless alerts}}x{{else}}{{alerts}}{{/unless}}").into_iter().for_each(|checked| checked.unwrap());
    refused(
        replacing("paragraphs", Twin::Html, "{{#if link}}", "{{#if text}}"),
        "paragraphs.html uses link, which can be missing, without an {{#if}}",
    );
}

#[test]
fn nothing_is_said_unescaped() {
    both_refused("alert", "{{{title}}}", "uses title without escaping it");
    both_refused("alert", "{{&title}}", "uses title without escaping it");
    both_refused("alert", "{{#if alerts}}{{{title}}}{{/if}}", "uses title without escaping it");
    refused(replacing("button", Twin::Html, "{{label}}", "{{{label}}}"), "button.html uses label without escaping it");
}

#[test]
fn in_a_tag_only_a_whole_target_is_said() {
    let html = |added| both("alert", added)[1].clone();
    refused(html("<p title=\"{{title}}\">"), "alert.html uses title in a tag, which is not allowed");
    refused(html("<p class={{title}}>"), "alert.html uses title in a tag, which is not allowed");
    refused(html("<a href=\"{{title}}\">"), "alert.html uses title in a tag, which is not allowed");
    refused(html("<a href={{page}}>"), "alert.html uses page in a tag, which is not allowed");
    refused(
        html("<a href=\"{{page}}/x\">"),
        "alert.html uses a link target that is not exactly one field, which is not allowed",
    );
    refused(html("<a href=\"{{page}}{{page}}\">"), "alert.html uses page in a tag, which is not allowed");
    refused(html("<style>p { color: {{title}} }</style>"), "alert.html uses title in a tag, which is not allowed");
    for tag in ["<p title=\"a>b\" {{title}}>", "<p title='>' {{title}}>", "<{{title}}>", "<SCRIPT>'</style>{{title}}"] {
        refused(html(tag), "alert.html uses title in a tag, which is not allowed");
    }
    html("<!-- a='b --><script>a<b</script>1 < {{title}}").unwrap();
    html("<a href=\"{{page}}\">{{title}}</a> {{title}}").unwrap();
    let half = html("{{#if alerts}}<p {{/if}}>");
    refused(half, "alert.html uses a tag that begins or ends in only one branch, which is not allowed");
}

#[test]
fn the_templates_keep_to_what_can_be_checked() {
    both_refused("alert", "{{lookup this \"title\"}}", "uses lookup, which is not allowed");
    both_refused("alert", "{{#with title}}x{{/with}}", "uses with, which is not allowed");
    both_refused("alert", "{{../title}}", "uses ../title, which is not allowed");
    both_refused("alert", "{{@root/title}}", "uses @root/title, which is not allowed");
    both_refused("alert", "{{#if @first}}x{{/if}}", "uses @first, which is not allowed");
    both_refused("alert", "{{#if (len title)}}x{{/if}}", "uses a nested expression, which is not allowed");
    both_refused("alert", "{{#each title}}x{{/each}}", "uses each of title, which is not allowed");
    both_refused("alert", "{{letter}}", "uses the whole of letter, which is not allowed");
    both_refused("alert", "{{> layout title=\"x\"}}", "uses these arguments of layout, which is not allowed");
    both_refused("alert", "{{> @partial-block}}", "uses @partial-block, which is not allowed");
    both_refused("alert", "{{#*inline \"x\"}}{{title}}{{/inline}}", "uses a decorator, which is not allowed");
    both_refused("alert", "{{> nothing}}", "includes nothing, which does not exist");
    refused(
        with("layout", |_, text| format!("{{{{> layout}}}}{text}")),
        "layout.txt uses layout with these arguments, which is not allowed",
    );
}

#[test]
fn a_content_has_a_text_and_a_page_and_a_template_has_a_content() {
    let mut sources = embedded();
    let alert = sources.contents.iter().position(|source| source.name == "alert").unwrap();
    sources.contents[alert].html = None;
    refused(check(&sources), "alert.html is missing");
    sources.contents[alert].text = None;
    refused(check(&sources), "alert.txt is missing");
    let mut without = sources.contents.remove(alert);
    refused(check(&sources), "alert.txt is missing");
    without.name = "farewell";
    sources.contents.push(without);
    refused(check(&sources), "farewell does not belong to any e-mail");
    let mut sources = embedded();
    sources.parts.push(Source { name: "banner", text: Some("x"), html: None });
    refused(check(&sources), "banner.txt does not belong to any e-mail");
}

#[test]
fn every_file_of_the_templates_is_part_of_the_program() {
    let sources = embedded();
    let twins = |source: &Source<'_>| {
        let names = [source.text.map(|_| source.file(Twin::Text)), source.html.map(|_| source.file(Twin::Html))];
        names.into_iter().flatten().map(|file| format!("{file}.hbs"))
    };
    let embedded: BTreeSet<String> = sources.contents.iter().chain(&sources.parts).flat_map(twins).collect();
    let folder = std::fs::read_dir(concat!(env!("CARGO_MANIFEST_DIR"), "/templates/email")).unwrap();
    let files = folder.map(|file| file.unwrap().file_name().into_string().unwrap()).collect();
    assert_eq!(embedded, files);
}

#[test]
fn a_text_begins_with_its_subject() {
    let message = "alert.txt must begin with the subject and an empty line: write `Subject: Welcome`, an empty line, and the text";
    refused(replacing("alert", Twin::Text, "Subject: ", ""), message);
    refused(replacing("alert", Twin::Text, "Subject: {{title}}\n\n", "Subject: {{title}}\n"), message);
}

#[test]
fn what_is_no_template_is_found_with_its_line() {
    refused(
        replacing("alert", Twin::Text, "Subject: {{title}}", "Subject: {{title"),
        "alert.txt (subject) has a syntax error near line 1",
    );
    refused(replacing("alert", Twin::Text, "{{page}}", "{{page"), "alert.txt has a syntax error near line 14");
    refused(replacing("alert", Twin::Html, "{{/if}}", ""), "alert.html has a syntax error near line 14");
}
