//! Generates the lists in docs/errors.md. Each marker there names the kinds of one list, because the page sorts them by
//! their effect, which the channels decide.
#![allow(clippy::unwrap_used)]

#[path = "../../../tests/program/manual/generated.rs"]
mod generated;

use std::collections::BTreeSet;

use self::generated::{check_page, to_markdown};
use super::{KindRow, NO_STARTTLS};

#[test]
fn the_manual_explains_each_kind_that_is_stored() {
    let mut listed = Vec::new();
    check_page("docs/errors.md", |names| {
        listed.extend(names.split_whitespace().map(str::to_owned));
        names.split_whitespace().map(list_item).collect()
    });

    listed.sort_unstable();
    let stored = BTreeSet::from_iter(KindRow::all().filter(|row| row.kind != NO_STARTTLS).map(|row| row.kind.name()));
    assert_eq!(listed, Vec::from_iter(stored), "name each kind in one marker of docs/errors.md, and run `make manual`");
}

fn list_item(name: &str) -> String {
    let row = KindRow::all().find(|row| row.kind.name() == name);
    assert!(row.is_some(), "docs/errors.md names {name}, which is no kind of error");
    let row = row.unwrap();

    let mut text = row.kind.meaning().to_owned();
    if let Some(advice) = row.advice {
        text.extend(["; ", advice]);
    }
    if let Some(for_mail) = row.for_mail {
        text.extend([". For mail, ", for_mail]);
    }
    format!("- `{name}`: {}.\n", to_markdown(&text))
}
