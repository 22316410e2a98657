//! Answers the older methods of [`Channel`] from its policy.
//!
//! A channel implements `policy`, or `name` and `max_age` and perhaps `limits`, and all four must answer. If it has
//! neither `policy` nor `limits`, each default calls the other. A default method cannot tell whether another one was
//! overridden, so each thread remembers the channel that it is asking.

use std::any::TypeId;
use std::cell::Cell;

use super::{Channel, ChannelPolicy};

/// A channel's type and address. Both are needed, because a channel that wraps this one may share either.
type ChannelIdentity = (TypeId, *const ());

thread_local! {
    static ASKED: Cell<Option<ChannelIdentity>> = const { Cell::new(None) };
}

/// The channel that was being asked before. Dropping this restores it, also after a panic.
struct ReentrancyGuard(Option<ChannelIdentity>);

impl Drop for ReentrancyGuard {
    fn drop(&mut self) {
        ASKED.set(self.0);
    }
}

/// The channel's policy, or `None` if the call comes from the building of that policy.
pub(super) fn policy_unless_reentrant<C: Channel + ?Sized>(channel: &C) -> Option<ChannelPolicy> {
    let this = Some((TypeId::of::<C>(), std::ptr::from_ref(channel).cast()));
    let outer = ReentrancyGuard(ASKED.replace(this));
    (outer.0 != this).then(|| channel.policy())
}
