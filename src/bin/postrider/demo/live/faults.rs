//! The script of faults. It causes one at a time, watches what follows, and reports that.

use std::convert::Infallible;
use std::time::{Duration, Instant};

use postrider::Postrider;
use postrider_actors::{ActorHealth, ActorState, ChildId};
use tokio::time::{sleep, timeout};

use super::peer::Peer;
use super::receivers::{CaughtRequest, Receivers, Trap};
use super::screen::{Label, Page, Screen};
use super::tally::Tally;

/// The time to read about one fault before the next. The page shows a restart within it.
const CALM: Duration = Duration::from_secs(12);
/// The page updates several times within this.
const OUTAGE: Duration = Duration::from_secs(20);
/// The longest wait for a request, a restart or a repeat.
const EVENT_TIMEOUT: Duration = Duration::from_secs(10);
const BACKLOG_TIMEOUT: Duration = Duration::from_secs(30);
const POLL_INTERVAL: Duration = Duration::from_millis(10);

pub(super) struct FaultScript<'a> {
    pub(super) post: &'a Postrider,
    pub(super) receivers: &'a Receivers,
    pub(super) tally: &'a Tally,
    pub(super) screen: &'a Screen,
}

impl FaultScript<'_> {
    pub(super) async fn run(&self) -> Infallible {
        let has_arrivals = || Peer::ALL.iter().all(|peer| self.tally.count(*peer).arrived > 0);
        if poll_until(BACKLOG_TIMEOUT, has_arrivals).await {
            self.screen.say(Label::Ok, "messages are arriving at all four receivers", Page::Overview);
        }
        loop {
            self.pause().await;
            self.kill_sender(Peer::Globex).await;
            self.pause().await;
            self.take_down(Peer::Acme).await;
            self.pause().await;
            self.kill_sender(Peer::Shop).await;
            self.pause().await;
            self.take_down(Peer::Relay).await;
            self.pause().await;
            self.refuse_logout().await;
        }
    }

    async fn pause(&self) {
        // Between two faults, no step follows a message by its id.
        self.tally.forget_old_messages();
        sleep(CALM).await;
        self.screen.begin_paragraph();
    }

    async fn catch_request(&self, peer: Peer, trap: Trap) -> Option<CaughtRequest> {
        let caught = timeout(EVENT_TIMEOUT, self.receivers.catch_request(peer, trap)).await.ok().flatten();
        if caught.is_none() {
            let text = format!("no fault this time: {} got no {} in {EVENT_TIMEOUT:?}", peer.name(), peer.noun());
            self.screen.say(Label::Note, &text, Page::Holds);
        }
        caught
    }

    /// Kills the sender that waits for an answer from `peer`.
    async fn kill_sender(&self, peer: Peer) {
        let Some(request) = self.catch_request(peer, Trap::Stall).await else { return };
        let Some(sender) = self.find_sender(peer, &request).await else {
            return self.screen.say(
                Label::Note,
                "no fault this time: no single sender was in mid-send",
                Page::Replicas,
            );
        };
        let killed_at = Instant::now();
        self.post.subsystem().kill(&sender.child);
        self.screen.say(Label::Broke, &format!("the demo killed {} in mid-send", sender.child), Page::Replicas);

        let is_back = |now: &ActorHealth| now.restarts > sender.restarts && now.state == ActorState::Running;
        if poll_until(EVENT_TIMEOUT, || self.post.health().tree.actor(&sender.child).is_some_and(is_back)).await {
            let text = format!("the supervisor restarted that actor within {} ms", killed_at.elapsed().as_millis() + 1);
            self.screen.say(Label::Healed, &text, Page::Replicas);
        } else {
            self.screen.say(Label::Note, &format!("that actor is not back after {EVENT_TIMEOUT:?}"), Page::Replicas);
        }
        if poll_until(EVENT_TIMEOUT, || self.tally.count_ids(&[request.id]).repeated > 0).await {
            let text = format!("Postrider sent its {} again; {} got it twice", peer.noun(), peer.name());
            self.screen.say(Label::Healed, &text, Page::Delivery(request.id));
        } else {
            let text = format!("{} got its {} once, and no repeat in {EVENT_TIMEOUT:?}", peer.name(), peer.noun());
            self.screen.say(Label::Note, &text, Page::Delivery(request.id));
        }
    }

    /// Health does not say which sender has a message. But if only one is busy while the request is open, it has it.
    async fn find_sender(&self, peer: Peer, request: &CaughtRequest) -> Option<ActorHealth> {
        let is_busy = |actor: &ActorHealth| {
            actor.in_flight > 0 && matches!(&actor.child, ChildId::Sender(name, _) if name.as_str() == peer.channel())
        };
        let mut busy = Vec::new();
        let is_found = poll_until(EVENT_TIMEOUT, || {
            busy = self.post.health().tree.actors.into_iter().filter(is_busy).collect();
            busy.len() == 1
        });
        if is_found.await && request.is_open() { busy.pop() } else { None }
    }

    async fn take_down(&self, peer: Peer) {
        let name = peer.name();
        let symptom = if peer == Peer::Relay { "hangs up" } else { "answers 503" };
        let arrived_elsewhere = || {
            let others = Peer::ALL.into_iter().filter(|other| *other != peer);
            others.map(|other| self.tally.count(other).arrived).sum::<usize>()
        };
        let arrived_before = arrived_elsewhere();
        self.receivers.set_down(peer, true);
        self.screen.say(Label::Broke, &format!("the demo took {name} down: it {symptom}"), Page::Overview);

        sleep(OUTAGE / 2).await;
        let waiting = peer.messages(self.tally.count(peer).waiting);
        let message =
            format!("PostgreSQL keeps {waiting}; other receivers got {}", arrived_elsewhere() - arrived_before);
        self.screen.say(Label::Waits, &message, Page::Overview);

        sleep(OUTAGE / 2).await;
        let backlog = self.tally.waiting_ids(peer);
        let waiting = peer.messages(backlog.len());
        self.receivers.set_down(peer, false);
        let back_at = Instant::now();
        self.screen.say(Label::Back, &format!("the demo brought {name} back up"), Page::Overview);
        if backlog.is_empty() {
            return;
        }

        poll_until(BACKLOG_TIMEOUT, || self.tally.count_ids(&backlog).waiting == 0).await;
        let counts = self.tally.count_ids(&backlog);
        if counts.arrived == backlog.len() {
            // If the viewer held the receiver throughout, nothing was retried.
            let remedy = if self.tally.has_failed_attempts(&backlog) { "retried" } else { "caught up" };
            let seconds = back_at.elapsed().as_secs_f64();
            let message = format!("Postrider {remedy}: all {waiting} arrived in {seconds:.1}s");
            self.screen.say(Label::Healed, &message, Page::Overview);
        } else {
            self.screen.say(Label::Note, &format!("of its {waiting}: {counts}"), Page::Overview);
        }
    }

    /// Leaves a failed delivery for the viewer to retry, unless there still is one.
    async fn refuse_logout(&self) {
        if self.tally.count(Peer::Shop).failed == 0 {
            let Some(request) = self.catch_request(Peer::Shop, Trap::Refuse).await else { return };
            let page = Page::Delivery(request.id);
            self.screen.say(Label::Broke, "the demo made shop refuse one logout (400 is final)", page);
            poll_until(EVENT_TIMEOUT, || self.tally.count_ids(&[request.id]).waiting == 0).await;
            let counts = self.tally.count_ids(&[request.id]);
            if counts.failed == 0 {
                return self.screen.say(Label::Note, &format!("of that logout: {counts}"), page);
            }
        }
        self.screen.say(Label::Failed, "a logout stays failed until you press \"Retry all\"", Page::Overview);
    }
}

/// Returns whether the condition came true in time.
async fn poll_until(limit: Duration, mut condition: impl FnMut() -> bool) -> bool {
    let polling = async {
        while !condition() {
            sleep(POLL_INTERVAL).await;
        }
    };
    timeout(limit, polling).await.is_ok()
}
