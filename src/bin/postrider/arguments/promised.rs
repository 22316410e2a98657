//! Tests that the program still has every command, flag, flag value and environment variable of the last release.
//! `tests/program/upgrade/names.rs` describes how these names are recorded.
#![allow(clippy::unwrap_used)]

use std::collections::BTreeSet;

use clap::{Arg, Command, CommandFactory};

use super::Arguments;
use support::releases::{Part, keep_names, promised};

#[test]
fn a_host_warns_of_no_variable_that_a_command_reads() {
    use postrider::internal::settings::warnings::{COMMAND_ONLY_VARIABLES, VARIABLE_PREFIX, known_variables};
    let serve_variables = known_variables(&<postrider::Settings as clap::Args>::augment_args(Command::new("serve")));
    let mut others = known_variables(&Arguments::command());
    others.retain(|name| {
        !serve_variables.contains(name) && !["DATABASE_URL", "POSTRIDER_DATABASE_TIMEOUT"].contains(&&**name)
    });
    others
        .retain(|name| name.strip_prefix(VARIABLE_PREFIX).is_some_and(|rest| !COMMAND_ONLY_VARIABLES.contains(&rest)));
    assert!(others.is_empty(), "add {others:?} to COMMAND_ONLY_VARIABLES");
}

#[test]
fn the_names_of_the_last_release_are_still_there() {
    let names = command_line_names();
    let missing: Vec<_> = promised(Part::CommandLine).difference(&names).cloned().collect();
    assert_eq!(missing, [""; 0], "names of the last release are gone");
    keep_names(Part::CommandLine, &names);
}

/// The commands, flags, flag values and environment variables of this release. Hidden commands and aliases are left
/// out, because they are not promised.
fn command_line_names() -> BTreeSet<String> {
    let mut names = BTreeSet::new();
    let mut program = Arguments::command();
    program.build();
    collect_names(&program, "postrider", &mut names);
    names
}

fn collect_names(command: &Command, path: &str, names: &mut BTreeSet<String>) {
    names.insert(path.to_owned());
    for argument in command.get_arguments() {
        names.extend(argument.get_env().map(|variable| variable.to_str().unwrap().to_owned()));
        for name in spellings(argument) {
            names.insert(format!("{path} {name}"));
            for word in argument.get_possible_values().iter().flat_map(|value| value.get_name_and_aliases()) {
                names.insert(format!("{path} {name}={word}"));
            }
        }
    }
    for inner in command.get_subcommands().filter(|inner| inner.get_name() != "help" && !inner.is_hide_set()) {
        for name in [inner.get_name()].into_iter().chain(inner.get_visible_aliases()) {
            collect_names(inner, &format!("{path} {name}"), names);
        }
    }
}

fn spellings(argument: &Arg) -> Vec<String> {
    if argument.is_positional() {
        return vec![format!("<{}>", argument.get_index().unwrap())];
    }
    let long = argument.get_long().into_iter().chain(argument.get_visible_aliases().into_iter().flatten());
    let short = argument.get_short().into_iter().chain(argument.get_visible_short_aliases().into_iter().flatten());
    long.map(|name| format!("--{name}")).chain(short.map(|name| format!("-{name}"))).collect()
}
