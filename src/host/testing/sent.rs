//! Waits until the running actors have sent all mail.

use std::time::Duration;

use tokio::time::{sleep, timeout};

use crate::host::subsystem::Subsystem;
use crate::model::names;

const WAIT_TIMEOUT: Duration = Duration::from_secs(30);
const POLL_INTERVAL: Duration = Duration::from_millis(10);

/// One mail that waits or has failed, those that wait first. A mail that was recorded for later does not count.
const UNSENT_MAIL_SQL: &str = "
    select d.status = 'pending',
           pg_catalog.format('%s has the status %s after %s attempts, last error %s',
                             d.id, d.status, d.attempt, coalesce(d.last_error, 'none'))
      from postrider.deliveries d
     where d.channel = any ($1)
       and (d.status = 'pending'
            and (d.due_at <= pg_catalog.statement_timestamp() or d.attempt > 0 or d.last_error is not null)
            or d.status = 'failed'
            and d.status_since >= coalesce((select r.started_at from postrider.replicas r where r.id = $2), '-infinity'))
     order by 1 desc
     limit 1";

/// The reason that [`all_mail_sent`] failed.
#[derive(thiserror::Error)]
#[error("{0}")]
pub struct MailNotSent(String);

/// A failed test prints this form.
impl std::fmt::Debug for MailNotSent {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str(&self.0)
    }
}

/// Waits until the relay has accepted all committed mail, bulk mail too. It does not wait for mail with a delay.
///
/// ```no_run
/// # use postrider::host::testing::{MailNotSent, all_mail_sent};
/// # async fn test(subsystem: postrider::Subsystem, relay: postrider::local::mailbox::Mailbox) -> Result<(), MailNotSent> {
/// all_mail_sent(&subsystem).await?;
/// let links = relay.received_by("ada@example.com")[0].links();
/// # Ok(())
/// # }
/// ```
///
/// # Errors
/// A mail still waits after 30 s. Or none waits, but one has failed since these actors started.
pub async fn all_mail_sent(subsystem: &Subsystem) -> Result<(), MailNotSent> {
    let channels = [names::EMAIL, names::ANNOUNCEMENT];
    // A host's commit may have sent no wake-up.
    channels.iter().for_each(|channel| subsystem.engine.hint(&names::parse_channel_name(channel)));
    let mut state = "the database does not answer".to_owned();
    let polling = async {
        while !subsystem.engine.has_ended() {
            let query = sqlx::query_as::<_, (bool, String)>(UNSENT_MAIL_SQL).bind(channels).bind(subsystem.replica());
            match query.fetch_optional(&subsystem.pool).await {
                Ok(None) => return Ok(()),
                Ok(Some((false, mail))) => return Err(format!("a mail has failed: {mail}")),
                Ok(Some((true, mail))) => state = mail,
                Err(error) => state = error.to_string(),
            }
            sleep(POLL_INTERVAL).await;
        }
        Err("these actors have ended; after a reload or a new start, pass the new subsystem".to_owned())
    };
    let ended = timeout(WAIT_TIMEOUT, polling).await;
    let waits = |_| {
        Err(format!("a mail still waits after {WAIT_TIMEOUT:?}: {state}; `postrider deliveries explain ID` says why"))
    };
    ended.unwrap_or_else(waits).map_err(MailNotSent)
}
