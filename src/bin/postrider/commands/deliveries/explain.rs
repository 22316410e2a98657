//! `postrider deliveries explain`: says why a delivery is in its present state, and which command changes that.

use postrider::channels::built_in;
use postrider::internal::diagnosis::{
    DeliveryDetails, Diagnosis, Explanation, ExplanationLine, Remedy, begin_snapshot, diagnose, read_explanation,
};
use postrider::queue::{self, OperateError};
use postrider_actors::{ChannelName, DeliveryId};
use sqlx::PgConnection;

use super::names::owner_label;
use super::remedy::format_command;
use super::{hold, query_failure, single};
use crate::failure::{Exit, Failure};
use crate::or_fail::OrFail;
use crate::shell::escape_controls;
use crate::suggestions::{append_database_flags, database_flags};

/// Returns one sentence a line, then the next step and the command that helps. Lines about another delivery, which this
/// one waits for, are indented.
pub(super) async fn explain(connection: &mut PgConnection, id: DeliveryId) -> Result<String, Failure> {
    let explained = read_with_cause(connection, id).await.map_err(query_failure("explaining the delivery"))?;
    let (Explanation { diagnosis, lines, .. }, cause) =
        explained.ok_or_else(|| single::to_failure(&OperateError::NotFound(id)))?;

    let mut text = String::new();
    for line in &lines {
        text += &format!("{}{}\n", if line.is_about_other { "  " } else { "" }, escape_controls(&line.text));
    }

    text.extend(diagnosis.how_to_read_refusal().map(|how| append_database_flags(&how) + "\n"));
    text.extend(diagnosis.next_step.iter().map(|step| format!("next: {}\n", append_database_flags(step))));
    let remedy = suggest_command(connection, &diagnosis, cause).await?;
    text.extend(remedy.map(|command| format!("then: {command}{}\n", database_flags())));
    Ok(text)
}

/// Returns the explanation, and the delivery to act on: `id`, or the one that it waits for. The diagnosis is that of
/// the returned delivery.
async fn read_with_cause(
    connection: &mut PgConnection,
    id: DeliveryId,
) -> Result<Option<(Explanation, DeliveryId)>, sqlx::Error> {
    let mut snapshot = begin_snapshot(connection).await?;
    let Some(details) = DeliveryDetails::read(&mut snapshot, id).await? else { return Ok(None) };
    let explanation = read_explanation(&mut snapshot, id, &details.receipt, &built_in()).await?;
    let Some(mut explanation) = explanation else { return Ok(None) };
    if let Some(done) = details.done_in_words() {
        let line =
            ExplanationLine { text: format!("It {done} at the destination."), other: None, is_about_other: false };
        explanation.lines.push(line);
    }

    let cause = explanation.lines.iter().rev().find_map(|line| line.other).unwrap_or(id);
    if cause != id
        && let Some(diagnosis) = diagnose(&mut snapshot, &[cause.as_uuid()]).await?.into_values().next()
    {
        explanation.diagnosis = diagnosis;
    }

    snapshot.commit().await?;
    Ok(Some((explanation, cause)))
}

/// The command that ends the wait or the failure of `id`, if an operator can end it.
async fn suggest_command(
    connection: &mut PgConnection,
    diagnosis: &Diagnosis,
    id: DeliveryId,
) -> Result<Option<String>, Failure> {
    let Some(remedy) = diagnosis.advised_remedy() else { return Ok(None) };
    match remedy {
        Remedy::Retry => return Ok(Some(format!("postrider deliveries retry {id}"))),
        Remedy::Cancel => return Ok(Some(format!("postrider deliveries cancel {id}"))),
        Remedy::Send | Remedy::Release | Remedy::ReleaseRestored | Remedy::Resume => {}
    }

    let Some(row) = queue::get(connection, id).await.map_err(query_failure("reading the delivery"))? else {
        return Ok(None);
    };
    let channel: ChannelName = row.channel.parse().or_exit(Exit::Failed)?;
    let is_owner_scoped = remedy != Remedy::Release
        || queue::is_held(connection, &channel, Some(&row.owner)).await.map_err(query_failure("reading the hold"))?;
    // A release of the owner would not be enough.
    if is_owner_scoped {
        hold::report_held_channels(connection, Some(&row.channel)).await?;
    }

    let owner = owner_label(connection, &row.channel, &row.owner).await;
    Ok(Some(format_command(remedy, &row.channel, is_owner_scoped.then_some(&owner), diagnosis.error.as_deref(), None)))
}
