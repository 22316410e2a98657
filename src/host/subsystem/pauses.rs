//! Lets a test stop an attempt at a known step, so that a kill hits it on a machine of any speed.

use std::sync::{Arc, Mutex};

use postrider_actors::{ChannelName, DeliveryId, Lease};
use tokio::sync::oneshot;

use crate::model::mutex::IgnorePoison;

/// The step of an attempt at which it pauses.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[non_exhaustive]
pub enum Moment {
    /// A sender has begun the attempt, and the receiver has nothing yet.
    BeforeSend,
    /// The receiver has answered, and the sender does not know it yet.
    AfterSend,
}

/// A paused attempt. It goes on when this drops.
#[derive(Debug)]
pub(crate) struct PausedAttempt {
    pub(crate) delivery: DeliveryId,
    _resume: oneshot::Sender<()>,
}

#[derive(Debug)]
struct PauseRequest {
    channel: ChannelName,
    moment: Moment,
    reached: oneshot::Sender<PausedAttempt>,
}

/// The pauses that no attempt has reached yet. Empty outside of tests.
#[derive(Debug, Clone, Default)]
pub(crate) struct PauseRequests(Arc<Mutex<Vec<PauseRequest>>>);

impl PauseRequests {
    pub(crate) fn request(&self, channel: ChannelName, moment: Moment) -> oneshot::Receiver<PausedAttempt> {
        let (reached, attempt) = oneshot::channel();
        self.0.locked().push(PauseRequest { channel, moment, reached });
        attempt
    }

    fn take(&self, channel: &ChannelName, moment: Moment) -> Option<PauseRequest> {
        let mut requests = self.0.locked();
        requests.retain(|request| !request.reached.is_closed());
        let index = requests.iter().position(|request| request.channel == *channel && request.moment == moment)?;
        Some(requests.remove(index))
    }

    pub(super) async fn pause_if_requested(&self, lease: &Lease, moment: Moment) {
        let Some(request) = self.take(&lease.delivery.channel, moment) else { return };
        let (resume, resumed) = oneshot::channel();
        let _ = request.reached.send(PausedAttempt { delivery: lease.delivery.id, _resume: resume });
        let _ = resumed.await;
    }
}
