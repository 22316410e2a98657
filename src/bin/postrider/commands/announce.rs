//! `postrider announce`: announces something to every account, in one transaction.

use std::path::{Path, PathBuf};
use std::sync::Arc;

use clap::Args;
use postrider::channels::Announcement;
use postrider::channels::mail::send_test_announcement;
use postrider::identity::{
    ActError, AnnouncementDraft, Reach, ReferenceDirectory, draft_announcement, preview_announcement, send_announcement,
};
use postrider::keys::text_file::{self, TextProblem};
use postrider::queue;
use sqlx::{Connection, PgConnection};

use crate::arguments::GlobalArguments;
use crate::commands::deliveries::bulk::{confirm, is_terminal};
use crate::commands::test::{recording_failure as refused_by_database, report_first_attempt};
use crate::commands::{build_recorder, read_text};
use crate::connection::{BULK_TIMEOUT, COMMAND_TIMEOUT, query_failure, with_connection_within, with_locking_session};
use crate::failure::{Exit, Failure, exit_code_for};
use crate::operator::OperatorArgument;
use crate::progress::ProgressBar;
use crate::stderr::print_stderr;

/// More than an announcement may have.
const MAX_FILE_BYTES: u64 = 1024 * 1024;

#[derive(Debug, Args)]
pub(crate) struct AnnounceArguments {
    /// The subject: one line of up to 200 characters.
    #[arg(long, value_name = "TEXT")]
    subject: String,
    /// The file with the text, plain and in UTF-8. Use - for stdin.
    #[arg(long, value_name = "FILE")]
    text_file: PathBuf,
    /// Also e-mail people who opted out, without an unsubscribe link. Only for news that everyone must know.
    #[arg(long)]
    essential: bool,
    /// Print how many accounts it would reach and change nothing.
    #[arg(long)]
    dry_run: bool,
    /// Send the e-mail to this address alone, to see it first. Nothing is announced.
    #[arg(long, value_name = "ADDRESS", conflicts_with = "dry_run")]
    only_to: Option<String>,
    /// Do not ask for confirmation. Without a terminal, it never asks.
    #[arg(long)]
    yes: bool,
    #[command(flatten)]
    by: OperatorArgument,
}

pub(crate) async fn run(global: &GlobalArguments, arguments: &AnnounceArguments) -> Result<String, Failure> {
    let by = arguments.by.operator()?;
    let text = read_text_file(&arguments.text_file)?;
    let AnnounceArguments { subject, essential, dry_run, .. } = arguments;
    let draft = AnnouncementDraft { subject, text: &text, essential: *essential, created_by: by.name() };
    check_draft(&draft, &arguments.text_file)?;

    if let Some(address) = &arguments.only_to {
        return send_test(global, address, &draft).await;
    }

    with_connection_within(BULK_TIMEOUT, global, "nothing was announced; run the command again", async |connection| {
        // The draft is rolled back, so that no transaction is open while the operator reads the question.
        let mut preview = connection.begin().await.map_err(query_failure("announcing"))?;
        let announcement = draft_announcement(&mut preview, &draft).await.map_err(to_failure)?;
        let reach = preview_announcement(&mut preview, announcement).await.map_err(to_failure)?;
        preview.rollback().await.map_err(query_failure("rolling back"))?;
        if reach.recipients == 0 {
            print_stderr(explain_no_recipients(connection).await.map_err(query_failure("reading the accounts"))?);
        }

        if *dry_run {
            return Ok(format!("would reach {}\n", describe_reach(&reach)));
        }
        if is_terminal() {
            confirm(&format!("Announce to {}?", describe_reach(&reach)), arguments.yes).await?;
        }

        let mut transaction = connection.begin().await.map_err(query_failure("announcing"))?;
        let announcement = draft_announcement(&mut transaction, &draft).await.map_err(to_failure)?;
        let mut progress = ProgressBar::new("writing to the inboxes", "e-mails recorded", reach.mailed());
        let sent = send(&mut transaction, announcement, &mut progress).await;
        progress.finish();
        let reach = sent?;
        transaction.commit().await.map_err(query_failure("committing"))?;

        let owner = None;
        let is_held = queue::is_held(connection, &Announcement::channel_name(), owner).await.unwrap_or_default();
        print_stderr(match is_held {
            true => "recorded; the e-mails wait, because the channel announcement is held",
            false => "recorded; `postrider serve` sends the e-mails now",
        });
        print_stderr(format!("to withdraw it: `postrider deliveries cancel --announcement {announcement}`"));
        Ok(format!("{announcement} reaches {}\n", describe_reach(&reach)))
    })
    .await
}

fn check_draft(draft: &AnnouncementDraft<'_>, text_file: &Path) -> Result<(), Failure> {
    if let Some(character) = draft.refused_in_subject() {
        let what = format!("--subject contains U+{:04X}, which no subject may contain", u32::from(character));
        return Err(Failure::new(Exit::Usage, what).advise("remove this invisible character"));
    }
    let control = || draft.refused_in_text().map(|(line, character)| TextProblem::Control { line, character });
    if let Some(problem) = draft.text.is_empty().then_some(TextProblem::Empty).or_else(control) {
        return Err(text_file_failure(text_file, problem));
    }
    Ok(())
}

/// Sends the draft to one address, and records no announcement.
async fn send_test(global: &GlobalArguments, address: &str, draft: &AnnouncementDraft<'_>) -> Result<String, Failure> {
    with_locking_session(COMMAND_TIMEOUT, global, "nothing was sent; run the command again", async |connection| {
        let sent = connection
            .run_with_retry(async |connection| {
                send_test_announcement(connection, address, draft.subject, draft.text).await
            })
            .await;
        report_first_attempt(connection, sent.map_err(refused_by_database)?, "the relay").await
    })
    .await
}

async fn send(
    transaction: &mut PgConnection,
    announcement: postrider::identity::AnnouncementId,
    progress: &mut ProgressBar,
) -> Result<Reach, Failure> {
    let recorder = build_recorder(Announcement::recording(Arc::new(ReferenceDirectory)))?;
    let mut drawn = |written| progress.draw(written);
    let sent = send_announcement(transaction, &recorder, announcement, &mut drawn).await.map_err(to_failure)?;
    Ok(sent.value)
}

async fn explain_no_recipients(connection: &mut PgConnection) -> Result<&'static str, sqlx::Error> {
    let has_accounts = sqlx::query_scalar("select exists (select from postrider_identity.accounts)");
    Ok(if has_accounts.fetch_one(connection).await? {
        "the announcement reaches nobody, because every account is disabled or closed"
    } else {
        "the announcement reaches nobody, because Postrider knows no account; copy yours with postrider.put_account \
         (see docs/scim.md), then announce again"
    })
}

fn describe_reach(reach: &Reach) -> String {
    let Reach { recipients, without_address, opted_out } = reach;
    let mailed = reach.mailed();
    format!(
        "{recipients} accounts, {mailed} of them also by e-mail; {opted_out} opted out, {without_address} without a verified address"
    )
}

fn to_failure(error: ActError) -> Failure {
    match &error {
        ActError::Database(source) => {
            Failure::new(exit_code_for(source), "cannot send the announcement").because(source)
        }
        ActError::Unfit => Failure::of(Exit::Usage, &error).advise("check --subject and the file of --text-file"),
        _ => Failure::of(Exit::Failed, &error),
    }
}

fn read_text_file(path: &Path) -> Result<String, Failure> {
    let text = read_text(path, MAX_FILE_BYTES).map_err(|problem| text_file_failure(path, problem))?;
    // Editors leave invisible white space.
    let lines: Vec<&str> = text.lines().map(str::trim_end).collect();
    Ok(lines.join("\n").trim_matches('\n').to_owned())
}

fn text_file_failure(path: &Path, problem: TextProblem) -> Failure {
    Failure::new(Exit::Usage, format!("cannot use --text-file {}", text_file::shown(path).display())).because(&problem)
}
