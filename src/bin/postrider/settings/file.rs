//! The settings file: lines such as `POSTRIDER_LISTEN=127.0.0.1:8642`, as systemd, Docker and shells take them. Each
//! line that is meant for Postrider is obeyed, refused or named in a warning. No message repeats a value, which may be
//! a password.

use std::collections::{HashMap, HashSet};
use std::ffi::OsStr;
use std::path::Path;
use std::sync::OnceLock;

use clap::Command;
use clap::builder::Resettable;
use postrider::internal::text_file::{self, SMALL};
use postrider::keys::text_file::shown;

use super::clean::{clean_variable_value, trim_whitespace_and_bom, unquote};
use super::warnings::{self, SECRET_VARIABLE_PREFIX, VARIABLE_PREFIX};
use super::{map_arguments, with_default};
use crate::failure::{Exit, Failure};

/// The variables that only repeated a line of the file when the process started, as under systemd's `EnvironmentFile`.
/// They must not hide later changes of the file.
static VARIABLES_COPIED_FROM_FILE: OnceLock<HashSet<String>> = OnceLock::new();

/// A line that cannot be used.
#[derive(Debug, PartialEq, thiserror::Error)]
enum ParseLineError {
    #[error("line {0} is not NAME=value with a name of letters, digits and _")]
    NoName(usize),
    #[error("the quote that begins in line {0} is not closed: end the value with the same quote")]
    OpenQuote(usize),
    #[error("line {0} sets {1}, which is no setting of Postrider")]
    Unknown(usize, String),
    #[error("line {0} sets {1}: the secret of a receiver has to be in the environment or in the folder of --secrets")]
    Secret(usize, String),
}

/// How to treat the secrets of receivers. They have to be in the environment of the service.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum SecretLinePolicy {
    Refused,
    /// systemd reads the file too, and passes them on.
    Ignored,
}

#[derive(Debug, Default)]
struct ParsedSettingsFile {
    /// By variable: the text after `=`.
    raw_values: HashMap<String, String>,
    warnings: Vec<String>,
}

/// The result of reading the file, besides the defaults.
#[derive(Debug, Default)]
pub(super) struct AppliedSettingsFile {
    /// By variable: the value of each line that no variable hides.
    pub(super) lines: HashMap<String, String>,
    pub(super) warnings: Vec<String>,
}

/// Makes each setting of the file a default. Environment variables and flags take precedence.
pub(super) fn apply_as_defaults(
    command: Command,
    path: &Path,
    secrets: SecretLinePolicy,
) -> Result<(Command, AppliedSettingsFile), Failure> {
    let refused = || {
        let message = format!("cannot use the settings file {}", shown(path).display());
        Failure::new(Exit::Usage, message)
            .advise("write a line such as POSTRIDER_LISTEN=127.0.0.1:8642 for each setting")
    };
    let text = text_file::read(path, SMALL).map_err(|error| refused().because(&error.problem))?;
    let known_variables = warnings::known_variables(&command);
    let ParsedSettingsFile { raw_values, mut warnings } =
        parse(&text, &known_variables, secrets).map_err(|problem| refused().because(&problem))?;

    let env_value = |name: &str| std::env::var(name).ok().filter(|value| !value.trim().is_empty());
    let env_repeats_file = |name: &str| env_value(name).is_some_and(|value| is_same_value(&value, &raw_values[name]));
    // The first reading fills the cell below, so only a reload warns of lines that the environment overrides.
    if let Some(copied_variables) = VARIABLES_COPIED_FROM_FILE.get() {
        let overridden = raw_values
            .keys()
            .filter(|name| !copied_variables.contains(*name) && env_value(name).is_some() && !env_repeats_file(name));
        warnings.extend(overridden.map(|name| format!("{name} has no effect, because the environment sets it too")));
    }
    let copied_variables = VARIABLES_COPIED_FROM_FILE
        .get_or_init(|| raw_values.keys().filter(|name| env_repeats_file(name)).cloned().collect());

    let command = map_arguments(command, &|argument| {
        let Some(name) = argument.get_env().and_then(OsStr::to_str).map(str::to_owned) else { return argument };
        // A variable that was copied from the file at the start must not hide the file's current value.
        let argument = if copied_variables.contains(&name) { argument.env(Resettable::Reset) } else { argument };
        match raw_values.get(&name).and_then(|text| clean_variable_value(&argument, OsStr::new(strip_comment(text)))) {
            Some(value) => with_default(argument, [value]),
            // Unlike other empty settings, this one does not count as unset: see `CommandDatabase`.
            None if name == "DATABASE_URL" && raw_values.contains_key(&name) => with_default(argument, ["".into()]),
            None => argument,
        }
    });

    let lines = raw_values.iter().filter(|(name, _)| copied_variables.contains(*name) || env_value(name).is_none());
    let lines = lines.map(|(name, text)| (name.clone(), strip_comment(text).to_owned())).collect();
    let warnings = warnings.iter().map(|warning| format!("{}: {warning}", path.display())).collect();
    Ok((command, AppliedSettingsFile { lines, warnings }))
}

/// Whether a variable has the text of a line. Readers of the file differ in what they do with quotes, backslashes,
/// white space and comments.
fn is_same_value(variable: &str, raw_value: &str) -> bool {
    let bare = |text: &str| text.replace(|c: char| c.is_whitespace() || "\"'\\".contains(c), "");
    [raw_value, strip_comment(raw_value)].into_iter().any(|text| bare(text) == bare(variable))
}

fn parse(text: &str, known: &[String], secrets: SecretLinePolicy) -> Result<ParsedSettingsFile, ParseLineError> {
    let mut settings = ParsedSettingsFile::default();
    let mut open_quote_line = None;
    let mut lines = (1..).zip(text.lines().map(trim_whitespace_and_bom));
    while let Some((number, line)) = lines.next() {
        if line.is_empty() || line.starts_with(['#', ';']) {
            continue;
        }

        // A backslash at the end of a line continues the setting on the next line.
        let mut line = line.to_owned();
        while strip_comment(&line).ends_with('\\') {
            let next = lines.next().map_or("", |(_, next)| next);
            let start = strip_comment(&line).trim_end_matches(|c: char| c == '\\' || c.is_whitespace());
            line = format!("{start} {next}");
        }

        let Some((name, start)) = split_setting(&line) else {
            return Err(open_quote_line.map_or(ParseLineError::NoName(number), ParseLineError::OpenQuote));
        };
        let whole = read_to_closing_quote(start, &mut lines, known);
        let raw_value = whole.as_deref().unwrap_or(start);
        open_quote_line = open_quote(raw_value).map(|_| number);

        let mut warn = |warning: &str| settings.warnings.push(format!("line {number} sets {name}, {warning}"));
        if known.contains(&name) {
            warnings::check_value(strip_comment(raw_value)).into_iter().for_each(&mut warn);
            let earlier = settings.raw_values.get(&name).map(|earlier| unquote(strip_comment(earlier)));
            if earlier.is_some_and(|earlier| !earlier.is_empty() && earlier != unquote(strip_comment(raw_value))) {
                warn("which replaces an earlier line");
            }
            settings.raw_values.insert(name, raw_value.to_owned());
        } else if name.starts_with(SECRET_VARIABLE_PREFIX) {
            if secrets == SecretLinePolicy::Refused {
                return Err(ParseLineError::Secret(number, name));
            }
        } else if name.starts_with(VARIABLE_PREFIX) {
            return Err(ParseLineError::Unknown(number, name));
        } else if let Some(meant) = known.iter().find(|variable| is_misspelling_of(&name, variable)) {
            warn(&format!("which is ignored; did you mean {meant}?"));
        } else if is_library_variable(&name) && std::env::var_os(&name).is_none() {
            warn("which has no effect in this file; set it in the environment");
        }
    }
    Ok(settings)
}

/// The variable of a line, and the text after `=`.
fn split_setting(line: &str) -> Option<(String, &str)> {
    let (name, raw_value) = line.split_once('=')?;
    Some((parse_variable_name(name)?, raw_value))
}

/// The quote that a value begins with, if it has no second one.
fn open_quote(raw_value: &str) -> Option<char> {
    let is_open = |quote: &char| raw_value.trim_start().strip_prefix(*quote).is_some_and(|rest| !rest.contains(*quote));
    ['"', '\''].into_iter().find(is_open)
}

/// Takes the further lines of a quoted value, such as a key in PEM, and returns the whole value. It takes none if a
/// setting of Postrider is among them, because a forgotten quote must not hide one.
fn read_to_closing_quote<'a>(
    start: &str,
    lines: &mut (impl Iterator<Item = (usize, &'a str)> + Clone),
    known: &[String],
) -> Option<String> {
    let quote = open_quote(start)?;
    let is_setting = |line: &str| {
        split_setting(line).is_some_and(|(name, _)| name.starts_with(VARIABLE_PREFIX) || known.contains(&name))
    };

    let mut ahead = lines.clone();
    let mut whole = start.to_owned();
    while open_quote(&whole) == Some(quote) {
        let (_, line) = ahead.next().filter(|(_, line)| !is_setting(line))?;
        whole.extend(["\n", line]);
    }

    let value = strip_comment(&whole);
    if unquote(value) == value {
        return None;
    }
    *lines = ahead;
    Some(whole)
}

/// The variable that the text before `=` stands for, in any case and after a shell's `export`.
fn parse_variable_name(text: &str) -> Option<String> {
    let ([name] | ["export", name]) = *text.split_whitespace().collect::<Vec<_>>() else { return None };
    let is_name = name.chars().all(|c| c.is_ascii_alphanumeric() || c == '_');
    is_name.then(|| name.to_ascii_uppercase())
}

/// Whether the database driver or TLS reads this variable. A key in base64 on a line of its own can look like one, with
/// its padding as the `=`, but it is longer.
fn is_library_variable(name: &str) -> bool {
    name.len() <= 24 && ["PG", "SSL_CERT_"].iter().any(|start| name.starts_with(start))
}

/// Whether `name` is the setting `known` without its prefix, or with a misspelt one.
fn is_misspelling_of(name: &str, known: &str) -> bool {
    let start = known.strip_prefix(VARIABLE_PREFIX).and_then(|rest| name.strip_suffix(rest));
    start.is_some_and(|start| start.is_empty() || start.starts_with("POS") && !start.starts_with("POSTGRES"))
}

/// Takes off a comment: all from a `#` after the closing quote, or from one with white space on both sides.
fn strip_comment(text: &str) -> &str {
    let starts_comment = |at: &usize| {
        let before = &text[..*at];
        let after = &text[at + 1..];
        match before.trim() {
            quoted if quoted.starts_with(['"', '\'']) => unquote(quoted) != quoted,
            _ => before.ends_with(char::is_whitespace) && after.chars().next().is_none_or(char::is_whitespace),
        }
    };
    text[..text.match_indices('#').map(|(at, _)| at).find(starts_comment).unwrap_or(text.len())].trim()
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The value of `POSTRIDER_NAME` and the warnings, or the refusal.
    fn describe_parsed(text: &str) -> String {
        match parse(text, &["POSTRIDER_NAME".to_owned()], SecretLinePolicy::Refused) {
            Ok(ParsedSettingsFile { raw_values: typed, warnings }) => {
                let value = typed.get("POSTRIDER_NAME").map(|typed| unquote(strip_comment(typed)));
                format!("[{}] {}", value.unwrap_or("unset"), warnings.concat())
            }
            Err(problem) => problem.to_string(),
        }
    }

    #[test]
    fn common_line_syntaxes_are_accepted() {
        for text in [
            "# a\n; b\n\nexport POSTRIDER_NAME = Old Mill\nOTHER=a=b",
            "export\tPOSTRIDER_NAME='Old Mill'",
            "postrider_name=Old Mill",
            "POSTRIDER_NAME=Old Mill # a comment",
            "POSTRIDER_NAME=\"Old Mill\" #it's a comment",
            "POSTRIDER_NAME=Old\\\n  Mill",
            "OTHER=a \\ \\\n\nPOSTRIDER_NAME=Old Mill",
            "# a comment in C:\\\nPOSTRIDER_NAME=Old Mill",
            "POSTRIDER_NAME= # none yet\nPOSTRIDER_NAME=Old Mill",
            "OTHER=a\n\u{feff}# a second file\n\u{feff}POSTRIDER_NAME=Old Mill",
            "OTHER=\"a\nb\"\nPOSTRIDER_NAME=Old Mill",
        ] {
            assert_eq!(describe_parsed(text), "[Old Mill] ", "{text}");
        }
        assert_eq!(describe_parsed("POSTRIDER_NAME=\"Mill # 1\""), "[Mill # 1] ");
        assert_eq!(describe_parsed("POSTRIDER_NAME=C# Mill"), "[C# Mill] ");
    }

    #[test]
    fn a_quoted_value_may_have_several_lines_but_never_hides_a_setting() {
        assert_eq!(describe_parsed("POSTRIDER_NAME=\"a\n\n# b\nAAE=\nc\" # d\nOTHER=e"), "[a\n\n# b\nAAE=\nc] ");
        assert_eq!(describe_parsed("POSTRIDER_NAME='{\n\"a\": 1\n}'"), "[{\n\"a\": 1\n}] ");
        assert_eq!(describe_parsed("OTHER=\"a\nPOSTRIDER_NAME=Old Mill\nMORE=b\""), "[Old Mill] ");
        assert!(describe_parsed("POSTRIDER_NAME=\"a\nOTHER=\"b\"").ends_with("its quote is not closed"));
        assert!(
            describe_parsed("\nPOSTRIDER_NAME=\"a\nb").starts_with("the quote that begins in line 2 is not closed")
        );
    }

    #[test]
    fn a_suspicious_line_is_reported_without_its_value() {
        for (text, expected) in [
            ("POSTRIDER_NAME=Mill #1", "[Mill #1] line 1 sets POSTRIDER_NAME, and its # is"),
            ("POSTRIDER_NAME=\"Mill", "[\"Mill] line 1 sets POSTRIDER_NAME, and its quote"),
            ("POSTRIDER_NAME=${MILL}", "[${MILL}] line 1 sets POSTRIDER_NAME, and its $"),
            ("POSTRIDER_NAME=a\nPOSTRIDER_NAME=b", "[b] line 2 sets POSTRIDER_NAME, which replaces"),
            ("name=hunter2", "[unset] line 1 sets NAME, which is ignored; did you mean POSTRIDER_NAME?"),
            ("POSTRIDR_NAME=hunter2", "[unset] line 1 sets POSTRIDR_NAME, which is ignored"),
            ("PGSSLPASSWORD=hunter2", "[unset] line 1 sets PGSSLPASSWORD, which has no effect"),
            ("OTHER=a\\\nb\nPOSTRIDER_NAME", "line 3 is not NAME=value"),
            ("POSTRIDER_NAME: https://a/?b=hunter2", "line 1 is not NAME=value"),
            ("postrider-name=hunter2", "line 1 is not NAME=value with a name of letters, digits and _"),
            ("set POSTRIDER_NAME=hunter2", "line 1 is not NAME=value"),
            ("postrider_nam=hunter2", "line 1 sets POSTRIDER_NAM, which is no setting"),
            ("POSTRIDER_SECRET_OKTA=hunter2", "line 1 sets POSTRIDER_SECRET_OKTA: the secret"),
        ] {
            let found = describe_parsed(text);
            assert!(found.starts_with(expected) && !found.contains("hunter2"), "{text}: {found}");
        }
        assert_eq!(describe_parsed(&format!("pg{}=", "x".repeat(41))), "[unset] ");
        assert!(parse("POSTRIDER_SECRET_OKTA=hunter2", &[], SecretLinePolicy::Ignored).is_ok());
    }
}
