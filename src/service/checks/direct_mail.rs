//! Sends the test message past the queue, for `postrider test email --direct`.
//!
//! A relay's text is never stored, so only the process that sends can show it.

use postrider_actors::internal::with_own_report;
use postrider_actors::{DeliveryId, Outcome};
use uuid::Uuid;

use crate::channels::mail::{EmailAddress, Letter, Mailer, test_content};
use crate::model::boxed::BoxFuture;
use crate::model::cause::ErrorCause;
use crate::model::diagnosis::AttemptError;
use crate::model::names;
use crate::outbound::oauth::TokenError;
use crate::outbound::refusal_log;
use crate::service::failure::{Exit, Failure};
use crate::service::settings::Settings;

/// Sends one message through each relay, and returns a line for each.
///
/// # Errors
/// A setting or the address is not valid, or a relay did not accept its message. The error then has the lines of all
/// relays.
pub fn send<'a>(settings: &'a Settings, to: &'a str, page: &'a str) -> BoxFuture<'a, Result<String, Failure>> {
    Box::pin(async move {
        if !settings.has_relay() {
            return Err(Failure::new(
                Exit::Usage,
                "--direct needs a relay, but --smtp-url (POSTRIDER_SMTP_URLS) is not set",
            )
            .advise("run this command with the environment, the settings file or the flags of your service"));
        }
        EmailAddress::parse_with_name(to)
            .map_err(|error| Failure::new(Exit::Usage, "--to is not an e-mail address").because(&error))?;
        let letter = Letter { to: to.to_owned(), content: test_content(page).into(), unsubscribe: None };

        let mut lines = Vec::new();
        let mut has_failed = false;
        for (relay, mailer) in settings.mailer_for_each_relay()? {
            let result = send_once(&mailer, &letter).await;
            has_failed |= result.is_err();
            lines.push(match result {
                Ok(code) => format!("{relay} accepted the message ({code})"),
                Err(details) => format!("{relay} did not accept the message\n  {}", details.join("\n  ")),
            });
        }

        let report = lines.join("\n");
        if has_failed {
            Err(Failure::new(Exit::Failed, format!("the test failed\n{report}")))
        } else {
            Ok(report + "\n")
        }
    })
}

/// Returns the code of the acceptance, or else the relay's refusals. If there was no reply, it returns the fault and
/// the next step.
async fn send_once(mailer: &Mailer, letter: &Letter) -> Result<u16, Vec<String>> {
    let sending = mailer.send(DeliveryId::from_uuid(Uuid::now_v7()), letter);
    let ((outcome, last), mut details) = refusal_log::capture(with_own_report(sending)).await;
    let reason = match outcome {
        Outcome::Succeeded => return Ok(last.code.map_or(0, |code| code.get())),
        Outcome::Retry { reason, .. }
        | Outcome::Deferred { reason, .. }
        | Outcome::Failed { reason }
        | Outcome::Cancelled { reason } => reason,
    };
    let cause = ErrorCause::of_report(&last);

    // A refusal's text does not say which of the settings for OAuth is wrong or missing.
    let concerns_token = TokenError::is_from_issuer(reason)
        || matches!(cause, Some(ErrorCause::FreshTokenRefused | ErrorCause::TokenRequired));
    if details.is_empty() || concerns_token {
        details.push(AttemptError::from_reason(reason, cause).describe(names::EMAIL));
    }
    Err(details)
}
