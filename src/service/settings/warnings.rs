//! Names settings that do not count as their writer may have meant. The settings file and the environment share these
//! checks. No warning repeats a value, which may be a password.

use std::collections::BTreeMap;

use clap::Command;

use super::admin_accounts;
use super::clean::{trim_whitespace_and_bom, unquote};
use super::key_variables::INLINE_KEY_VARIABLES;

/// The beginning of the names of Postrider's own variables.
pub const VARIABLE_PREFIX: &str = "POSTRIDER_";
/// The secrets of receivers have names of the operator's choice.
pub const SECRET_VARIABLE_PREFIX: &str = "POSTRIDER_SECRET_";
/// Only commands read these, but a host may share its environment with them.
pub const COMMAND_ONLY_VARIABLES: [&str; 12] = [
    "DATA",
    "DATABASE",
    "IN_CONTAINER",
    "JWKS_URI",
    "KEY_ALGORITHM",
    "LOG",
    "LOG_FORMAT",
    "OPERATOR",
    "PG_BIN",
    "PUBLIC_LISTEN",
    "SETTINGS",
    "WITHOUT_IDENTITY",
];

/// The variables of the command and its subcommands, and those that hold keys or admin accounts.
pub fn known_variables(command: &Command) -> Vec<String> {
    let here = command.get_arguments().filter_map(|argument| Some(argument.get_env()?.to_str()?.to_owned()));
    let keys = INLINE_KEY_VARIABLES.map(|(name, ..)| name.to_owned());
    here.chain(command.get_subcommands().flat_map(known_variables))
        .chain(keys)
        .chain([admin_accounts::VARIABLE.to_owned()])
        .collect()
}

/// A warning if the writer of this value may have meant something else.
pub fn check_value(value: &str) -> Option<&'static str> {
    let is_quoted = unquote(value) != value;
    let names_a_variable = value.contains("${") || value.contains("$(") || value.starts_with('$');
    if !is_quoted && (value.contains(" #") || value.contains("\t#")) {
        Some("and its # is a part of the value; quote the value, or move the comment to a line of its own")
    } else if !is_quoted && value.starts_with(['"', '\'']) && value.matches(['"', '\'']).count() == 1 {
        Some("and its quote is not closed")
    } else if names_a_variable && !value.starts_with('\'') {
        Some("and its $ is not expanded")
    } else {
        None
    }
}

/// Warnings about the environment of this process. `is_replaced` says that a variable's value is not used.
pub fn check_environment(command: &Command, is_replaced: impl Fn(&str) -> bool) -> Vec<String> {
    let all = std::env::vars_os().filter_map(|(name, value)| name.into_string().ok().zip(value.into_string().ok()));
    check_variables(&all.filter(|(name, _)| !is_replaced(name)).collect(), &known_variables(command))
}

fn check_variables(all: &BTreeMap<String, String>, known: &[String]) -> Vec<String> {
    // Kubernetes describes each service with NAME_SERVICE_HOST, NAME_SERVICE_PORT… and NAME_PORT….
    let services: Vec<&str> = all.keys().filter_map(|name| name.strip_suffix("SERVICE_HOST")).collect();
    let is_kubernetes_variable = |name: &str| {
        let mut rests = services.iter().filter_map(|service| name.strip_prefix(service));
        rests.any(|rest| ["SERVICE_HOST", "SERVICE_PORT", "PORT"].iter().any(|start| rest.starts_with(start)))
    };
    let warning = |(name, value): (&String, &String)| {
        let value = trim_whitespace_and_bom(value);
        if known.contains(name) {
            return check_value(value).map(|warning| format!("the environment sets {name}, {warning}"));
        }
        let usual = name.to_ascii_uppercase().replace(['-', '.'], "_");
        let is_for_others = usual.starts_with(SECRET_VARIABLE_PREFIX)
            || COMMAND_ONLY_VARIABLES.contains(&name.strip_prefix(VARIABLE_PREFIX).unwrap_or(""));
        if !usual.starts_with(VARIABLE_PREFIX) || is_for_others || is_kubernetes_variable(name) || value.is_empty() {
            return None;
        }
        let advice =
            closest_variable(&usual, known).map(|meant| format!("; did you mean {meant}?")).unwrap_or_default();
        Some(format!("the environment sets {name}, which is no setting of Postrider and is ignored{advice}"))
    };
    all.iter().filter_map(warning).collect()
}

/// The variable that `name` is without the prefix, or else the one that shares the longest start of four letters or
/// more with it.
fn closest_variable<'a>(name: &str, known: &'a [String]) -> Option<&'a String> {
    let shared =
        |candidate: &String| candidate.bytes().zip(name.bytes()).take_while(|(left, right)| left == right).count();
    let alike = known.iter().filter(|candidate| shared(candidate) >= VARIABLE_PREFIX.len() + 4);
    // A name such as SEAL_KEY_FILE means SEAL_KEYS, which takes files, and not SEAL_KEY.
    let best = alike.max_by_key(|candidate| (shared(candidate), candidate.ends_with('S')));
    known.iter().find(|candidate| name.strip_prefix(VARIABLE_PREFIX) == Some(candidate)).or(best)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::service::settings::variables::host_command;

    fn warnings_for(lines: &str) -> String {
        let all =
            lines.lines().filter_map(|line| line.split_once('=')).map(|(name, value)| (name.into(), value.into()));
        check_variables(&all.collect(), &known_variables(&host_command())).concat()
    }

    #[test]
    fn a_suspicious_variable_is_reported_without_its_value() {
        for (line, expected) in [
            ("POSTRIDER_SMTP_URL=hunter2", "ignored; did you mean POSTRIDER_SMTP_URLS?"),
            ("POSTRIDER_DATABASE_URL=hunter2", "ignored; did you mean DATABASE_URL?"),
            ("POSTRIDER_SEAL_KEY_FILE=hunter2", "ignored; did you mean POSTRIDER_SEAL_KEYS?"),
            ("postrider_mail_from=hunter2", "ignored; did you mean POSTRIDER_MAIL_FROM?"),
            ("POSTRIDER_PORT=hunter2", "POSTRIDER_PORT, which is no setting"),
            ("POSTRIDER_SERVICE_NAME=hunter2 # ask Ida", "POSTRIDER_SERVICE_NAME, and its # is"),
            ("POSTRIDER_SMTP_URLS=smtps://a:${hunter2}@b", "POSTRIDER_SMTP_URLS, and its $ is not"),
        ] {
            let found = warnings_for(line);
            assert!(found.contains(expected) && !found.contains("hunter2"), "{line}: {found}");
        }
    }

    #[test]
    fn the_variables_of_kubernetes_commands_and_other_programs_get_no_warning() {
        let lines = "POSTRIDER_SERVICE_HOST=a\nPOSTRIDER_SERVICE_PORT_HTTP=1\nPOSTRIDER_PORT=a\nPOSTRIDER_PORT_8642_TCP_ADDR=a
POSTRIDER_EU_SERVICE_HOST=a\nPOSTRIDER_EU_PORT=a\nPOSTRIDER_SECRET_OKTA=${a}\nPOSTRIDER_LOG=info\nPOSTRIDER_UNSET=\nOTHER=a # b
POSTRIDER_SERVICE_NAME=\"Mill # 1\"";
        assert_eq!(warnings_for(lines), "");
    }
}
