//! Records the deliveries of events in a process that lacks the key or the setting to send them.
//!
//! Recording needs neither, so the deliveries wait for a replica that can send them. These channels have no actors.
//!
//! A host without the key may also have no use for the channel. A sign-out must not fail, so an event causes no
//! delivery here if the directory lacks the method, or if Postrider's tables of accounts are out of reach.

use std::sync::{Arc, Once};

use async_trait::async_trait;
use postrider_actors::{ChannelName, Transport};
use sqlx::PgConnection;
use uuid::Uuid;

use super::HostComponents;
use crate::channels::mail::links::Pages;
use crate::channels::{Announcement, BackchannelLogout, Email, Scim, SsfPoll, SsfPush, logout, mail, scim, ssf};
use crate::host::channel::{Channel, ChannelPolicy, Channels, Page};
use crate::identity::ReferenceDirectory;
use crate::identity::directory::Directory;
use crate::identity::directory::events::{AnnouncementSent, Notified, SessionRevoked};
use crate::identity::stream_directory::check_account_exists;
use crate::model::delivery::NewDelivery;
use crate::model::directory::{DirectoryTables, NotImplementedError};
use crate::model::event::{Occurred, RecordError};
use crate::queue::{Effect, Reads};
use crate::receivers::can_read_tables;
use crate::service::settings::Settings;

const LOGOUT_TABLES: &[&str] = &["oidc_session_clients", "oidc_clients"];
const MAIL_TABLES: &[&str] = &["notifications", "accounts", "email_addresses"];
const STREAM_TABLES: &[&str] = &["event_streams", "accounts", "email_addresses"];

/// Adds the recording that `channels` lack, except where a channel of the host replaces the built-in one.
pub(super) fn add_recording(
    channels: &Channels,
    settings: &Settings,
    parts: &HostComponents,
    has_links: bool,
    host_channels: &[ChannelName],
) -> Channels {
    let mut kinds = Vec::new();
    if !settings.is_signing_enabled() {
        kinds.push(Kind::Logout);
    }
    // No actor of this process would drop the mail, so it would wait for ever.
    let wants_no_mail = settings.drop_mail && !settings.has_mail_channels();
    if !has_links && !wants_no_mail {
        // Only a process with mail channels refuses invalid pages.
        let pages = settings.build_link_pages().ok().flatten().unwrap_or_else(Pages::without_base);
        kinds.extend([Kind::Email(Box::new(pages)), Kind::Announcement]);
    }
    if !settings.ssf {
        kinds.extend([Kind::SsfPush, Kind::SsfPoll]);
    }
    if !settings.scim {
        kinds.push(Kind::Scim);
    }

    let keyless: Vec<Arc<dyn Channel>> = kinds
        .into_iter()
        .map(|kind| Arc::new(Keyless { kind, directory: parts.directory(), warned: Once::new() }) as Arc<dyn Channel>)
        .filter(|channel| !host_channels.contains(channel.policy().name()))
        .collect();

    // `serve` must learn that this process has its own accounts, or it would take their waiting mail for obsolete.
    let has_own_tables = parts.directory().tables() == DirectoryTables::Host;
    let channels = channels.with_policies(|policy| {
        let is_keyless = keyless.iter().any(|channel| channel.policy().name() == policy.name());
        if is_keyless && has_own_tables { policy.with_directory_tables(Some(DirectoryTables::Host)) } else { policy }
    });
    channels.with_recording_only(keyless)
}

enum Kind {
    Logout,
    Email(Box<Pages>),
    Announcement,
    SsfPush,
    SsfPoll,
    Scim,
}

struct Keyless {
    kind: Kind,
    directory: Arc<dyn Directory>,
    warned: Once,
}

impl Keyless {
    async fn can_read(
        &self,
        connection: &mut PgConnection,
        event: &Occurred<'_>,
        reference_tables: &[&str],
    ) -> Result<bool, sqlx::Error> {
        // Streams and destinations are in Postrider's tables, whatever the host's directory is.
        let has_only_reference_receivers = matches!(self.kind, Kind::SsfPush | Kind::SsfPoll | Kind::Scim);
        if !has_only_reference_receivers && !self.directory.reads_reference_tables() {
            return Ok(true);
        }

        match can_read_tables(connection, "postrider_identity", reference_tables).await? {
            Some(true) => return Ok(true),
            Some(false) => self.warn_once(event, &"this role may not read the schema postrider_identity"),
            // Without the schema, there is no receiver that could miss the event.
            None if has_only_reference_receivers => {}
            None => self.warn_once(event, &"the schema postrider_identity is missing"),
        }
        Ok(false)
    }

    /// Records for streams like `channel`, but records nothing about a user whom only the host's tables have.
    async fn stream_deliveries(
        &self,
        channel: impl Channel,
        connection: &mut PgConnection,
        event: &Occurred<'_>,
    ) -> Result<Vec<NewDelivery>, RecordError> {
        let recording = async {
            let deliveries = channel.deliveries(connection, event).await?;
            // Such a host records `SessionRevoked` for its logouts, and tells the streams of that by `tell_streams`.
            if let Some(account) = ssf::account_of(event)
                && !deliveries.is_empty()
                && !self.directory.reads_reference_tables()
            {
                check_account_exists(connection, account).await?;
            }
            Ok(deliveries)
        };

        match recording.await {
            Err(RecordError::Database(sqlx::Error::InvalidArgument(why))) => {
                self.warn_once(event, &why);
                Ok(Vec::new())
            }
            result => result,
        }
    }

    fn ignore_missing_method<T: Default>(
        &self,
        event: &Occurred<'_>,
        result: Result<T, RecordError>,
    ) -> Result<T, RecordError> {
        match result {
            Err(RecordError::Database(sqlx::Error::Configuration(error))) if error.is::<NotImplementedError>() => {
                self.warn_once(event, &error);
                Ok(T::default())
            }
            result => result,
        }
    }

    fn warn_once(&self, event: &Occurred<'_>, why: &dyn std::fmt::Display) {
        self.warned.call_once(|| {
            tracing::warn!("the event {} causes no delivery in {}, because {why}", event.kind(), self.policy().name());
        });
    }

    fn announcement(&self) -> Announcement {
        Announcement::recording(Arc::clone(&self.directory))
    }
}

#[async_trait]
impl Channel for Keyless {
    fn policy(&self) -> ChannelPolicy {
        let (name, max_age) = match self.kind {
            Kind::Logout => (BackchannelLogout::channel_name(), BackchannelLogout::MAX_AGE),
            Kind::Email(_) => (Email::channel_name(), Email::MAX_AGE),
            Kind::Announcement => (Announcement::channel_name(), Announcement::MAX_AGE),
            Kind::SsfPush => (SsfPush::channel_name(), SsfPush::MAX_AGE),
            Kind::SsfPoll => (SsfPoll::channel_name(), SsfPoll::MAX_AGE),
            Kind::Scim => (Scim::channel_name(), Scim::MAX_AGE),
        };
        ChannelPolicy::new(name).with_max_age(max_age)
    }

    async fn deliveries(
        &self,
        connection: &mut PgConnection,
        event: &Occurred<'_>,
    ) -> Result<Vec<NewDelivery>, RecordError> {
        let reference_tables = match self.kind {
            Kind::Logout => event.of::<SessionRevoked>().map(|_| LOGOUT_TABLES),
            Kind::Email(_) => event.of::<Notified>().map(|_| MAIL_TABLES),
            Kind::Announcement => None,
            Kind::SsfPush | Kind::SsfPoll => ssf::concerns_streams(event).then_some(STREAM_TABLES),
            Kind::Scim => scim::recording::concerns_destinations(event).then_some(scim::recording::TABLES),
        };
        if let Some(tables) = reference_tables
            && !self.can_read(connection, event, tables).await?
        {
            return Ok(Vec::new());
        }

        let deliveries = match &self.kind {
            Kind::Logout => logout::deliveries_for_event(&*self.directory, connection, event).await,
            Kind::Email(pages) => mail::deliveries_for_event(&*self.directory, pages, connection, event).await,
            Kind::SsfPush => {
                self.stream_deliveries(SsfPush::recording(Arc::new(ReferenceDirectory)), connection, event).await
            }
            Kind::SsfPoll => {
                self.stream_deliveries(SsfPoll::new(Arc::new(ReferenceDirectory)), connection, event).await
            }
            Kind::Scim if reference_tables.is_some() => scim::recording::deliveries_for_event(connection, event).await,
            Kind::Announcement | Kind::Scim => Ok(Vec::new()),
        };
        self.ignore_missing_method(event, deliveries)
    }

    async fn page(
        &self,
        connection: &mut PgConnection,
        event: &Occurred<'_>,
        after: Option<Uuid>,
    ) -> Result<Option<Page>, RecordError> {
        let is_concerned = matches!(self.kind, Kind::Announcement) && event.of::<AnnouncementSent>().is_some();
        if !is_concerned || (after.is_none() && !self.can_read(connection, event, MAIL_TABLES).await?) {
            return Ok(None);
        }
        self.ignore_missing_method(event, self.announcement().page(connection, event, after).await)
    }

    /// No actor asks for it. It would leave each delivery to another replica.
    fn transport(&self, reads: &Reads) -> Arc<dyn Transport<Effect>> {
        self.announcement().transport(reads)
    }
}
