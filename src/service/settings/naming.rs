//! Names each setting in a message as the host wrote it: as a flag, a variable or a field.
//!
//! Messages are written once, for the program: `--lease` or `--lease (POSTRIDER_LEASE)`.

use clap::{Arg, Args, Command};

use super::networks::Networks;
use super::{redaction, variables};
use crate::service::failure::Failure;

/// The source of the settings.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(crate) enum SettingNameStyle {
    #[default]
    Flags,
    Variables,
    Fields,
    /// Variables, which the host's code may have changed afterwards.
    VariablesOrFields,
}

impl SettingNameStyle {
    pub(crate) fn rewrite_failure(self, failure: Failure) -> Failure {
        failure.map_messages(|text| self.rewrite_flags(text))
    }

    /// Like [`SettingNameStyle::rewrite_failure`], if the host's code has `given` the database, so that the URL setting
    /// is not read.
    pub(crate) fn rewrite_failure_with_database(self, given: Option<&str>, failure: Failure) -> Failure {
        let Some(given) = given.filter(|_| self != Self::Flags) else { return self.rewrite_failure(failure) };
        self.rewrite_failure(failure.map_messages(|text| text.replace("--database-url (DATABASE_URL)", given)))
    }

    /// Also hides secrets. Commands in backticks stay as they are.
    pub(crate) fn rewrite_flags(self, text: &str) -> String {
        if self == Self::Flags {
            return redaction::redact(text);
        }
        let command = variables::host_command();
        let mut done = String::new();
        let mut rest = text;
        while let Some((before, after)) = rest.split_once("--") {
            done.push_str(before);
            let (flag, tail) =
                after.split_at(after.find(|c: char| !c.is_ascii_lowercase() && c != '-').unwrap_or(after.len()));
            let is_free =
                (done.is_empty() || done.ends_with([' ', '('])) && done.matches('`').count().is_multiple_of(2);
            rest = tail;
            match command.get_arguments().find(|setting| is_free && setting.get_long() == Some(flag)) {
                Some(setting) => {
                    done.push_str(&self.format_name(setting));
                    let variable = setting.get_env().unwrap_or_default().display();
                    rest = tail.strip_prefix(&format!(" ({variable})")).unwrap_or(tail);
                }
                None => done.extend(["--", flag]),
            }
        }
        redaction::redact(&(done + rest))
    }

    fn format_name(self, setting: &Arg) -> String {
        let id = setting.get_id();
        let is_network =
            Networks::augment_args(Command::default()).get_arguments().any(|argument| argument.get_id() == id);
        let field = format!("Settings.{}{id}", if is_network { "networks." } else { "" });
        match (self, setting.get_env()) {
            (Self::Variables, Some(variable)) => variable.display().to_string(),
            (Self::VariablesOrFields, Some(variable)) => format!("{} ({field})", variable.display()),
            _ => field,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::model::cause::ErrorCause;
    use crate::model::error_kinds::KindRow;

    /// The views cannot know whether the replica is `serve` or an embedded host, which has no flags.
    #[test]
    fn advice_that_names_a_flag_names_its_variable_too() {
        let command = variables::host_command();
        let of_kinds = KindRow::all().flat_map(|row| [Some(row.kind.meaning()), row.advice, row.for_mail]).flatten();
        for text in of_kinds.chain(ErrorCause::all().map(ErrorCause::message)) {
            for flag in text.split([' ', '(', ')', ',', ';', '.']).filter_map(|word| word.strip_prefix("--")) {
                let setting = command.get_arguments().find(|setting| setting.get_long() == Some(flag));
                let variable = setting.and_then(Arg::get_env).unwrap_or_default();
                // The singular takes a key or a path, and the plural takes only paths.
                let singular = variable.to_string_lossy().replace("_KEYS", "_KEY");
                assert!(text.contains(&singular) && !text.contains("_KEYS"), "--{flag}: {text}");
            }
        }
    }

    #[test]
    fn only_whole_flags_outside_commands_are_renamed() {
        let text = "--ssf-key (POSTRIDER_SSF_KEYS) needs --ssf: run `x --ssf`, a--ssf, --other or --private-network";
        assert_eq!(SettingNameStyle::Flags.rewrite_flags(text), text);
        assert_eq!(
            SettingNameStyle::Variables.rewrite_flags(text),
            "POSTRIDER_SSF_KEYS needs POSTRIDER_SSF: run `x --ssf`, a--ssf, --other or POSTRIDER_PRIVATE_NETWORKS"
        );
        assert_eq!(
            SettingNameStyle::Fields.rewrite_flags(text),
            "Settings.ssf_keys needs Settings.ssf: run `x --ssf`, a--ssf, --other or Settings.networks.private_networks"
        );
    }
}
