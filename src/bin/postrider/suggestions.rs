//! Completes the commands that messages suggest with the flags that chose this call's database.
//!
//! Without them, a copied command would find no database, or act on that of the environment. Variables
//! need no such help, because the next command gets them from the same shell.

use std::sync::OnceLock;

use clap::ArgMatches;
use clap::parser::ValueSource;
use url::Url;

use super::shell::shell_quote;

const COMMAND_PREFIX: &str = "`postrider ";
/// The commands that need nothing but a database. `serve` is missing, because it needs the user's other flags too.
const DATABASE_COMMANDS: [&str; 12] = [
    "admin-link",
    "audit",
    "clients",
    "deliveries",
    "doctor",
    "erase",
    "migrate",
    "scim",
    "streams",
    "test",
    "tokens",
    "webhooks",
];

static DATABASE_FLAGS: OnceLock<String> = OnceLock::new();

/// Notes the flags of this call that choose the database.
pub(super) fn store_database_flags(matches: &ArgMatches) {
    let flag = |id: &str| {
        let is_typed = matches.value_source(id) == Some(ValueSource::CommandLine);
        let value = matches.get_raw(id).filter(|_| is_typed)?.next_back()?.to_string_lossy();
        let value =
            if id == "database_url" && may_contain_password(&value) { "URL".to_owned() } else { shell_quote(&value) };
        Some(format!(" --{} {value}", id.replace('_', "-")))
    };
    DATABASE_FLAGS
        .get_or_init(|| ["settings", "database_url", "data", "pg_bin"].into_iter().filter_map(flag).collect());
}

/// The flags to append to a command, each with a space before it.
pub(super) fn database_flags() -> &'static str {
    DATABASE_FLAGS.get().map_or("", String::as_str)
}

/// Appends the flags to each command that `text` quotes between backticks.
pub(super) fn append_database_flags(text: &str) -> String {
    append_flags(text, database_flags())
}

fn append_flags(mut text: &str, flags: &str) -> String {
    let mut done = String::new();
    while let Some((before, rest)) = text.split_once(COMMAND_PREFIX) {
        let command;
        (command, text) = rest.split_at(command_length(rest));
        let is_for_database = command.split(' ').next().is_some_and(|name| DATABASE_COMMANDS.contains(&name));
        done.extend([
            before,
            COMMAND_PREFIX,
            command,
            if is_for_database && !command.ends_with("--help") { flags } else { "" },
        ]);
    }
    done + text
}

/// The bytes up to the closing backtick. One in a quoted argument, such as an owner's name, does not close.
fn command_length(command: &str) -> usize {
    let mut is_quoted = false;
    let mut is_escaped = false;
    let closes = |c: char| {
        is_quoted ^= c == '\'' && !is_escaped;
        is_escaped = c == '\\' && !is_quoted;
        c == '`' && !is_quoted
    };
    command.find(closes).unwrap_or(command.len())
}

/// False only for a URL that clearly has no password.
fn may_contain_password(url: &str) -> bool {
    let is_harmless = |name: &str| ["host", "port", "user", "dbname", "sslmode"].contains(&name);
    !Url::parse(url).is_ok_and(|url| {
        matches!(url.scheme(), "postgresql" | "postgres")
            && url.password().is_none()
            && !url[url::Position::BeforePath..].contains(['@', '#'])
            && url.query_pairs().all(|(name, _)| is_harmless(&name))
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_flags_go_to_the_end_of_each_command_that_needs_only_a_database() {
        let message = r"`postrider deliveries release --owner 'a'\''`b\'`, `postrider serve` or `postrider audit`.";
        let whole = message.replace(r"b\'`", r"b\' --data x`").replace("audit", "audit --data x");
        assert_eq!(append_flags(message, " --data x"), whole);
    }

    #[test]
    fn a_url_is_repeated_only_if_it_has_no_password() {
        for url in ["postgresql://idp@db/idp?sslmode=require", "postgres:///idp?host=/run/postgresql"] {
            assert!(!may_contain_password(url), "{url}");
        }
        let cut = ["postgresql://idp:12/34@db/idp", "postgresql://idp:12#34@db", "postgresql://idp:12?user=@db"];
        let other = ["postgresql://idp:pw@db", "postgresql://db?password=pw", "host=db password=pw", "idp:pw"];
        for url in cut.into_iter().chain(other) {
            assert!(may_contain_password(url), "{url}");
        }
    }
}
