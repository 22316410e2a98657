//! Generates the tables of settings and flags in docs/cli.md.
#![allow(clippy::unwrap_used, clippy::panic)]

#[path = "../../../../tests/program/manual/generated.rs"]
mod generated;

use clap::{Arg, Args, Command, CommandFactory};
use postrider::Settings;

use self::generated::{check_page, to_markdown};
use super::Arguments;

/// A setting's meaning is the first sentences of its help, until they are this long.
const MIN_MEANING_LENGTH: usize = 60;

#[test]
fn the_manual_has_the_current_settings_and_flags() {
    let program = Arguments::command();
    let serve = program.find_subcommand("serve").unwrap();
    let mut tables = Vec::new();
    check_page("docs/cli.md", |table| {
        tables.push(table.to_owned());
        match table {
            "settings" => settings_tables(program.get_arguments().chain(serve.get_arguments())),
            "flags" => flags_table(&program, serve),
            _ => panic!("there is no table of {table}"),
        }
    });
    assert_eq!(tables, ["settings", "flags"]);
}

/// One table for each heading of `serve --help`.
fn settings_tables<'a>(settings: impl Iterator<Item = &'a Arg>) -> String {
    let rows = settings.map(|setting| (setting.get_help_heading().unwrap_or("General"), setting_row(setting)));
    let table = |(heading, rows): (&str, Vec<String>)| {
        format!(
            "### {heading}\n\n| flag and variable | default | meaning |\n| --- | --- | --- |\n{}\n",
            rows.join("\n")
        )
    };
    Vec::from_iter(group(rows).into_iter().map(table)).join("\n")
}

fn setting_row(setting: &Arg) -> String {
    let takes_value = setting.get_action().takes_values();
    let flag = match setting.get_value_names().filter(|_| takes_value) {
        Some(names) => format!("--{} {}", setting.get_long().unwrap(), names[0].replace('|', "\\|")),
        None => format!("--{}", setting.get_long().unwrap()),
    };
    let variable = setting.get_env().map_or_else(|| "no variable".to_owned(), |name| format!("`{}`", name.display()));

    let help = setting.get_help().unwrap().to_string();
    let sentences = Vec::from_iter(help.trim_end_matches('.').split(". "));
    let value = setting.get_default_values().first().filter(|value| !value.is_empty());
    let default = match (value, sentences.iter().find_map(|sentence| sentence.strip_prefix("Default: "))) {
        _ if !takes_value => "off".to_owned(),
        (Some(value), _) => format!("`{}`", value.display()),
        (None, words) => to_markdown(words.unwrap_or("none")),
    };

    let mut meaning = String::new();
    for sentence in sentences.iter().filter(|sentence| !sentence.starts_with("Default: ")) {
        if meaning.len() < MIN_MEANING_LENGTH {
            meaning.extend([sentence, ". "]);
        }
    }
    format!("| `{flag}`<br>{variable} | {default} | {}|", to_markdown(&meaning))
}

/// Commands with the same flags share a row.
fn flags_table(program: &Command, serve: &Command) -> String {
    let mut commands = Vec::new();
    for command in program.get_subcommands() {
        collect_flags(command, command.get_name(), serve, &mut commands);
    }
    commands.retain(|(flags, _)| !flags.is_empty());
    let rows = group(commands).into_iter().map(|(flags, names)| format!("| {} | {flags} |", names.join(", ")));
    format!("| command | flags |\n| --- | --- |\n{}", Vec::from_iter(rows).join("\n"))
}

/// Adds the flags and the name of each command at or below `command`.
fn collect_flags(command: &Command, path: &str, serve: &Command, commands: &mut Vec<(String, String)>) {
    for inner in command.get_subcommands().filter(|inner| !inner.is_hide_set()) {
        collect_flags(inner, &format!("{path} {}", inner.get_name()), serve, commands);
    }

    let has = |command: &Command, flag: &Arg| command.get_arguments().any(|other| other.get_id() == flag.get_id());
    let settings = Settings::augment_args(Command::new("settings"));
    let takes_all_settings = settings.get_arguments().all(|setting| has(command, setting));
    let mut flags = Vec::new();
    for flag in command.get_arguments().filter(|flag| !flag.is_positional() && !flag.is_hide_set()) {
        if takes_all_settings && has(serve, flag) {
            continue;
        }
        let aliases = flag.get_visible_aliases().into_iter().flatten();
        let names = flag.get_long().into_iter().chain(aliases).map(|name| format!("`--{name}`"));
        flags.push(Vec::from_iter(names).join(" or "));
    }
    commands.push((flags.join(", "), format!("`{path}`")));
}

/// Groups the values by their keys, in the order of each key's first value.
fn group<K: PartialEq>(pairs: impl IntoIterator<Item = (K, String)>) -> Vec<(K, Vec<String>)> {
    let mut groups: Vec<(K, Vec<String>)> = Vec::new();
    for (key, value) in pairs {
        match groups.iter_mut().find(|(known, _)| *known == key) {
            Some((_, values)) => values.push(value),
            None => groups.push((key, vec![value])),
        }
    }
    groups
}
