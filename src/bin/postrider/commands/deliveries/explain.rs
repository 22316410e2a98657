//! `postrider deliveries explain`: says why a delivery is in its present state, and which command changes that.

use postrider::channels::built_in;
use postrider::internal::diagnosis::{Diagnosis, Explanation, Remedy, diagnose, read_explanation};
use postrider::queue::{self, OperateError};
use postrider_actors::{ChannelName, DeliveryId};
use sqlx::PgConnection;

use super::names::called;
use super::remedy::command;
use super::{failed, hold, operate};
use crate::failure::{Exit, Failure};
use crate::or_fail::OrFail;
use crate::shell::visible;
use crate::suggestions::database_flags;

/// Returns one sentence a line, then the next step and the command that helps. Lines about another delivery, which this one
/// waits for, are indented.
pub(super) async fn explain(connection: &mut PgConnection, id: DeliveryId) -> Result<String, Failure> {
    let explained =
        read_explanation(&mut *connection, id, &built_in()).await.map_err(failed("explaining the delivery"))?;
    let Explanation { mut diagnosis, lines, .. } =
        explained.ok_or_else(|| operate::failure(&OperateError::NotFound(id)))?;
    let (mut text, mut about) = (String::new(), id);
    for line in &lines {
        text += &format!("{}{}\n", if line.is_about_other { "  " } else { "" }, visible(&line.text));
        about = line.other.unwrap_or(about);
    }
    // The wait ends with that of the other delivery.
    if about != id {
        let its = diagnose(&mut *connection, &[about.as_uuid()]).await.map_err(failed("explaining the delivery"))?;
        diagnosis = its.into_values().next().unwrap_or(diagnosis);
    }
    text.extend(diagnosis.how_to_read_refusal().map(|how| format!("{how}\n")));
    text.extend(diagnosis.next_step.iter().map(|step| format!("next: {step}\n")));
    let remedy = remedy(connection, &diagnosis, about).await?;
    text.extend(remedy.map(|command| format!("then: {command}{}\n", database_flags())));
    Ok(text)
}

/// The command that ends the wait or the failure of `id`, if an operator can end it.
async fn remedy(
    connection: &mut PgConnection,
    diagnosis: &Diagnosis,
    id: DeliveryId,
) -> Result<Option<String>, Failure> {
    let Some(remedy) = diagnosis.advised_remedy() else { return Ok(None) };
    match remedy {
        Remedy::Retry => return Ok(Some(format!("postrider deliveries retry {id}"))),
        Remedy::Cancel => return Ok(Some(format!("postrider deliveries cancel {id}"))),
        Remedy::Send | Remedy::Release | Remedy::Resume => {}
    }
    let Some(row) = queue::get(connection, id).await.map_err(failed("reading the delivery"))? else { return Ok(None) };
    let channel: ChannelName = row.channel.parse().or_exit(Exit::Failed)?;
    let of_owner = remedy != Remedy::Release
        || queue::is_held(connection, &channel, Some(&row.owner)).await.map_err(failed("reading the hold"))?;
    // A release of the owner would not be enough.
    if of_owner {
        hold::tell_of_held_channels(connection, Some(&row.channel)).await?;
    }
    let owner = called(connection, &row.channel, &row.owner).await;
    Ok(Some(command(remedy, &row.channel, of_owner.then_some(&owner), diagnosis.error.as_deref())))
}
