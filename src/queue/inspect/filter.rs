//! Describes which deliveries an operator or a host means.

use std::time::Duration;

use chrono::{DateTime, Utc};
use postrider_actors::{ChannelName, Reason, Status};
use sqlx::PgConnection;

use crate::model::time::{EmptyRangeError, Moment};
use crate::queue::inspect::channels::channels_with_rows;

/// Deliveries that match all fields that are set. The default matches every delivery.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct Filter {
    /// In this channel, whether it is registered here or not.
    pub channel: Option<ChannelName>,
    /// With this status.
    pub status: Option<Status>,
    /// For this owner.
    ///
    /// **A customer, an address or your own id of an account finds nothing here.** Search for each owner that
    /// [`owners_meant`](crate::channels::owners_meant) returns for that name. A webhook's owner is the id of its
    /// [endpoint](crate::channels::webhook::endpoints()).
    pub owner: Option<String>,
    /// About this subject.
    ///
    /// Set [`owner`](Self::owner) too. A search by subject alone can [stop early](crate::queue::Found::back_to), and
    /// miss older deliveries.
    pub subject: Option<String>,
    /// With this ordering key.
    pub ordering_key: Option<String>,
    /// With this error in the last attempt.
    pub error: Option<Reason>,
    /// In their status for longer than this. While a delivery is pending, this counts from its creation, the end of
    /// its delay, or the last retry by an operator.
    pub older_than: Option<Duration>,
}

/// A period by the database's clock, from `since` up to but not including `until`.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub struct Period {
    /// The first time; `None` is the beginning.
    pub since: Option<DateTime<Utc>>,
    /// The end; `None` is now.
    pub until: Option<DateTime<Utc>>,
}

impl Period {
    /// The period between two times that a person or a program gave. `now` is the database's time.
    ///
    /// # Errors
    /// Both are the same plain date, which is meant as that whole day.
    #[doc(hidden)]
    pub fn between(since: Option<Moment>, until: Option<Moment>, now: DateTime<Utc>) -> Result<Self, EmptyRangeError> {
        match since {
            Some(day @ Moment::Day(_)) if until == since => Err(EmptyRangeError::OneDate(day.resolve(now))),
            _ => {
                Ok(Self { since: since.map(|since| since.resolve(now)), until: until.map(|until| until.resolve(now)) })
            }
        }
    }

    /// The reason why nothing can be in it, beside a filter by age. A program that polls can ask for such a period, so
    /// commands and the API only warn.
    #[doc(hidden)]
    pub fn why_empty(self, older_than: Option<Duration>, now: DateTime<Utc>) -> Option<EmptyRangeError> {
        EmptyRangeError::check_order(self.since, self.until)
            .and(EmptyRangeError::check_start(self.since, older_than, now))
            .err()
    }
}

impl Filter {
    pub(in crate::queue) async fn matching_channels(
        &self,
        connection: &mut PgConnection,
    ) -> Result<Vec<String>, sqlx::Error> {
        match &self.channel {
            Some(channel) => Ok(vec![channel.to_string()]),
            None => channels_with_rows(connection).await,
        }
    }

    /// The statuses of `all` that match.
    pub(in crate::queue) fn matching_statuses(&self, all: &[Status]) -> Vec<Status> {
        all.iter().copied().filter(|status| self.status.is_none_or(|wanted| wanted == *status)).collect()
    }

    /// Whether it has conditions besides channel and status.
    pub(in crate::queue) fn has_extra_conditions(&self) -> bool {
        let Self { channel: _, status: _, owner, subject, ordering_key, error, older_than } = self;
        let texts = [owner, subject, ordering_key];
        texts.iter().any(|text| text.is_some()) || error.is_some() || older_than.is_some()
    }
}
