//! Lets a mail's envelope travel behind the previous mail's content, which saves one of two round trips (RFC 2920 3.1).
//!
//! For that, the next mail must be claimed and built while all connections are busy. So an attempt at a quick relay
//! releases its slot. The attempts that begin in such slots wait in this line, because there are only as many *places*,
//! each with the right to a connection, as the channel has slots. They would otherwise have waited in the database.
//!
//! A *leader* takes the first in line as its *follower*, and passes connection and place on once the relay has accepted
//! its own mail. The follower has sent no content until then, so it returns to the line if the leader fails or is slow.
//! Bulk mail neither leads nor follows.

use std::collections::VecDeque;
use std::sync::Mutex;
use std::time::Duration;

use tokio::sync::oneshot;
use tokio::time::{Instant, timeout};

use super::smtp::envelope::Envelope;
use super::timing::Priority;
use crate::model::mutex::IgnorePoison;

/// A connection leads only if the relay has accepted the envelope and the content of its last mail, each within this
/// time.
pub(super) const MAX_QUICK_REPLY: Duration = Duration::from_millis(300);
/// A follower leaves a leader whose reply takes longer.
const MAX_WAIT_FOR_LEADER: Duration = MAX_QUICK_REPLY.saturating_mul(2);
/// So many slow leaders in a row count as a fault, because the relay may have missed their final dots. One stall of the
/// relay can reach this number too. That costs only speed, while each further pair could hang for ten minutes.
const MAX_SLOW_LEADERS_IN_A_ROW: u32 = 3;
/// No mail follows another for this long after the relay has mishandled a pair.
const PAUSE_AFTER_FAULT: Duration = Duration::from_secs(600);
/// How often an attempt that waits looks for places that have expired.
const EXPIRY_POLL_INTERVAL: Duration = Duration::from_millis(100);

/// The line of one channel at one relay. `C` is a connection.
pub(super) struct Line<C> {
    state: Mutex<LineState<C>>,
}

struct LineState<C> {
    max_places: usize,
    places: Vec<PlaceHolder>,
    waiting: VecDeque<Waiter<C>>,
    issued_numbers: u64,
    slow_leaders_in_a_row: u32,
    paused_until: Option<Instant>,
}

#[derive(Clone, Copy)]
struct PlaceHolder {
    number: u64,
    /// By then a slow attempt gives its slot away, so it gives up its place too. An attempt waits in line no longer.
    expires_at: Instant,
}

struct Waiter<C> {
    holder: PlaceHolder,
    envelope: Envelope,
    priority: Priority,
    /// It waits for a place, because its own envelope may have been what slowed its leader down.
    has_followed: bool,
    turn: oneshot::Sender<Turn<C>>,
}

enum Turn<C> {
    /// The attempt has a place, and gets a connection in the usual way.
    Place,
    /// The attempt's envelope is being sent, and the connection will come through here.
    Follow(oneshot::Receiver<C>),
}

/// An attempt's position in the line, and then its place.
pub(super) struct Position<'a, C> {
    line: &'a Line<C>,
    holder: PlaceHolder,
}

/// The attempt whose envelope a leader sends. Dropping it sends that attempt back to the line.
pub(super) struct Follower<C> {
    holder: PlaceHolder,
    connection: oneshot::Sender<C>,
}

impl<C> Line<C> {
    /// The line of a channel with so many `slots`.
    pub(super) fn new(slots: usize) -> Self {
        let state = LineState {
            max_places: slots,
            places: Vec::new(),
            waiting: VecDeque::new(),
            issued_numbers: 0,
            slow_leaders_in_a_row: 0,
            paused_until: None,
        };
        Self { state: Mutex::new(state) }
    }

    pub(super) fn position(&self, expires_at: Instant) -> Position<'_, C> {
        let mut state = self.state.locked();
        state.issued_numbers += 1;
        Position { line: self, holder: PlaceHolder { number: state.issued_numbers, expires_at } }
    }

    fn observe_slow_leader(&self) {
        let mut state = self.state.locked();
        state.slow_leaders_in_a_row += 1;
        if state.slow_leaders_in_a_row >= MAX_SLOW_LEADERS_IN_A_ROW {
            state.pause();
        }
    }
}

impl<C> LineState<C> {
    fn pause(&mut self) {
        let now = Instant::now();
        self.slow_leaders_in_a_row = 0;
        if self.paused_until.replace(now + PAUSE_AFTER_FAULT) <= Some(now) {
            tracing::info!(
                "a mail relay was slow or failed when an envelope came behind a message; for 10 min each mail waits for \
                 the reply to the one before it"
            );
        }
    }

    /// Gives the free places to the first in line.
    fn advance(&mut self) {
        let now = Instant::now();
        self.places.retain(|holder| holder.expires_at > now);

        while self.places.len() < self.max_places
            && let Some(waiter) = self.waiting.pop_front()
        {
            if waiter.turn.send(Turn::Place).is_ok() {
                self.places.push(waiter.holder);
            }
        }
    }

    /// More urgent mail passes other mail, but none to its own recipient.
    fn index_for(&self, envelope: &Envelope, priority: Priority) -> usize {
        let stays_ahead = |waiter: &Waiter<C>| {
            // Large mail would otherwise wait as long as a backlog lasts.
            waiter.priority.min(Priority::Backlog) <= priority || waiter.envelope.has_same_recipient(envelope)
        };
        self.waiting.iter().rposition(stays_ahead).map_or(0, |index| index + 1)
    }
}

impl<C> Position<'_, C> {
    /// Waits for a place. Returns a connection too if the envelope has been sent on it. Calls `on_follow` when a leader
    /// sends it.
    pub(super) async fn wait(&self, envelope: &Envelope, priority: Priority, on_follow: impl Fn()) -> Option<C> {
        let mut has_followed = false;
        loop {
            let turn = self.join(envelope, priority, has_followed);
            let Some(Turn::Follow(mut handover)) = self.wait_for_turn(turn).await else { return None };
            on_follow();

            match timeout(MAX_WAIT_FOR_LEADER, &mut handover).await {
                Ok(Ok(connection)) => return Some(connection),
                Ok(Err(_)) => {}
                Err(_) => self.line.observe_slow_leader(),
            }
            // The connection may have come since the timeout.
            handover.close();
            if let Ok(connection) = handover.try_recv() {
                return Some(connection);
            }
            has_followed = true;
        }
    }

    fn join(&self, envelope: &Envelope, priority: Priority, has_followed: bool) -> oneshot::Receiver<Turn<C>> {
        let (turn, receiver) = oneshot::channel();
        let mut state = self.line.state.locked();

        let index = if has_followed { 0 } else { state.index_for(envelope, priority) };
        state
            .waiting
            .insert(index, Waiter { holder: self.holder, envelope: envelope.clone(), priority, has_followed, turn });
        state.advance();
        receiver
    }

    /// `None` if the attempt's time in line is over.
    async fn wait_for_turn(&self, mut receiver: oneshot::Receiver<Turn<C>>) -> Option<Turn<C>> {
        while Instant::now() < self.holder.expires_at {
            match timeout(EXPIRY_POLL_INTERVAL, &mut receiver).await {
                Ok(turn) => return turn.ok(),
                Err(_) => self.line.state.locked().advance(),
            }
        }
        None
    }

    /// Whether it is worthwhile and safe for the attempt to release its slot and to lead.
    pub(super) fn may_lead(&self) -> bool {
        let state = self.line.state.locked();
        2 * state.places.len() >= state.max_places && state.paused_until <= Some(Instant::now())
    }

    /// Notes that the relay may not understand an envelope behind a message.
    pub(super) fn pause_pairs(&self) {
        self.line.state.locked().pause();
    }

    /// Takes the first in line as follower, if `to_commands` can write its envelope. Returns those commands too.
    pub(super) fn take_follower(
        &self,
        to_commands: impl FnOnce(&Envelope) -> Option<String>,
    ) -> Option<(Follower<C>, String)> {
        let mut state = self.line.state.locked();
        let first = state.waiting.front().filter(|waiter| !waiter.has_followed)?;
        let commands = to_commands(&first.envelope)?;
        let waiter = state.waiting.pop_front()?;

        let (connection, handover) = oneshot::channel();
        waiter.turn.send(Turn::Follow(handover)).ok()?;
        Some((Follower { holder: waiter.holder, connection }, commands))
    }

    /// Passes the connection and the place on. If the follower has left, this closes the connection, which cancels its
    /// envelope.
    pub(super) fn hand_over(&self, follower: Follower<C>, connection: C) {
        let mut state = self.line.state.locked();
        if follower.connection.send(connection).is_ok() {
            state.places.retain(|holder| holder.number != self.holder.number);
            state.places.push(follower.holder);
            state.slow_leaders_in_a_row = 0;
        }
    }
}

impl<C> Drop for Position<'_, C> {
    fn drop(&mut self) {
        let mut state = self.line.state.locked();
        state.places.retain(|holder| holder.number != self.holder.number);
        state.waiting.retain(|waiter| waiter.holder.number != self.holder.number);
        state.advance();
    }
}

#[cfg(test)]
#[allow(clippy::unwrap_used)]
mod tests {
    use std::pin::{Pin, pin};

    use tokio::time::advance;

    use super::Priority::{Backlog, Fresh, Large, Recent};
    use super::*;
    use crate::channels::mail::relays::smtp::model::numbered_message;

    const TIME_IN_LINE: Duration = Duration::from_secs(4);

    type TestLine = Line<&'static str>;

    fn envelope(number: usize) -> Envelope {
        Envelope::of(&numbered_message(number))
    }

    fn position(line: &TestLine) -> Position<'_, &'static str> {
        line.position(Instant::now() + TIME_IN_LINE)
    }

    async fn take_only_place(line: &TestLine) -> Position<'_, &'static str> {
        let leader = position(line);
        assert_eq!(leader.wait(&envelope(0), Priority::Backlog, || ()).await, None);
        leader
    }

    async fn still_waits(waiting: Pin<&mut impl Future>) -> bool {
        timeout(Duration::ZERO, waiting).await.is_err()
    }

    #[tokio::test(start_paused = true)]
    async fn a_follower_gets_the_connection_and_the_place_of_its_leader() {
        let line = TestLine::new(1);
        let leader = take_only_place(&line).await;
        let [second, third] = [position(&line), position(&line)];
        let mail = envelope(1);
        let mut follows = pin!(second.wait(&mail, Priority::Backlog, || ()));
        let mut waits = pin!(third.wait(&mail, Priority::Backlog, || ()));
        assert!(still_waits(follows.as_mut()).await && still_waits(waits.as_mut()).await);

        let (follower, _) = leader.take_follower(|_| Some(String::new())).unwrap();
        leader.hand_over(follower, "connection");
        drop(leader);

        assert_eq!(follows.await, Some("connection"));
        assert!(still_waits(waits).await);
    }

    #[tokio::test(start_paused = true)]
    async fn a_follower_leaves_a_slow_leader_and_takes_the_next_free_place() {
        let line = TestLine::new(1);
        let leader = take_only_place(&line).await;
        let second = position(&line);
        let mail = envelope(1);
        let mut follows = pin!(second.wait(&mail, Priority::Backlog, || ()));
        assert!(still_waits(follows.as_mut()).await);

        let (follower, _) = leader.take_follower(|_| Some(String::new())).unwrap();
        assert!(timeout(2 * MAX_WAIT_FOR_LEADER, &mut follows).await.is_err());
        assert!(leader.take_follower(|_| Some(String::new())).is_none(), "it follows only once");
        leader.hand_over(follower, "connection");
        drop(leader);

        assert_eq!(timeout(Duration::ZERO, follows).await, Ok(None));
    }

    #[tokio::test(start_paused = true)]
    async fn a_slow_attempt_keeps_its_place_no_longer_than_its_slot() {
        let line = TestLine::new(1);
        let began = Instant::now();
        let _slow = take_only_place(&line).await;
        advance(TIME_IN_LINE / 2).await;

        let _next = take_only_place(&line).await;
        assert!((TIME_IN_LINE..=TIME_IN_LINE + EXPIRY_POLL_INTERVAL).contains(&began.elapsed()));
    }

    #[tokio::test(start_paused = true)]
    async fn new_mail_passes_a_backlog_but_no_mail_to_its_own_recipient() {
        let line = TestLine::new(1);
        let _leader = take_only_place(&line).await;
        let arrivals = [(1, Large), (2, Backlog), (3, Backlog), (4, Recent), (5, Fresh), (2, Fresh)];
        let positions = arrivals.map(|_| position(&line));
        for (position, (recipient, priority)) in positions.iter().zip(arrivals) {
            position.join(&envelope(recipient), priority, false);
        }

        let first = positions[0].holder.number;
        let order = Vec::from_iter(line.state.locked().waiting.iter().map(|waiter| waiter.holder.number - first));
        assert_eq!(order, [4, 3, 0, 1, 5, 2]);
    }

    #[tokio::test(start_paused = true)]
    async fn mail_follows_again_ten_minutes_after_a_fault() {
        let line = TestLine::new(1);
        position(&line).pause_pairs();
        advance(PAUSE_AFTER_FAULT - Duration::from_secs(1)).await;
        let leader = take_only_place(&line).await;
        assert!(!leader.may_lead());

        advance(Duration::from_secs(1)).await;
        assert!(leader.may_lead());
    }

    #[tokio::test(start_paused = true)]
    async fn three_slow_leaders_in_a_row_are_a_fault() {
        let line = TestLine::new(1);
        let leader = take_only_place(&line).await;
        let mail = envelope(1);

        for may_lead in [true, true, false] {
            let next = position(&line);
            let mut follows = pin!(next.wait(&mail, Backlog, || ()));
            assert!(still_waits(follows.as_mut()).await);
            let _follower = leader.take_follower(|_| Some(String::new())).unwrap();

            assert!(timeout(MAX_WAIT_FOR_LEADER + EXPIRY_POLL_INTERVAL, follows).await.is_err());
            assert_eq!(leader.may_lead(), may_lead);
        }
    }
}
