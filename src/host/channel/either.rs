//! The default implementations of [`Channel::policy`] and of the older methods that it replaces. Each half answers from
//! the other.
//!
//! A channel implements `policy`, or `name` and `max_age` and perhaps `limits`. If it has no `limits`, the default
//! `policy` asks for `limits`, and the default `limits` asks for `policy`. To end that loop, each thread keeps a list
//! of the channels that it is asking.

use std::any::TypeId;
use std::cell::RefCell;
use std::time::Duration;

use postrider_actors::ChannelName;

use super::{Channel, ChannelPolicy};
use crate::model::limits::Limits;

/// A channel's type and address. Both are needed, because a channel that wraps this one may share either.
type Identity = (TypeId, *const ());

thread_local! {
    static ASKED: RefCell<Vec<Identity>> = const { RefCell::new(Vec::new()) };
}

fn identity<C: Channel + ?Sized>(channel: &C) -> Identity {
    (TypeId::of::<C>(), std::ptr::from_ref(channel).cast())
}

/// Keeps a channel on the list until it is dropped, also if the channel panics.
struct Asking;

impl Asking {
    fn begin<C: Channel + ?Sized>(channel: &C) -> Self {
        ASKED.with_borrow_mut(|asked| asked.push(identity(channel)));
        Self
    }
}

impl Drop for Asking {
    fn drop(&mut self) {
        ASKED.with_borrow_mut(|asked| asked.truncate(asked.len().saturating_sub(1)));
    }
}

/// Builds a policy from the older methods.
pub(super) fn policy<C: Channel + ?Sized>(channel: &C) -> ChannelPolicy {
    let _asking = Asking::begin(channel);
    ChannelPolicy::new(channel.name()).with_max_age(channel.max_age()).with_limits(channel.limits())
}

/// Reads a part of the channel's policy. Returns `None` if that policy is just being built from this part.
fn from_policy<C: Channel + ?Sized, T>(channel: &C, part: impl FnOnce(&ChannelPolicy) -> T) -> Option<T> {
    if ASKED.with_borrow(|asked| asked.contains(&identity(channel))) {
        return None;
    }
    let _asking = Asking::begin(channel);
    Some(part(&channel.policy()))
}

#[allow(clippy::expect_used)] // a mistake in the source code that every start shows
pub(super) fn name<C: Channel + ?Sized>(channel: &C) -> ChannelName {
    from_policy(channel, |policy| policy.name().clone())
        .expect("a channel implements `policy`, or `name` and `max_age`")
}

pub(super) fn max_age<C: Channel + ?Sized>(channel: &C) -> Duration {
    from_policy(channel, ChannelPolicy::max_age).unwrap_or(ChannelPolicy::DEFAULT_MAX_AGE)
}

pub(super) fn limits<C: Channel + ?Sized>(channel: &C) -> Limits {
    from_policy(channel, ChannelPolicy::limits).unwrap_or_default()
}
