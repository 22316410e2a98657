//! Shapes the help. `-h` fits one screen, and `--help` has everything.

use std::ffi::OsString;
use std::fmt::Write;

use clap::builder::styling::Style;
use clap::{Arg, Command, CommandFactory};

use super::Arguments;

/// The commands by task. clap has no headings for commands.
const COMMAND_GROUPS: [(&str, &[&str]); 6] = [
    ("Try", &["demo", "dev", "mail"]),
    ("Set up and run", &["migrate", "serve", "keys", "tokens", "completions", "man"]),
    ("Manage receivers", &["webhooks", "clients", "streams", "scim"]),
    ("Send", &["test", "announce"]),
    ("Find and repair", &["deliveries", "admin-link", "history", "erase"]),
    ("Check", &["doctor", "health", "top", "audit"]),
];

/// The flags that a first `serve` needs, each in a few words.
const ESSENTIAL_SERVE_FLAGS: [(&str, &[(&str, &str)]); 5] = [
    (
        "Start",
        &[
            ("database-url", "Your application's database"),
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
            ("seal-key", "The key that your service seals mail with, or none"),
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

const PROGRAM_FOOTER: &str = "Add -h to a command for its flags. --help has examples and exit codes.";
const SERVE_FOOTER: &str = "--help lists all settings, with their environment variables.";
const DOCTOR_FOOTER: &str = "It also takes all settings of serve. --help lists them.";

/// The program's definition, with the help that `argv` asks for.
pub(crate) fn build_command(argv: &[OsString]) -> Command {
    let program = with_direct_test_flags(Arguments::command(), argv);
    let heading = *program.get_styles().get_header();
    let commands = render_commands(&program);
    if argv.iter().any(|word| word == "--help") {
        let flags = format!("{heading}Options:{heading:#}\n{{options}}{{after-help}}");
        return program.help_template(format!("{{about}}\n\n{{usage-heading}} {{usage}}\n\n{commands}{flags}"));
    }
    let serve = program.find_subcommand("serve").cloned().unwrap_or_default();
    let settings = render_serve_flags(&program, &serve);
    let is_serve_flag =
        |argument: &Arg| serve.get_arguments().any(|serve_flag| serve_flag.get_id() == argument.get_id());
    program
        .help_template(format!("{{usage-heading}} {{usage}}\n\n{commands}{PROGRAM_FOOTER}"))
        .mut_subcommand("serve", |serve| {
            serve.help_template(format!("{{about}}\n\n{{usage-heading}} {{usage}}\n\n{settings}{SERVE_FOOTER}"))
        })
        .mut_subcommand("doctor", |doctor| {
            let shorter =
                |argument: Arg| if is_serve_flag(&argument) { argument.hide_short_help(true) } else { argument };
            doctor.mut_args(shorter).after_help(DOCTOR_FOOTER)
        })
}

/// `test email` takes the settings of `serve` only with `--direct`. Without it, a variable that `serve` would refuse
/// must not fail the command.
pub(crate) fn with_direct_test_flags(program: Command, argv: &[OsString]) -> Command {
    let is_direct = argv.iter().any(|word| word == "--direct");
    let adapt = |argument: Arg| match argument.get_id().as_str() {
        "to" | "page" | "direct" => argument,
        _ if is_direct => argument.hide(true),
        _ => argument.hide(true).env(None).requires("direct"),
    };
    program.mut_subcommand("test", |test| test.mut_subcommand("email", |email| email.mut_args(adapt)))
}

/// The list of commands, for a call without arguments. Clap would take a variable such as `DATABASE_URL` for an
/// argument, and print a bare error instead.
pub(crate) fn usage_if_no_arguments(argv: &[OsString]) -> Option<clap::Error> {
    let without_variables = || build_command(argv).mut_args(|argument| argument.env(None));
    (argv.len() == 1).then(|| without_variables().try_get_matches_from(argv).err()).flatten()
}

/// Lists each command with the first sentence of its description.
fn render_commands(program: &Command) -> String {
    let row = |name: &&str| {
        let about = program.find_subcommand(name)?.get_about()?.to_string();
        Some(((*name).to_owned(), about.split(". ").next()?.to_owned()))
    };
    let groups = COMMAND_GROUPS.map(|(heading, names)| (heading, names.iter().filter_map(row).collect()));
    render_sections(*program.get_styles().get_header(), &groups)
}

fn render_serve_flags(program: &Command, serve: &Command) -> String {
    let row = |&(flag, description): &(&str, &str)| {
        let argument = serve
            .get_arguments()
            .chain(program.get_arguments())
            .find(|candidate| candidate.get_long() == Some(flag))?;
        let value = argument.get_value_names().filter(|_| argument.get_action().takes_values()).and_then(<[_]>::first);
        let default = argument.get_default_values().first().filter(|default| !default.is_empty() && value.is_some());
        Some((
            value.map_or_else(|| format!("--{flag}"), |value| format!("--{flag} {value}")),
            default.map_or_else(
                || description.to_owned(),
                |default| format!("{description} [{}]", default.to_string_lossy()),
            ),
        ))
    };
    let groups = ESSENTIAL_SERVE_FLAGS.map(|(heading, flags)| (heading, flags.iter().filter_map(row).collect()));
    render_sections(*program.get_styles().get_header(), &groups)
}

/// Prints two columns under headings. An empty line ends each section.
fn render_sections(style: Style, groups: &[(&str, Vec<(String, String)>)]) -> String {
    let width = groups.iter().flat_map(|(_, rows)| rows).map(|(name, _)| name.len()).max().unwrap_or(0);
    let mut text = String::new();
    for (heading, rows) in groups {
        let rows: String = rows
            .iter()
            .map(|(name, description)| ["  ", &format!("{name:width$}"), "  ", description, "\n"].concat())
            .collect();
        // Writing to a String never fails.
        let _ = writeln!(text, "{style}{heading}:{style:#}\n{rows}");
    }
    text
}

#[cfg(test)]
#[allow(clippy::unwrap_used)]
mod tests {
    use super::*;

    fn render_help(words: &[&str]) -> String {
        let argv: Vec<OsString> = ["postrider"].iter().chain(words).map(OsString::from).collect();
        let error = usage_if_no_arguments(&argv).or_else(|| build_command(&argv).try_get_matches_from(&argv).err());
        error.unwrap().render().to_string()
    }

    #[test]
    fn every_command_is_in_one_group() {
        let program = Arguments::command();
        let mut all: Vec<&str> = program.get_subcommands().map(Command::get_name).collect();
        let mut grouped: Vec<&str> = COMMAND_GROUPS.iter().flat_map(|(_, names)| *names).copied().collect();
        all.sort_unstable();
        grouped.sort_unstable();
        assert_eq!(grouped, all, "add the command to COMMAND_GROUPS");
        for words in [&[][..], &["-h"], &["--help"]] {
            let help = render_help(words);
            assert!(all.iter().all(|name| help.contains(&format!("\n  {name} "))), "{help}");
        }
    }

    #[test]
    fn the_short_help_fits_one_screen_and_the_long_one_has_the_rest() {
        for (words, rest) in [(&[][..], "Exit codes"), (&["serve"], "--lease"), (&["doctor"], "--lease")] {
            let [short, long] = ["-h", "--help"].map(|flag| render_help(&[words, &[flag]].concat()));
            assert!(short.lines().count() < 39, "{short}");
            assert!(words == ["doctor"] || short.lines().all(|line| line.chars().count() <= 80), "{short}");
            assert!(!short.contains(rest) && long.contains(rest) && long.contains("--log-format"), "{long}");
        }
        let short = render_help(&["serve", "-h"]);
        for (flag, _) in ESSENTIAL_SERVE_FLAGS.iter().flat_map(|(_, flags)| *flags) {
            assert!(short.contains(&format!("  --{flag} ")), "serve has no --{flag}");
        }
    }
}
