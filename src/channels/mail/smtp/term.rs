//! The time limit of an attempt. The limit is extended while a slow relay needs more time.

use std::sync::Mutex;
use std::time::Duration;

use postrider_actors::Reason;
use tokio::time::{Instant, sleep, sleep_until, timeout_at};

use super::attempt::AttemptContext;
use crate::model::mutex::IgnorePoison;

pub(super) struct Term<'a> {
    pub(super) context: &'a dyn AttemptContext,
    pub(super) setting: Duration,
    /// The end of the attempt, and the deadline that its present step would like.
    times: Mutex<(Instant, Instant)>,
}

impl<'a> Term<'a> {
    pub(super) fn begin(context: &'a dyn AttemptContext, setting: Duration) -> Self {
        Self { context, setting, times: Mutex::new((Instant::now() + setting, Instant::now())) }
    }

    /// No message begins later, because one whose answer comes too late is sent again.
    pub(super) fn begin_by(&self) -> Instant {
        self.times.locked().0 - self.setting / 4
    }

    /// The deadline of steps before the message that may take `time`.
    pub(super) fn limit(&self, time: Duration) -> Instant {
        let until = Instant::now() + time;
        if self.context.facts().can_extend { until } else { until.min(self.begin_by()) }
    }

    /// Gives a step from the message on this `time`, as far as the attempt can be extended.
    pub(super) async fn allow<T>(&self, time: Duration, step: impl Future<Output = T>) -> Result<T, Reason> {
        self.times.locked().1 = Instant::now() + time;
        let (mut step, deadline) =
            (std::pin::pin!(step), || Some(*self.times.locked()).map(|(ends, wanted)| ends.min(wanted)));
        let mut result = Err(Reason::Timeout);
        while let Some(until) = deadline().filter(|until| *until > Instant::now()) {
            if let Ok(end) = timeout_at(until, &mut step).await {
                result = Ok(end);
                break;
            }
        }
        self.times.locked().1 = Instant::now();
        result
    }

    /// Extends the attempt while it runs, so that no step loses its time to an earlier one. Each has its own limit.
    pub(super) async fn keep_up<T>(&self) -> T {
        loop {
            // Later than the longest wait in line, because an extended attempt gives its slot to another.
            let ends = self.times.locked().0;
            sleep_until(ends - self.setting * 3 / 5).await;
            let time = (self.times.locked().1 - Instant::now()).max(self.setting * 2);
            match timeout_at(ends, self.context.more_time(time)).await {
                Ok(Some(later)) => self.times.locked().0 = later,
                _ => sleep(self.setting / 5).await,
            }
        }
    }
}
