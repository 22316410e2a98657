//! Decides how many slots the senders of each channel have. tests/program/channels/webhook tests it under a limit of
//! open files.

use std::num::NonZeroUsize;

use crate::host::channel::{ChannelPolicy, Channels};
use crate::queue::{PgQueue, SlotCounts};

const SENDERS_PER_CHANNEL: usize = 2;

/// Writes the slots of each sender into the policies. `configured` is the engine's number. If that is 1, the channels'
/// defaults apply, all cut by the same factor if together they exceed `max_slots`. Only a channel with its whole
/// default may go beyond it, and extra slots get only what the defaults leave.
pub(in crate::host) fn allocate(channels: &Channels, configured: NonZeroUsize, max_slots: usize) -> Channels {
    let total = |slots_per_sender: fn(&ChannelPolicy) -> usize| {
        let all = channels.iter_with_policies().map(|(_, policy)| slots_per_sender(policy) as f64);
        SENDERS_PER_CHANNEL as f64 * all.sum::<f64>()
    };
    let defaults = total(|policy| policy.default_slots_per_sender().get());
    let part = (max_slots as f64 / defaults).min(1.0);
    let left = max_slots as f64 - total(|policy| policy.default_slots_per_sender().get().max(least_slots(policy)));
    let part_of_extra = (left / total(ChannelPolicy::extra_slots_per_sender).max(1.0)).clamp(0.0, 1.0);

    let is_default = configured == NonZeroUsize::MIN;
    if is_default && part < 1.0 {
        tracing::warn!(
            slots = max_slots,
            "channels get fewer slots than usual, because this process may open few files; raise `ulimit -n` or LimitNOFILE to 16384"
        );
    }

    channels.with_policies(|policy| {
        let default = NonZeroUsize::new((policy.default_slots_per_sender().get() as f64 * part) as usize);
        let slots = default.filter(|_| is_default).unwrap_or(configured);
        let slots = policy.least_slots_per_sender().map_or(slots, |min| min.max(slots));
        let can_exceed_slots = policy.can_exceed_slots() && is_default && part >= 1.0;

        // Without adaptive limits, nothing would keep the extra slots from one server.
        let has_extra = is_default && policy.has_adaptive_limits();
        let extra = if has_extra { (policy.extra_slots_per_sender() as f64 * part_of_extra) as usize } else { 0 };
        policy.with_least_slots_per_sender(slots).exceeding_slots(can_exceed_slots).with_extra_slots_per_sender(extra)
    })
}

fn least_slots(policy: &ChannelPolicy) -> usize {
    policy.least_slots_per_sender().map_or(0, NonZeroUsize::get)
}

/// Gives the queue a scheduler for each channel, after their slots are [allocated](allocate).
pub(in crate::host) fn attach_schedulers(queue: PgQueue, channels: &Channels, configured: NonZeroUsize) -> PgQueue {
    let policies = channels.iter_with_policies().map(|(_, policy)| policy);
    let policies = policies.map(|policy| {
        let base = policy.least_slots_per_sender().unwrap_or(configured).get().saturating_mul(SENDERS_PER_CHANNEL);
        (policy, SlotCounts { base, extra: policy.extra_slots_per_sender() * SENDERS_PER_CHANNEL })
    });
    queue.with_policies(policies, configured > NonZeroUsize::MIN)
}

#[cfg(test)]
#[allow(clippy::unwrap_used)]
mod tests {
    use std::sync::Arc;

    use postrider_actors::Transport;
    use sqlx::PgConnection;

    use super::*;
    use crate::host::channel::Channel;
    use crate::model::delivery::NewDelivery;
    use crate::model::event::{Occurred, RecordError};
    use crate::queue::{Effect, Reads};

    struct OnlyPolicy(ChannelPolicy);

    #[async_trait::async_trait]
    impl Channel for OnlyPolicy {
        fn policy(&self) -> ChannelPolicy {
            self.0.clone()
        }

        async fn deliveries(&self, _: &mut PgConnection, _: &Occurred<'_>) -> Result<Vec<NewDelivery>, RecordError> {
            Ok(Vec::new())
        }

        fn transport(&self, _: &Reads) -> Arc<dyn Transport<Effect>> {
            unreachable!("nothing is sent")
        }
    }

    /// The slots of each sender, as the engine gets them, in a channel with extra slots and in one without.
    fn slots(change: fn(ChannelPolicy) -> ChannelPolicy, configured: usize, max_slots: usize) -> Vec<usize> {
        let named =
            |name, slots: usize| ChannelPolicy::named(name).with_default_slots_per_sender(slots.try_into().unwrap());
        let hooks = change(named("hooks", 80).with_extra_slots_per_sender(100).with_adaptive_limits(true));
        let channels = Channels::new(vec![Arc::new(OnlyPolicy(hooks)), Arc::new(OnlyPolicy(named("letters", 20)))]);

        let policies = allocate(&channels.unwrap(), configured.try_into().unwrap(), max_slots).policies();
        policies.iter().map(|policy| policy.timing.least_slots_per_sender.unwrap().get()).collect()
    }

    #[test]
    fn with_few_files_the_extra_slots_go_first() {
        for (max_slots, expected) in [(usize::MAX, [180, 20]), (300, [130, 20]), (200, [80, 20]), (100, [40, 10])] {
            assert_eq!(slots(|policy| policy, 1, max_slots), expected, "{max_slots} slots");
        }
    }

    #[test]
    fn a_chosen_number_and_a_channel_without_adaptive_limits_get_no_extra_slots() {
        assert_eq!(slots(|policy| policy, 7, usize::MAX), [7, 7]);
        assert_eq!(slots(|policy| policy.with_least_slots_per_sender(NonZeroUsize::MIN), 1, usize::MAX), [80, 20]);
        assert_eq!(slots(|policy| policy.with_default_slots_per_sender(NonZeroUsize::MIN), 1, usize::MAX), [1, 20]);
        assert_eq!(slots(|policy| policy.with_adaptive_limits(false), 1, usize::MAX), [80, 20]);
    }
}
