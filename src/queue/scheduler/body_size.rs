//! Keeps slots and memory free for a password reset while a mail channel sends files.

/// A body with more bytes is medium. Mail without files is smaller, because Gmail cuts its HTML off at 102 kB.
pub(crate) const MEDIUM_BODY_BYTES: i32 = 128 << 10;
/// A body with more bytes is large. The first byte is not content.
pub(in crate::queue) const LARGE_BODY_BYTES: i32 = (1 << 20) + 1;
/// No further large body begins while this many are in flight, or this many bytes of them. The others stay in the
/// database.
const MAX_LARGE_IN_FLIGHT: usize = 4;
const MAX_LARGE_BYTES_IN_FLIGHT: i64 = 24 << 20;
/// One slot in this many is kept for small mail. Medium mail needs most of the slots, or a distant relay would slow it
/// down.
const SMALL_MAIL_SLOTS_DIVISOR: usize = 8;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum BodySize {
    Small,
    Medium,
    Large,
}

impl BodySize {
    pub(super) const COUNT: usize = 3;

    pub(super) const fn of(bytes: i32) -> Self {
        if bytes > LARGE_BODY_BYTES {
            Self::Large
        } else if bytes > MEDIUM_BODY_BYTES {
            Self::Medium
        } else {
            Self::Small
        }
    }

    pub(super) const fn max_bytes(self) -> Option<i32> {
        match self {
            Self::Small => Some(MEDIUM_BODY_BYTES),
            Self::Medium => Some(LARGE_BODY_BYTES),
            Self::Large => None,
        }
    }
}

/// The deliveries that the next claim may take.
#[derive(Debug, Clone, Copy)]
pub(super) struct BodyRoom {
    pub(super) largest: BodySize,
    /// A claim learns the sizes only from its result, so it must allow for each delivery having a file.
    pub(super) max_deliveries: usize,
}

impl BodyRoom {
    pub(super) const UNLIMITED: Self = Self { largest: BodySize::Large, max_deliveries: usize::MAX };

    /// The room in a channel with so many `slots`, beside bodies of these bytes.
    pub(super) fn beside(in_flight: impl Iterator<Item = i32> + Clone, slots: usize) -> Self {
        let kept_for_small = slots / SMALL_MAIL_SLOTS_DIVISOR;
        let files = in_flight.clone().filter(|bytes| *bytes > MEDIUM_BODY_BYTES).count();
        let max_deliveries =
            if kept_for_small == 0 { usize::MAX } else { slots.saturating_sub(kept_for_small + files) };
        if max_deliveries == 0 {
            return Self { largest: BodySize::Small, ..Self::UNLIMITED };
        }
        let large = in_flight.filter(|bytes| *bytes > LARGE_BODY_BYTES);
        // Even in a channel with few slots, large bodies leave one to other mail.
        let max_large = slots.saturating_sub(1).clamp(1, MAX_LARGE_IN_FLIGHT);
        let has_room_for_large =
            large.clone().count() < max_large && large.map(i64::from).sum::<i64>() < MAX_LARGE_BYTES_IN_FLIGHT;
        Self { largest: if has_room_for_large { BodySize::Large } else { BodySize::Medium }, max_deliveries }
    }
}
