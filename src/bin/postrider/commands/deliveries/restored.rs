//! `postrider deliveries release --restored`: shows whom the database would send to, asks, and releases it.

use postrider::channels::{BackchannelLogout, Scim, SsfPush, Webhook};
use postrider::internal::{inspect, receivers_of};
use postrider::queue::{self, Filter, Operator};
use postrider::receivers::{self, Receiver};
use postrider_actors::Status;
use sqlx::PgConnection;
use url::Url;

use super::bulk::{confirm, is_terminal};
use super::hold::report_held_channels;
use super::query_failure;
use crate::failure::Failure;
use crate::shell::escape_controls;
use crate::stderr::print_stderr;

const MAX_NAMED_RECEIVERS: u16 = 5;

pub(super) async fn release(connection: &mut PgConnection, yes: bool, by: &Operator) -> Result<String, Failure> {
    let receivers = describe_receivers(connection).await.map_err(query_failure("listing the receivers"))?;
    let backlog = describe_backlog(connection).await.map_err(query_failure("counting the backlog"))?;
    receivers.into_iter().chain([backlog]).for_each(print_stderr);

    // A script for recoveries must go on, so only a person is asked.
    if is_terminal() {
        confirm("A copy for tests would reach the same receivers. Is this the real database?", yes).await?;
    }

    let released = queue::release_restored(connection, by).await.map_err(query_failure("releasing the database"));
    if released.map_err(|failure| failure.advise("repeat the command; it goes on where it stopped"))? {
        print_stderr(format!("released the restored database, by {}; other holds stay", by.name()));
    } else {
        print_stderr("no restore holds this database, and the next replica may use it at a new address");
    }

    report_held_channels(connection, None).await?;
    Ok(String::new())
}

/// A line for each kind of receiver that the database has. Those that lose the most by a wrong release come first.
async fn describe_receivers(connection: &mut PgConnection) -> Result<Vec<String>, sqlx::Error> {
    let kinds = [
        (Scim::channel_name(), "SCIM destinations"),
        (SsfPush::channel_name(), "streams"),
        (BackchannelLogout::channel_name(), "clients"),
        (Webhook::channel_name(), "webhook endpoints"),
    ];

    let mut lines = Vec::new();
    for (channel, noun) in kinds {
        let kind = Vec::from_iter(receivers_of(channel.as_str()));
        let found = receivers::search(&kind, connection, "", None, u32::from(MAX_NAMED_RECEIVERS) + 1).await?;
        let named = Vec::from_iter(found.iter().take(MAX_NAMED_RECEIVERS.into()).map(describe_receiver));
        let more = if found.len() > named.len() { ", and more" } else { "" };
        if !named.is_empty() {
            lines.push(format!("this database sends to the {noun} {}{more}", named.join(", ")));
        }
    }
    Ok(lines)
}

/// The host tells a real receiver from one for tests. The rest of a URL may be a secret.
fn describe_receiver(receiver: &Receiver) -> String {
    let name = escape_controls(&receiver.name);
    let url = receiver.url.as_deref().and_then(|url| Url::parse(url).ok());
    match url.as_ref().and_then(Url::host_str) {
        Some(host) => format!("{name} at {host}"),
        None => name.to_string(),
    }
}

async fn describe_backlog(connection: &mut PgConnection) -> Result<String, sqlx::Error> {
    let mut counts = Vec::new();
    for channel in inspect::channels_with_rows(connection).await? {
        let Ok(name) = channel.parse() else { continue };
        let pending = Filter { channel: Some(name), status: Some(Status::Pending), ..Filter::default() };
        let count = inspect::count(connection, &pending).await?;
        if count.least > 0 {
            counts.push(format!("{count} in {channel}"));
        }
    }

    Ok(if counts.is_empty() { "no delivery waits".to_owned() } else { format!("waiting: {}", counts.join(", ")) })
}
