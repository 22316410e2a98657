//! `postrider doctor`: checks everything that deliveries need, changes nothing, and says how to fix each problem.

mod database;
mod replicas;
mod seal_keys;

use clap::Args;
use postrider::Settings;
use postrider::internal::checks::settings::run_checks;
use postrider::internal::checks::{activity, check, queue, receivers, server};
use postrider::queue::has_identity_schema;
use serde::Serialize;

use self::check::{CheckResult, CheckVerdict};
use super::CommandOutput;
use super::arguments::GlobalArguments;
use super::connection::{query_failure, with_connection};
use super::failure::{Exit, Failure};
use super::json::to_json;
use super::public_listen::PublicListenArguments;
use super::redaction::redact;
use super::settings;
use super::stderr::print_stderr;
use super::suggestions::append_database_flags;

#[derive(Debug, Args)]
pub(super) struct DoctorArguments {
    /// Print a JSON object instead of text. docs/cli.md lists its fields.
    #[arg(long)]
    json: bool,

    /// Where the issuer publishes its keys. Default: the jwks_uri of the issuer's metadata.
    #[arg(long, env = "POSTRIDER_JWKS_URI", value_name = "URL")]
    jwks_uri: Option<String>,

    #[command(flatten)]
    pub(super) serve: Settings,

    #[command(flatten)]
    public: PublicListenArguments,
}

/// The output of `--json`. docs/cli.md documents its fields.
#[derive(Serialize)]
struct DoctorJson<'a> {
    version: &'static str,
    checks: &'a [CheckResult],
}

pub(super) async fn run(global: &GlobalArguments, arguments: &DoctorArguments) -> Result<CommandOutput, Failure> {
    let settings_checks = run_checks(&arguments.serve, arguments.jwks_uri.as_deref());
    let (mut checks, settings_checks) = tokio::join!(database::run_checks(global, &arguments.serve), settings_checks);
    checks.extend(settings_checks);
    checks.extend(arguments.public.check(&arguments.serve));
    checks.extend(settings::unreadable_default_file().map(unreadable_settings_warning));

    let is_migrated = checks.iter().any(|check| check.name == "migrations" && check.is_pass());
    if let Some((keys, with_streams)) = arguments.serve.signing().filter(|_| is_migrated) {
        let checked = with_connection(global, "run the command again", async |connection| {
            // Clients and streams are in the identity schema. Logouts that name their own URI need neither.
            if !has_identity_schema(&mut *connection).await.map_err(query_failure("looking for the identity schema"))? {
                return Ok(None);
            }
            receivers::check_signing_algorithms(connection, &keys, with_streams)
                .await
                .map(Some)
                .map_err(query_failure("reading the receivers"))
        });
        checks.extend(checked.await.unwrap_or_else(|failure| Some(CheckResult::from_failure("algorithms", &failure))));
    }

    let count = |verdict| checks.iter().filter(|check| check.verdict == verdict).count();
    let warned = count(CheckVerdict::Warn);
    let failed = count(CheckVerdict::Fail);
    let text = if arguments.json {
        to_json(&DoctorJson { version: env!("CARGO_PKG_VERSION"), checks: &checks })?
    } else {
        let warnings = if warned == 1 { "warning" } else { "warnings" };
        print_stderr(format!("{} checks: {failed} failed, {warned} {warnings}", checks.len()));
        checks.iter().map(format_check).collect()
    };
    Ok(CommandOutput { text: redact(&text), exit: (failed > 0).then_some(Exit::ProblemFound) })
}

/// The other checks cannot tell a setting in this file from one that is missing.
fn unreadable_settings_warning(file: &str) -> CheckResult {
    let found = format!("this user may not read {file}, so the other checks do not know the settings in it");
    CheckResult::warn("settings", found, "run this command as root, or as a user who may read the file")
}

fn format_check(check: &CheckResult) -> String {
    let CheckResult { name, verdict, found, mend: fix, .. } = check;
    let fix = fix.as_ref().map(|fix| format!("{:22}next: {}\n", "", append_database_flags(fix))).unwrap_or_default();
    format!("{:6}{name:16}{found}\n{fix}", verdict.as_str())
}
