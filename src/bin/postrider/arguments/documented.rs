//! Tests that the program accepts every command in the documentation and in its own messages.
#![allow(clippy::unwrap_used, clippy::panic)]

use std::fs;
use std::path::{Path, PathBuf};

use clap::Parser;
use clap::error::ErrorKind;

use super::Arguments;

/// The files at and below these paths of the repository.
fn files(paths: &[&str]) -> Vec<PathBuf> {
    let root = Path::new(env!("CARGO_MANIFEST_DIR"));
    let (mut files, mut paths) = (Vec::new(), Vec::from_iter(paths.iter().map(|path| root.join(path))));
    while let Some(path) = paths.pop() {
        if path.is_dir() {
            paths.extend(fs::read_dir(path).unwrap().map(|entry| entry.unwrap().path()));
        } else if path.extension().is_none_or(|end| end != "png") {
            files.push(path);
        }
    }
    files
}

/// The lines of all blocks marked `sh`, with continued lines joined.
fn shell_lines(page: &str) -> Vec<String> {
    let text = page.replace("\\\n", " ");
    let blocks = text.split("```sh\n").skip(1).filter_map(|block| block.split("```").next());
    blocks.flat_map(str::lines).map(|line| line.trim().to_owned()).collect()
}

/// Splits a line as a shell does, up to the end of the command. It knows plain and quoted words, which is all that the
/// documentation uses.
fn words(line: &str) -> Vec<String> {
    let (mut words, mut quote) = (vec![String::new()], None);
    for c in line.chars() {
        match (quote, c) {
            (None, '#' | '>' | '<' | '|' | '&') if words.last().unwrap().is_empty() => break,
            (None, ' ') => words.push(String::new()),
            (None, '"' | '\'') => quote = Some(c),
            (Some(open), _) if c == open => quote = None,
            _ => words.last_mut().unwrap().push(c),
        }
    }
    words.retain(|word| !word.is_empty());
    words
}

#[test]
fn every_command_of_the_documentation_is_one_that_the_program_takes() {
    let mut commands = 0;
    for page in files(&["README.md", "docs"]) {
        for line in shell_lines(&fs::read_to_string(&page).unwrap()) {
            if line.starts_with("postrider ") {
                let parsed = Arguments::try_parse_from(words(&line));
                parsed.unwrap_or_else(|error| panic!("{}: {line}\n{error}", page.display()));
                commands += 1;
            }
        }
    }
    assert!(commands > 60, "{commands}");
}

/// The commands that a text quotes between backticks or as `<code>`, with a digit for each `{placeholder}`.
fn quoted_commands(text: &str) -> Vec<String> {
    let text = text.replace("\\\n", " ").replace("<code>", "`").replace("</code>", "`").replace("\n///", " ");
    let quoted = text.split("`postrider ").skip(1).filter_map(|rest| rest.split('`').next());
    let filled = |command: &str| {
        let parts = command
            .split('{')
            .map(|part| part.rsplit_once('}').map_or(part.to_owned(), |(_, rest)| format!("1{rest}")));
        format!("postrider {}", parts.collect::<String>().replace('\n', " "))
    };
    quoted.map(filled).collect()
}

#[test]
fn every_command_that_a_message_suggests_has_only_words_and_flags_that_the_program_knows() {
    let (mut commands, mut wrong) = (0, Vec::new());
    let sources = files(&["README.md", "docs/runbooks", "migrations/functions", "ops", "src", "templates"]);
    for file in sources.iter().filter(|file| !file.ends_with("documented.rs")) {
        for command in quoted_commands(&fs::read_to_string(file).unwrap()) {
            // A text may name a command without its values, or have a placeholder for a value or for a verb.
            let is_wrong = |error: &clap::Error| match error.kind() {
                ErrorKind::UnknownArgument | ErrorKind::InvalidSubcommand => !error.to_string().contains("'1"),
                ErrorKind::ArgumentConflict => true,
                _ => false,
            };
            let refused = Arguments::try_parse_from(words(&command)).err().filter(is_wrong);
            wrong.extend(refused.map(|error| format!("{}: {command}\n{error}", file.display())));
            commands += 1;
        }
    }
    assert!(commands > 60 && wrong.is_empty(), "{commands} commands\n{}", wrong.join("\n"));
}
