//! No call of an SQL function can lose or swap an argument unnoticed. PostgreSQL would give a forgotten one its default.

use std::collections::BTreeMap;

use crate::schema::migrations::sources;

/// The items of each list that follows `name(` in `source`, outside of comments.
fn lists(source: &str, name: &str) -> Vec<Vec<String>> {
    let is_code = |line: &&str| !line.starts_with("--") && !line.starts_with("//");
    let code = Vec::from_iter(source.lines().map(str::trim).filter(is_code)).join(" ");
    code.match_indices(&format!("{name}(")).map(|(at, start)| items(&code[at + start.len()..])).collect()
}

/// Splits at the outer commas, up to the parenthesis that ends the list.
fn items(text: &str) -> Vec<String> {
    let (mut items, mut start, mut depth, mut is_quoted) = (Vec::new(), 0, 0, false);
    for (at, character) in text.char_indices() {
        match character {
            '\'' => is_quoted = !is_quoted,
            _ if is_quoted => {}
            ',' | ')' if depth == 0 => {
                items.push(text[start..at].trim().to_owned());
                start = at + 1;
                if character == ')' {
                    break;
                }
            }
            '(' | '[' => depth += 1,
            ')' | ']' => depth -= 1,
            _ => {}
        }
    }
    items
}

/// The text of each function, by its name with the schema.
fn functions() -> BTreeMap<String, String> {
    let name = |text: &str| Some(text.split_once("create or replace function ")?.1.split_once('(')?.0.to_owned());
    sources("migrations/functions").into_iter().map(|(path, text)| (name(&text).expect(&path), text)).collect()
}

#[test]
fn a_function_that_calls_itself_passes_every_argument() {
    let mut checked = 0;
    for (name, text) in functions() {
        let mut calls = lists(&text, &name);
        let declared = calls.remove(0);
        let inputs = declared.iter().filter(|one| !one.starts_with("out "));
        let inputs = Vec::from_iter(inputs.filter_map(|one| one.split(' ').next()));
        for call in &calls {
            assert_eq!(call.len(), inputs.len(), "{name} takes {inputs:?}, and calls itself with {call:?}");
        }
        if text.contains("if pg_collation_for") {
            let passed = Vec::from_iter(calls[0].iter().map(|one| one.trim_end_matches(" collate \"default\"")));
            assert_eq!(passed, inputs, "{name} must change nothing but the collation");
            checked += 1;
        }
    }
    assert!(checked > 30, "only {checked} functions reset their collation");
}

#[test]
fn a_short_way_passes_every_argument_to_its_full_way() {
    let functions = functions();
    let names =
        |declared: &[String]| Vec::from_iter(declared.iter().map(|one| one.split(' ').next().unwrap().to_owned()));
    for name in ["postrider.send_mail", "postrider.log_out_client"] {
        let full_way = format!("{name}_in_full");
        let passed = &lists(&functions[name], &full_way)[0];
        assert_eq!(*passed, names(&lists(&functions[name], name)[0]));
        assert_eq!(*passed, names(&lists(&functions[&full_way], &full_way)[0]));
    }
}

#[test]
fn rust_names_the_arguments_of_a_function_that_takes_several() {
    let (functions, mut checked) = (functions(), 0);
    for (path, source) in sources("src") {
        let starts = Vec::from_iter(source.match_indices("postrider").map(|(at, _)| &source[at..]));
        for name in functions.keys().filter(|name| starts.iter().any(|start| start.starts_with(*name))) {
            // Each call parses this one anew, so it has no names. Its two arguments differ in type.
            if name == "postrider.call_with_json" {
                continue;
            }
            // Examples in messages bind nothing and read no column.
            let has_values = |call: &Vec<String>| call.iter().any(|one| one.contains('$') || one.starts_with("d."));
            for call in lists(&source, name).into_iter().filter(|call| call.len() > 1 && has_values(call)) {
                assert!(
                    call.iter().all(|one| one.split(' ').nth(1) == Some("=>")),
                    "{path} calls {name} with {call:?}"
                );
                checked += 1;
            }
        }
    }
    assert!(checked > 10, "only {checked} calls were found");
}
