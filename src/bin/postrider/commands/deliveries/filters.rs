//! The filters of `postrider deliveries list`, `retry` and `cancel`.

use std::str::FromStr;
use std::time::Duration;

use clap::Args;
use postrider::internal::search::{Criteria, Criterion};
use postrider::internal::time::Moment;
use postrider::queue::{Filter, Period};
use postrider_actors::{ChannelName, Reason, Status};
use sqlx::PgConnection;

use super::list::database_now;
use crate::duration;
use crate::failure::{Exit, Failure};
use crate::stderr::print_stderr;

/// Filters that must all match.
#[derive(Debug, Clone, Args)]
pub(crate) struct FilterArguments {
    /// Only this status: pending, succeeded, failed (dead letters) or cancelled.
    #[arg(long)]
    status: Option<Status>,
    /// Only this channel.
    #[arg(long, value_name = "NAME")]
    channel: Option<ChannelName>,
    /// Only this owner.
    #[arg(long)]
    owner: Option<String>,
    /// Only e-mail to this address, to any address of this @domain, or to the account with this handle or id.
    #[arg(long, value_name = "ADDRESS|@DOMAIN|HANDLE", conflicts_with = "owner")]
    pub(super) to: Option<String>,
    /// Only the mail, logouts, security events and SCIM changes of the account with this id.
    #[arg(long, value_name = "ID")]
    account: Option<String>,
    /// Only this customer's webhooks.
    #[arg(long, value_name = "NAME")]
    customer: Option<String>,
    /// Only the receivers with this id, name or URL, in any letter case.
    #[arg(long, value_name = "ID|NAME|URL")]
    receiver: Option<String>,
    /// Only this event type or template, such as invoice.paid or 'invoice.*'.
    #[arg(long, value_name = "TYPE")]
    event_type: Option<String>,
    /// Only this reference, in any letter case.
    #[arg(long, value_name = "TEXT")]
    reference: Option<String>,
    /// Only the e-mail with this Message-ID.
    #[arg(long, value_name = "ID")]
    message_id: Option<String>,
    /// Only the e-mails of this announcement. Cancelling them withdraws the announcement.
    #[arg(long, value_name = "ID")]
    announcement: Option<uuid::Uuid>,
    /// Only this subject.
    #[arg(long)]
    subject: Option<String>,
    /// Only this ordering key.
    #[arg(long)]
    key: Option<String>,
    /// Only this last error: a status code such as 503, or a kind such as timeout.
    #[arg(long, value_name = "CODE|KIND", value_parser = Reason::stored)]
    error: Option<Reason>,
    /// Only these causes of the error, as `summary` prints them.
    #[arg(long, value_name = "CAUSES", requires = "error", value_parser = postrider::internal::parse_cause_filter)]
    cause: Option<String>,
    /// Only deliveries that have had their status for longer than this.
    #[arg(long, value_name = "TIME", value_parser = duration::parse)]
    older_than: Option<Duration>,
    #[command(flatten)]
    period: PeriodArguments,
}

/// A period, as people type it.
#[derive(Debug, Clone, Args)]
pub(crate) struct PeriodArguments {
    /// Only what happened at this time or later: '2026-01-31 09:30' (UTC), or 3h for three hours ago.
    #[arg(long, value_name = "TIME", value_parser = Moment::from_str)]
    pub(crate) since: Option<Moment>,
    /// Only what happened before this time. A date stands for the beginning of its day.
    #[arg(long, value_name = "TIME", value_parser = Moment::from_str)]
    until: Option<Moment>,
}

impl PeriodArguments {
    pub(crate) fn is_given(&self) -> bool {
        self.since.is_some() || self.until.is_some()
    }

    /// The period by the database's clock. Warns if nothing can be in it.
    pub(crate) async fn resolve(&self, connection: &mut PgConnection) -> Result<Period, Failure> {
        self.resolve_with_age(connection, None).await
    }

    async fn resolve_with_age(
        &self,
        connection: &mut PgConnection,
        older_than: Option<Duration>,
    ) -> Result<Period, Failure> {
        let now = database_now(connection).await?;
        let period = Period::between(self.since, self.until, now)
            .map_err(|empty| Failure::new(Exit::Usage, "cannot use --since").because(&empty))?;
        if let Some(empty) = period.why_empty(older_than, now) {
            print_stderr(format!("warning: {empty}"));
        }
        Ok(period)
    }
}

impl FilterArguments {
    pub(super) fn is_given(&self) -> bool {
        self.criteria_in_period(Period::default()) != Criteria::default() || self.period.is_given()
    }

    pub(super) async fn criteria(&self, connection: &mut PgConnection) -> Result<Criteria, Failure> {
        Ok(self.criteria_in_period(self.period.resolve_with_age(connection, self.older_than).await?))
    }

    fn criteria_in_period(&self, period: Period) -> Criteria {
        let announcement = self.announcement.map(|id| id.to_string());
        Criteria::new(self.filter(), period).with([
            (Criterion::Cause, self.cause.as_ref()),
            (Criterion::To, self.to.as_ref()),
            (Criterion::Account, self.account.as_ref()),
            (Criterion::Customer, self.customer.as_ref()),
            (Criterion::Receiver, self.receiver.as_ref()),
            (Criterion::EventType, self.event_type.as_ref()),
            (Criterion::Reference, self.reference.as_ref()),
            (Criterion::MessageId, self.message_id.as_ref()),
            (Criterion::Announcement, announcement.as_ref()),
        ])
    }

    pub(super) fn filter(&self) -> Filter {
        Filter {
            channel: self.channel.clone(),
            status: self.status,
            owner: self.owner.clone(),
            subject: self.subject.clone(),
            ordering_key: self.key.clone(),
            error: self.error,
            older_than: self.older_than,
        }
    }
}
