//! `postrider deliveries explain`: says why a delivery is in its present state, and which command changes that.

use postrider::channels::{SsfPush, built_in};
use postrider::queue::{self, OperateError, Why};
use postrider_actors::{ChannelName, DeliveryId, Reason};
use sqlx::PgConnection;

use super::{failed, hold, operate};
use crate::failure::{Exit, Failure};
use crate::shell::{quoted, visible};
use crate::suggestions::completed;

/// Returns one sentence a line, and the next step below it if there is one. Lines about another delivery, which this
/// one waits for, are indented.
pub(super) async fn explain(connection: &mut PgConnection, id: DeliveryId) -> Result<String, Failure> {
    let explained = queue::explain(&mut *connection, id, &built_in()).await;
    let (now, reasons) = explained
        .map_err(failed("explaining the delivery"))?
        .ok_or_else(|| operate::failure(&OperateError::NotFound(id)))?;
    let (mut text, mut about) = (String::new(), id);
    for why in &reasons {
        if matches!(why, Why::Expires(_)) {
            about = id;
        }
        let indent = if about == id { "" } else { "  " };
        text.push_str(&format!("{indent}{}\n", visible(&why.sentence(now))));
        if let Some(step) = next_step(&mut *connection, why, about).await? {
            text.push_str(&format!("{indent}  next: {}\n", completed(&step)));
        }
        about = why.other().unwrap_or(about);
    }
    Ok(text)
}

/// The command that ends the wait for this reason, if an operator can end it.
async fn next_step(connection: &mut PgConnection, why: &Why, id: DeliveryId) -> Result<Option<String>, Failure> {
    let (when, command, effect) = match why {
        Why::Failed(..) => return Ok(Some(format!("fix the cause, then run `postrider deliveries retry {id}`"))),
        Why::NobodyServes(_) => {
            return Ok(Some("start `postrider serve`, or run `postrider health` where it should run".to_owned()));
        }
        Why::AskedToWait(_) => {
            return Ok(Some("`postrider deliveries summary` has the command that ends the wait sooner".to_owned()));
        }
        Why::Held(..) => ("", "release", "starts sending again"),
        Why::ReceiverDead(..) => ("once the receiver works, ", "release", "starts sending at once"),
        // The first probe that succeeds ends this wait.
        Why::Backoff(_, 0, _) => return Ok(None),
        Why::Backoff(..) => ("once the cause is fixed, ", "make-due", "sends it now"),
        _ => return Ok(None),
    };
    let Some(row) = queue::get(connection, id).await.map_err(failed("reading the delivery"))? else { return Ok(None) };
    let error = row.last_error.as_ref().filter(|_| matches!(why, Why::Backoff(..)));
    if error == Some(&Reason::ReceiverPaused.to_string()) && row.channel == SsfPush::channel_name().as_str() {
        return Ok(Some(format!("`postrider streams resume {}` sends it", quoted(&row.owner))));
    }
    let channel: ChannelName = row.channel.parse().map_err(|error| Failure::of(Exit::Failed, &error))?;
    let of_owner = !matches!(why, Why::Held(..))
        || queue::is_held(connection, &channel, Some(&row.owner)).await.map_err(failed("reading the hold"))?;
    // A release of the owner would not be enough.
    if of_owner {
        hold::tell_of_held_channels(connection, Some(&row.channel)).await?;
    }
    let whose = if of_owner { format!("--owner {}", quoted(&row.owner)) } else { "--all".to_owned() };
    // Without an error, `make-due` would also send the deliveries that the host delayed on purpose.
    let error = error.map(|error| format!(" --error {error}")).unwrap_or_default();
    Ok(Some(format!("{when}`postrider deliveries {command} --channel {channel} {whose}{error}` {effect}")))
}
