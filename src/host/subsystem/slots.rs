//! Decides how many slots the senders of each channel have. tests/program/channels/webhook tests it under a limit of
//! open files.

use std::num::NonZeroUsize;

use crate::host::channel::Channels;
use crate::queue::PgQueue;

const SENDERS_PER_CHANNEL: usize = 2;

/// Writes the slots of each sender into the policies. `configured` is the engine's number. If that is 1, the channels'
/// defaults apply, all cut by the same factor if together they exceed `max_slots`. Only a channel with its whole
/// default may go beyond it.
pub(in crate::host) fn allocate(channels: &Channels, configured: NonZeroUsize, max_slots: usize) -> Channels {
    let defaults = channels.iter_with_policies().map(|(_, policy)| policy.default_slots_per_sender().get() as f64);
    let part = (max_slots as f64 / (SENDERS_PER_CHANNEL as f64 * defaults.sum::<f64>())).min(1.0);
    let is_default = configured == NonZeroUsize::MIN;
    if is_default && part < 1.0 {
        tracing::warn!(
            slots = max_slots,
            "channels get fewer slots than usual, because this process may open few files; raise `ulimit -n` or LimitNOFILE to 8192"
        );
    }
    channels.with_policies(|policy| {
        let default = NonZeroUsize::new((policy.default_slots_per_sender().get() as f64 * part) as usize);
        let slots = default.filter(|_| is_default).unwrap_or(configured);
        let slots = policy.least_slots_per_sender().map_or(slots, |min| min.max(slots));
        let can_exceed_slots = policy.can_exceed_slots() && is_default && part >= 1.0;
        policy.with_least_slots_per_sender(slots).exceeding_slots(can_exceed_slots)
    })
}

/// Gives the queue a scheduler for each channel, after their slots are [allocated](allocate).
pub(in crate::host) fn attach_schedulers(queue: PgQueue, channels: &Channels, configured: NonZeroUsize) -> PgQueue {
    let policies = channels.iter_with_policies().map(|(_, policy)| policy);
    let policies = policies.map(|policy| {
        (policy, policy.least_slots_per_sender().unwrap_or(configured).get().saturating_mul(SENDERS_PER_CHANNEL))
    });
    queue.with_policies(policies, configured > NonZeroUsize::MIN)
}
