//! Checks that the waiting mail still fits the templates.

use sqlx::PgConnection;

use super::check::CheckResult;
use crate::channels::mail::{TemplateFit, sample_waiting_mail, try_templates};
use crate::channels::offload::offload;
use crate::service::settings::Settings;

const CHECK_NAME: &str = "templates";

/// There is no check if no mail with a template waits, or if `settings` are not for sending mail.
pub async fn run_checks(connection: &mut PgConnection, settings: &Settings) -> Result<Vec<CheckResult>, sqlx::Error> {
    if !settings.has_relay() && settings.mail_templates.is_none() {
        return Ok(Vec::new());
    }
    let sample = sample_waiting_mail(connection).await?;
    if sample.is_empty() {
        return Ok(Vec::new());
    }

    // The check of the mail settings reports those that cannot be used.
    let settings = settings.clone();
    let fits = offload(move || settings.mailer_without_relay().map(|mailer| try_templates(&mailer, sample)).ok());
    let fits = fits.await.unwrap_or_default();

    let mut checks: Vec<CheckResult> = fits.iter().filter_map(|(template, fit)| judge_fit(template, fit)).collect();
    if checks.is_empty() && !fits.is_empty() {
        checks.push(CheckResult::pass(CHECK_NAME, "a sample of the waiting mail fits the templates"));
    }
    Ok(checks)
}

fn judge_fit(template: &str, TemplateFit { checked, missing, unfit }: &TemplateFit) -> Option<CheckResult> {
    if *missing > 0 {
        return Some(CheckResult::warn(
            CHECK_NAME,
            format!("these settings lack the template {template}, and at least {missing} waiting mail needs it"),
            "add it to the folder of --mail-templates; the mail waits for it until its maximum age",
        ));
    }
    (*unfit > 0).then(|| {
        CheckResult::warn(
            CHECK_NAME,
            format!("the template {template} cannot show the fields of waiting mail: {unfit} of a sample of {checked} would fail"),
            "put a new field inside {{#if}} and keep the shape of the others, until that mail is sent",
        )
    })
}
