//! Judges a history.

use std::collections::HashSet;
use std::ops::Range;
use std::time::Duration;

use super::history::{History, Message, Receipt, Service};

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Rule {
    /// A committed message never arrived, and its receiver was not removed.
    Lost,
    /// A due message waited for a healthy receiver that was not held, for longer than the bound.
    Late,
    /// A message was late, but within the bound without the machine's stalls. This is neither a violation nor a pass.
    TooBusyToJudge,
    /// A delivery is shown as delivered, but its receiver did not accept it.
    FalselyDelivered,
    /// A message overtook an earlier one of its key, or the newest one did not arrive last.
    OutOfOrder,
    /// A message arrived that no host committed for this receiver.
    Uncommitted,
    /// A message had a wrong issuer or signature.
    NotAuthentic,
    /// A delivery ended as failed, or did not end.
    Unfinished,
    /// A call of a host or an operator failed.
    CallFailed,
}

#[derive(Debug)]
pub struct Violation {
    pub rule: Rule,
    pub receiver: Option<usize>,
    pub details: String,
}

pub fn judge(history: &History, bound: Duration) -> Vec<Violation> {
    let mut found = Vec::new();
    for (index, service) in history.receivers.iter().enumerate() {
        let seen = Seen::at(history, index);
        let of_rows = seen.wrong_rows(history, index);
        let late = seen.late(service, &history.stalls, bound);
        let all = [seen.lost(service), late, seen.out_of_order(service), seen.wrong(), of_rows];
        found.extend(all.into_iter().flatten().map(|(rule, details)| Violation {
            rule,
            receiver: Some(index),
            details,
        }));
    }
    let failed = |error: &String| Violation { rule: Rule::CallFailed, receiver: None, details: error.clone() };
    found.extend(history.errors.iter().map(failed));
    found
}

/// The longest wait that counts against the bound.
pub fn longest_wait(history: &History) -> Duration {
    let services = history.receivers.iter().enumerate();
    let waits = services.flat_map(|(index, service)| Seen::at(history, index).waits(service));
    waits.map(|(_, wait)| wait).max().unwrap_or_default()
}

/// The time up to `until` that is not excused. Periods may overlap.
fn healthy_time(service: &Service, until: Duration) -> Duration {
    let mut periods = service.excused.clone();
    periods.sort_by_key(|period| period.start);
    let (mut healthy, mut from) = (Duration::ZERO, Duration::ZERO);
    for period in periods {
        healthy += period.start.min(until).saturating_sub(from);
        from = from.max(period.end);
    }
    healthy + until.saturating_sub(from)
}

type Findings = Vec<(Rule, String)>;

/// One receiver's part of a history.
struct Seen<'a> {
    /// In commit order, each with the place of its first receipt.
    messages: Vec<(&'a Message, Option<usize>)>,
    receipts: Vec<&'a Receipt>,
}

impl<'a> Seen<'a> {
    fn at(history: &'a History, receiver: usize) -> Self {
        let receipts: Vec<_> = history.receipts.iter().filter(|one| one.receiver == receiver).collect();
        let messages = history.messages.iter().filter(|one| one.receiver == receiver);
        let mut messages: Vec<_> =
            messages.map(|one| (one, receipts.iter().position(|receipt| receipt.mark == one.mark))).collect();
        // The mails of one newsletter have no order, so the first to arrive counts as the first.
        messages.sort_by_key(|(one, first)| (one.commit.end, first.unwrap_or(usize::MAX)));
        Self { messages, receipts }
    }

    fn lost(&self, service: &Service) -> Findings {
        let lost = self.messages.iter().filter(|(_, first)| first.is_none() && service.removed_at.is_none());
        lost.map(|(one, _)| (Rule::Lost, format!("committed at {:.1?}", one.commit.end))).collect()
    }

    /// Compares each arrival with that of an ideal queue, which sends one message after another while the receiver is
    /// healthy. A bound on the gap between arrivals would miss a queue that only trickles.
    fn waits(&self, service: &Service) -> Vec<(&'a Message, Duration)> {
        let mut ideal = Duration::ZERO;
        let waits = self.messages.iter().filter_map(|&(message, first)| {
            ideal = ideal.max(healthy_time(service, message.commit.end)) + service.each;
            let until = first.map(|place| self.receipts[place].at).or(service.removed_at)?;
            let copies: u32 = service.copies.iter().filter(|(at, _)| *at < until).map(|(_, copies)| copies).sum();
            let expected = ideal + service.each * copies + service.allowance;
            Some((message, healthy_time(service, until).saturating_sub(expected)))
        });
        waits.collect()
    }

    /// Compares a late message with a second ideal queue, which also stands still during the machine's stalls.
    fn late(&self, service: &Service, stalls: &[Range<Duration>], bound: Duration) -> Findings {
        let stalled = Service { excused: [&service.excused, stalls].concat(), ..service.clone() };
        let waits = self.waits(service).into_iter().zip(self.waits(&stalled));
        let late = waits.filter(|((_, wait), _)| *wait > bound).map(|((message, wait), (_, unexplained))| {
            let rule = if unexplained > bound { Rule::Late } else { Rule::TooBusyToJudge };
            let at = message.commit.end;
            (rule, format!("committed at {at:.1?}, waited {wait:.1?}, or {unexplained:.1?} without stalls"))
        });
        late.collect()
    }

    /// Hosts cannot tell the order of commits that overlap, so either order is right for those.
    fn out_of_order(&self, service: &Service) -> Findings {
        let precedes = |a: &Message, b: &Message| a.key.is_some() && a.key == b.key && a.commit.end < b.commit.start;
        // A repeat has the id of an earlier receipt, so receivers ignore it. A replayed copy has a new id.
        let mut ids = HashSet::new();
        let new: Vec<_> = self.receipts.iter().filter(|receipt| ids.insert(receipt.delivery)).collect();
        let last = |message: &Message| new.iter().rposition(|receipt| receipt.mark == message.mark);
        let mut found = Vec::new();
        for &(later, first) in self.messages.iter().filter(|(_, first)| first.is_some()) {
            let mut earlier = self.messages.iter().filter(|(earlier, _)| precedes(earlier, later));
            let is_newest = || {
                !self.messages.iter().any(|(other, _)| other.key == later.key && other.commit.end > later.commit.end)
            };
            let at = later.commit.end;
            if earlier.clone().any(|&(_, other)| other > first) {
                found.push((Rule::OutOfOrder, format!("the message of {at:.2?} overtook an earlier one")));
            } else if service.removed_at.is_none() && is_newest() && earlier.any(|(other, _)| last(other) > last(later))
            {
                found.push((Rule::OutOfOrder, format!("the newest message, of {at:.2?}, did not arrive last")));
            }
        }
        found
    }

    fn wrong(&self) -> Findings {
        let mut found = Vec::new();
        for Receipt { mark, delivery, at, is_authentic, .. } in &self.receipts {
            let is_committed = self.messages.iter().any(|(message, _)| message.mark == *mark);
            let broken = [(!is_committed).then_some(Rule::Uncommitted), (!is_authentic).then_some(Rule::NotAuthentic)];
            found.extend(broken.into_iter().flatten().map(|rule| (rule, format!("{delivery} at {at:.1?}"))));
        }
        found
    }

    fn wrong_rows(&self, history: &History, receiver: usize) -> Findings {
        let rows = history.rows.iter().filter(|row| row.receiver == receiver);
        let wrong = rows.filter_map(|row| {
            let has_arrived = self.receipts.iter().any(|receipt| receipt.delivery == row.delivery);
            let rule = match row.status.as_str() {
                "succeeded" if !has_arrived => Rule::FalselyDelivered,
                "pending" | "failed" => Rule::Unfinished,
                _ => return None,
            };
            let error = row.last_error.as_deref().unwrap_or("no error");
            Some((rule, format!("{} is {} ({error})", row.delivery, row.status)))
        });
        wrong.collect()
    }
}
