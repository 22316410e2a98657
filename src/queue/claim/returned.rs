//! Finds deliveries that have come back to their old place in the line: those of a dead sender, and those given back.
//!
//! That place lies behind the cursors of all replicas, where only a search of everything would find it. Other replicas
//! are told too, because this one may be shutting down or have no sender left.

use std::collections::{BTreeSet, HashMap};
use std::sync::{Mutex, MutexGuard, PoisonError};

use chrono::{DateTime, Utc};
use postrider_actors::ChannelName;
use tokio::sync::Notify;

use crate::queue::PgQueue;

#[derive(Debug, Default)]
pub(crate) struct Returned {
    channels: Mutex<Channels>,
    news: Notify,
}

#[derive(Debug, Default)]
struct Channels {
    /// Where the next claim must begin; `None`: at the front. The cursors cannot keep this, because a claim that is
    /// under way moves them forward again.
    back_to: HashMap<ChannelName, Option<DateTime<Utc>>>,
    untold: BTreeSet<ChannelName>,
}

impl Returned {
    fn channels(&self) -> MutexGuard<'_, Channels> {
        self.channels.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Makes the channel's next claim begin no later than `to`, or at the front.
    pub(crate) fn look_back(&self, channel: &ChannelName, to: Option<DateTime<Utc>>) {
        self.channels().back_to.entry(channel.clone()).and_modify(|known| *known = to.min(*known)).or_insert(to);
    }

    pub(in crate::queue) fn tell_others(&self, channel: &ChannelName) {
        self.channels().untold.insert(channel.clone());
        self.news.notify_one();
    }

    /// Waits until there may be something to tell other replicas.
    pub(crate) async fn news(&self) {
        self.news.notified().await;
    }

    pub(crate) fn take_untold(&self) -> BTreeSet<ChannelName> {
        std::mem::take(&mut self.channels().untold)
    }
}

impl PgQueue {
    pub(crate) fn returned(&self) -> &Returned {
        &self.returned
    }

    /// Moves the cursors of the channel and its owners back. A claim calls this before it reads them.
    pub(super) fn go_back_for_returned(&self, channel: &ChannelName) {
        let Some(to) = self.returned().channels().back_to.remove(channel) else { return };
        for cursors in [&self.cursors, &self.small_cursors] {
            match to {
                Some(to) => cursors.go_back(channel, to),
                None => cursors.forget(channel),
            }
        }
        self.lanes.turns(channel, |turns| turns.go_back(to));
    }
}
