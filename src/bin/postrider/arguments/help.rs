//! Shapes the help. `-h` fits one screen, and `--help` has everything.

use std::ffi::OsString;
use std::fmt::Write;

use clap::builder::styling::Style;
use clap::{Arg, Command, CommandFactory};

use super::Arguments;

/// The commands by task. clap has no headings for commands.
const COMMANDS: [(&str, &[&str]); 6] = [
    ("Try", &["demo", "dev", "mail"]),
    ("Set up and run", &["migrate", "serve", "keys", "tokens", "completions", "man"]),
    ("Manage receivers", &["webhooks", "clients", "streams", "scim"]),
    ("Send", &["test", "announce"]),
    ("Find and repair", &["deliveries", "history", "erase"]),
    ("Check", &["doctor", "health", "top", "audit"]),
];

/// The flags that a first `serve` needs, each in a few words.
const SETTINGS: [(&str, &[(&str, &str)]); 5] = [
    (
        "Start",
        &[
            ("database-url", "Your database. Default: a private PostgreSQL"),
            ("migrate", "Create or update the tables first"),
            ("settings", "Lines such as POSTRIDER_LISTEN=127.0.0.1:8642"),
            ("listen", "Admin page, API, metrics, health"),
            ("admin-credentials", "The file with the admin accounts"),
        ],
    ),
    (
        "E-mail",
        &[
            ("smtp-url", "The relay: smtps://user:password@host:465"),
            ("mail-from", "The default sender"),
            ("seal-key", "The key that your service seals mail with"),
        ],
    ),
    (
        "Webhooks",
        &[
            ("webhook-key", "The key that derives the endpoints' secrets"),
            ("private-network", "A private network that receivers may be in"),
        ],
    ),
    (
        "Logout, security events and provisioning",
        &[
            ("issuer", "The issuer of your ID tokens"),
            ("signing-key", "The private key that signs tokens"),
            ("ssf", "Send security events"),
            ("scim", "Provision accounts and groups"),
        ],
    ),
    ("History", &[("keep-succeeded", "Retention of successes"), ("keep-failed", "Retention of dead letters")]),
];

const MORE_OF_PROGRAM: &str = "Add -h to a command for its flags. --help has examples and exit codes.";
const MORE_OF_SERVE: &str = "--help lists all settings, with their environment variables.";
const MORE_OF_DOCTOR: &str = "It also takes all settings of serve. --help lists them.";

/// The program's definition, with the help that the words of this call ask for.
pub(crate) fn command(given: &[OsString]) -> Command {
    let program = with_direct_test(Arguments::command(), given);
    let (heading, commands) = (*program.get_styles().get_header(), commands(&program));
    if given.iter().any(|word| word == "--help") {
        let flags = format!("{heading}Options:{heading:#}\n{{options}}{{after-help}}");
        return program.help_template(format!("{{about}}\n\n{{usage-heading}} {{usage}}\n\n{commands}{flags}"));
    }
    let serve = program.find_subcommand("serve").cloned().unwrap_or_default();
    let settings = settings(&program, &serve);
    let is_of_serve = |argument: &Arg| serve.get_arguments().any(|of_serve| of_serve.get_id() == argument.get_id());
    program
        .help_template(format!("{{usage-heading}} {{usage}}\n\n{commands}{MORE_OF_PROGRAM}"))
        .mut_subcommand("serve", |serve| {
            serve.help_template(format!("{{about}}\n\n{{usage-heading}} {{usage}}\n\n{settings}{MORE_OF_SERVE}"))
        })
        .mut_subcommand("doctor", |doctor| {
            let shorter =
                |argument: Arg| if is_of_serve(&argument) { argument.hide_short_help(true) } else { argument };
            doctor.mut_args(shorter).after_help(MORE_OF_DOCTOR)
        })
}

/// `test email` takes the settings of `serve` only with `--direct`. Without it, a variable that `serve` would refuse must not fail
/// the command.
fn with_direct_test(program: Command, given: &[OsString]) -> Command {
    let is_direct = given.iter().any(|word| word == "--direct");
    let adapt = |argument: Arg| match argument.get_id().as_str() {
        "to" | "page" | "direct" => argument,
        _ if is_direct => argument.hide(true),
        _ => argument.hide(true).env(None).requires("direct"),
    };
    program.mut_subcommand("test", |test| test.mut_subcommand("email", |email| email.mut_args(adapt)))
}

/// The list of commands, for a call without any word. Clap would take a variable such as `DATABASE_URL` for an argument, and
/// answer with a bare error instead.
pub(crate) fn without_command(given: &[OsString]) -> Option<clap::Error> {
    let without_variables = || command(given).mut_args(|argument| argument.env(None));
    (given.len() == 1).then(|| without_variables().try_get_matches_from(given).err()).flatten()
}

/// Lists each command with the first sentence of its description.
fn commands(program: &Command) -> String {
    let row = |name: &&str| {
        let about = program.find_subcommand(name)?.get_about()?.to_string();
        Some(((*name).to_owned(), about.split(". ").next()?.to_owned()))
    };
    let groups = COMMANDS.map(|(heading, names)| (heading, names.iter().filter_map(row).collect()));
    sections(*program.get_styles().get_header(), &groups)
}

fn settings(program: &Command, serve: &Command) -> String {
    let row = |&(flag, words): &(&str, &str)| {
        let argument = serve.get_arguments().chain(program.get_arguments()).find(|one| one.get_long() == Some(flag))?;
        let value = argument.get_value_names().filter(|_| argument.get_action().takes_values()).and_then(<[_]>::first);
        let default = argument.get_default_values().first().filter(|default| !default.is_empty() && value.is_some());
        Some((
            value.map_or_else(|| format!("--{flag}"), |value| format!("--{flag} {value}")),
            default.map_or_else(|| words.to_owned(), |default| format!("{words} [{}]", default.to_string_lossy())),
        ))
    };
    let groups = SETTINGS.map(|(heading, flags)| (heading, flags.iter().filter_map(row).collect()));
    sections(*program.get_styles().get_header(), &groups)
}

/// Prints two columns under headings. An empty line ends each section.
fn sections(style: Style, groups: &[(&str, Vec<(String, String)>)]) -> String {
    let width = groups.iter().flat_map(|(_, rows)| rows).map(|(name, _)| name.len()).max().unwrap_or(0);
    let mut text = String::new();
    for (heading, rows) in groups {
        let rows: String =
            rows.iter().map(|(name, words)| ["  ", &format!("{name:width$}"), "  ", words, "\n"].concat()).collect();
        // Writing to a String never fails.
        let _ = writeln!(text, "{style}{heading}:{style:#}\n{rows}");
    }
    text
}

#[cfg(test)]
#[allow(clippy::unwrap_used)]
mod tests {
    use super::*;

    fn help(words: &[&str]) -> String {
        let given: Vec<OsString> = ["postrider"].iter().chain(words).map(OsString::from).collect();
        let error = without_command(&given).or_else(|| command(&given).try_get_matches_from(&given).err());
        error.unwrap().render().to_string()
    }

    #[test]
    fn every_command_is_in_one_group() {
        let program = Arguments::command();
        let mut all: Vec<&str> = program.get_subcommands().map(Command::get_name).collect();
        let mut grouped: Vec<&str> = COMMANDS.iter().flat_map(|(_, names)| *names).copied().collect();
        all.sort_unstable();
        grouped.sort_unstable();
        assert_eq!(grouped, all, "add the command to COMMANDS");
        for words in [&[][..], &["-h"], &["--help"]] {
            let help = help(words);
            assert!(all.iter().all(|name| help.contains(&format!("\n  {name} "))), "{help}");
        }
    }

    #[test]
    fn the_short_help_fits_one_screen_and_the_long_one_has_the_rest() {
        for (words, rest) in [(&[][..], "Exit codes"), (&["serve"], "--lease"), (&["doctor"], "--lease")] {
            let [short, long] = ["-h", "--help"].map(|flag| help(&[words, &[flag]].concat()));
            assert!(short.lines().count() < 39, "{short}");
            assert!(words == ["doctor"] || short.lines().all(|line| line.chars().count() <= 80), "{short}");
            assert!(!short.contains(rest) && long.contains(rest) && long.contains("--log-format"), "{long}");
        }
        let short = help(&["serve", "-h"]);
        for (flag, _) in SETTINGS.iter().flat_map(|(_, flags)| *flags) {
            assert!(short.contains(&format!("  --{flag} ")), "serve has no --{flag}");
        }
    }
}
