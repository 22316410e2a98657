//! Tests that the program accepts every command in the documentation. tests/program/suggestions.rs runs those in its
//! messages.
#![allow(clippy::unwrap_used, clippy::panic)]

use std::fs;
use std::path::{Path, PathBuf};

use clap::Parser;
use clap::error::ErrorKind;

use super::Arguments;

/// The files at and below these paths of the repository.
fn list_files(paths: &[&str]) -> Vec<PathBuf> {
    let root = Path::new(env!("CARGO_MANIFEST_DIR"));
    let mut files = Vec::new();
    let mut paths = Vec::from_iter(paths.iter().map(|path| root.join(path)));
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
fn split_shell_words(line: &str) -> Vec<String> {
    let mut words = vec![String::new()];
    let mut quote = None;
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
    for page in list_files(&["README.md", "docs"]) {
        for line in shell_lines(&fs::read_to_string(&page).unwrap()) {
            if line.starts_with("postrider ") {
                let parsed = Arguments::try_parse_from(split_shell_words(&line));
                parsed.unwrap_or_else(|error| panic!("{}: {line}\n{error}", page.display()));
                commands += 1;
            }
        }
    }
    assert!(commands > 60, "{commands}");
}

#[test]
fn every_command_that_the_documentation_names_in_a_sentence_has_only_words_and_flags_that_the_program_knows() {
    let mut commands = 0;
    let mut wrong = Vec::new();
    for page in list_files(&["README.md", "docs"]) {
        let text = fs::read_to_string(&page).unwrap().replace('\n', " ");
        for command in text.split(" `postrider ").skip(1).filter_map(|rest| rest.split('`').next()) {
            // A sentence may name a command without its values.
            let is_wrong = |error: &clap::Error| {
                matches!(
                    error.kind(),
                    ErrorKind::UnknownArgument | ErrorKind::InvalidSubcommand | ErrorKind::ArgumentConflict
                )
            };
            let refused =
                Arguments::try_parse_from(split_shell_words(&format!("postrider {command}"))).err().filter(is_wrong);
            wrong.extend(refused.map(|error| format!("{}: {command}\n{error}", page.display())));
            commands += 1;
        }
    }
    assert!(commands > 30 && wrong.is_empty(), "{commands} commands\n{}", wrong.join("\n"));
}
