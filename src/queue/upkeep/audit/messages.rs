//! Explains each finding and the next step, for an operator who is called at three in the morning.

use postrider_actors::FindingKind;

/// Says in a sentence what is wrong.
pub const fn meaning(kind: FindingKind) -> &'static str {
    match kind {
        FindingKind::Overdue => "due and not blocked, but not claimed",
        FindingKind::OverduePastMaxAge => {
            "due and not claimed, and past its maximum age: the next claim fails it unsent"
        }
        FindingKind::ChannelNotRegistered => "due, but its channel is not registered in this program",
        FindingKind::LeaseExpired => {
            "the delivery's lease expired during an attempt, and no replica has claimed the delivery again"
        }
        FindingKind::OutOfOrder => {
            "claimable or already sent, although an earlier delivery of its ordering key is unfinished"
        }
        FindingKind::DuplicateOrdinal => "two unfinished deliveries have the same place in their ordering key",
        FindingKind::KeyWithoutHead => "first in its ordering key, but still blocked, and nothing will unblock it",
        FindingKind::KeyMissing => "the row of its ordering key in delivery_orderings is missing",
        FindingKind::KeyMiscounted => "the row of an ordering key in delivery_orderings does not match its deliveries",
        FindingKind::ReleasePostponed => {
            "next in its ordering key but not yet unblocked, because a transaction holds a lock or no replica is \
             running"
        }
        FindingKind::RuleMissing => "a constraint or index that protects the queue is missing or not valid",
    }
}

/// Says in a sentence or two what to do next.
pub const fn next_step(kind: FindingKind) -> &'static str {
    match kind {
        FindingKind::Overdue | FindingKind::LeaseExpired => {
            "Check `postrider health` on each replica. If none runs, or the channel is down, start one. If all are ready \
             but postrider_deliveries_pending grows, `postrider deliveries summary` names the receivers that are behind. A slow \
             receiver needs more capacity or fewer messages (docs/runbooks/behind.md has the other causes)."
        }
        FindingKind::OverduePastMaxAge => {
            "Check `postrider health`, and start a replica if none serves the channel. The replica will fail these \
             deliveries as expired. If you still need them, send them with \
             `postrider deliveries retry --channel CHANNEL --error expired`."
        }
        FindingKind::ChannelNotRegistered => {
            "Start the program that serves the channel. If there is none any more, use \
             `postrider deliveries move CHANNEL OTHER` or `postrider deliveries cancel --channel CHANNEL`."
        }
        FindingKind::OutOfOrder | FindingKind::DuplicateOrdinal => {
            "Another program wrote to Postrider's tables: stop it. Then use `postrider deliveries cancel ID` for each \
             delivery that must not be sent."
        }
        FindingKind::KeyWithoutHead | FindingKind::KeyMiscounted => {
            "Run `postrider audit --repair`. Until then, deliveries of the key can wait for ever or be sent out of \
             order. If this finding returns, another program writes to Postrider's tables: stop that program."
        }
        FindingKind::KeyMissing => {
            "Another program wrote to Postrider's tables: stop it. Insert the row with unfinished and last_ordinal at 0, \
             then run `postrider audit --repair`."
        }
        FindingKind::ReleasePostponed => {
            "Run `postrider doctor`, which names transactions that are open for long, and end that transaction. If there \
             is none, no replica runs: start one."
        }
        FindingKind::RuleMissing => {
            "Compare the schema with that of a newly migrated database, and recreate the constraint or index."
        }
    }
}
