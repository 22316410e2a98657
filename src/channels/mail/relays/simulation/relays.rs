//! The simulated relays of a running world. Postrider speaks SMTP with them, and the plain rule asks them directly for the reply to
//! each step.

use std::cell::{Cell, RefCell};
use std::collections::BTreeMap;
use std::rc::Rc;
use std::time::Duration;

use tokio::io::{AsyncBufReadExt, AsyncWriteExt, BufReader, DuplexStream, duplex};
use tokio::time::{Instant, sleep};

use super::world::{MailFate, RelayAction, SessionStep, World};

/// The time for the greeting, the login and the reply to the dot, each.
const ROUND_TRIP: Duration = Duration::from_millis(50);

const EXIM_QUEUE_RUN_INTERVAL: Duration = Duration::from_secs(1800);
/// Postfix slows a session down after so many errors.
const SOFT_ERROR_LIMIT: u32 = 10;

thread_local! {
    static RUNNING: RefCell<Option<Rc<SimulatedRelays>>> = const { RefCell::new(None) };
}

/// The relays' record of one mail.
#[derive(Debug, Clone, Default)]
pub(super) struct MailObservation {
    pub(super) arrived: Option<Duration>,
    /// The last time that a relay did not accept it at once.
    pub(super) last_hindered_at: Option<Duration>,
    /// How often a relay has refused it for good, for its own sake.
    pub(super) bounces: u32,
    /// A rule that the client broke while it offered this mail.
    pub(super) abuse: Option<&'static str>,
}

/// A relay's last word on one offer of a mail.
#[derive(Debug, Clone, Copy)]
pub(super) struct Transaction {
    pub(super) at: Duration,
    pub(super) mail: usize,
    pub(super) action: RelayAction,
}

pub(super) struct SimulatedRelays {
    pub(super) world: World,
    start: Instant,
    pub(super) observed: RefCell<Vec<MailObservation>>,
    pub(super) logs: RefCell<Vec<Vec<Transaction>>>,
    /// For each relay, the time at which its rate has paid for all messages so far.
    rate_used_until: RefCell<Vec<f64>>,
    /// The messages that have used a quota, by relay and period.
    quota_used: RefCell<BTreeMap<(usize, u128), usize>>,
    /// The time of the first RCPT, by relay and mail.
    first_rcpt_at: RefCell<BTreeMap<(usize, usize), Duration>>,
    /// The connections that got no further than the greeting or the login.
    pub(super) failed_sessions: Cell<usize>,
    open_connections: Cell<usize>,
    /// The most that were open at once, at all relays together.
    pub(super) max_connections: Cell<usize>,
}

/// A connection to the relay with this port in the world that runs on this thread, if one does.
pub(in crate::channels::mail::relays) fn connect(port: u16) -> Option<DuplexStream> {
    let relays = RUNNING.with_borrow(Clone::clone)?;
    let (ours, theirs) = duplex(8192);
    tokio::task::spawn_local(async move {
        relays.open_connections.update(|open| open + 1);
        relays.max_connections.update(|max| max.max(relays.open_connections.get()));
        relays.serve_connection(usize::from(port) - 1, BufReader::new(theirs)).await;
        relays.open_connections.update(|open| open - 1);
    });
    Some(ours)
}

impl SimulatedRelays {
    pub(super) fn start(world: &World) -> Rc<Self> {
        let (observed, paid) =
            (vec![MailObservation::default(); world.mails.len()].into(), vec![0.0; world.relays.len()].into());
        let relays = Rc::new(Self {
            world: world.clone(),
            start: Instant::now(),
            observed,
            logs: vec![Vec::new(); world.relays.len()].into(),
            rate_used_until: paid,
            quota_used: RefCell::default(),
            first_rcpt_at: RefCell::default(),
            failed_sessions: Cell::new(0),
            open_connections: Cell::new(0),
            max_connections: Cell::new(0),
        });
        RUNNING.set(Some(Rc::clone(&relays)));
        relays
    }

    pub(super) fn stop(&self) -> Vec<MailObservation> {
        RUNNING.set(None);
        self.observed.take()
    }

    pub(super) fn now(&self) -> Duration {
        self.start.elapsed()
    }

    fn choose_action(&self, relay: usize, step: SessionStep, mail: Option<usize>) -> RelayAction {
        let (now, plan) = (self.now(), &self.world.relays[relay]);
        let fate = mail.map_or(MailFate::Welcome, |mail| self.world.mails[mail].fate);
        let faults = plan.faults.iter().filter(|fault| fate != MailFate::Local || !fault.denies_relaying());
        let mut faults = faults.chain(plan.recipient_fault.iter().filter(|_| fate == MailFate::Limited));
        let fault = faults.find(|fault| fault.step == step && fault.during.contains(&now)).map(|fault| fault.action);
        if let Some(action) = fault.filter(|action| !matches!(action, RelayAction::AcceptAfter(_))) {
            return action;
        }
        if let (Some(mail), MailFate::Unwanted(at, reply)) = (mail, fate)
            && at == step
        {
            self.observed.borrow_mut()[mail].bounces += 1;
            return RelayAction::Refuse(reply);
        }
        if let (SessionStep::Rcpt, Some(mail), Some(greylist)) = (step, mail, plan.greylist) {
            let first = *self.first_rcpt_at.borrow_mut().entry((relay, mail)).or_insert(now);
            if now < first + greylist.delay {
                return RelayAction::Refuse(greylist.reply);
            }
        }
        if let Some(quota) = plan.quota.filter(|quota| quota.step == step) {
            let period = (quota.passed + now).as_millis() / quota.period.as_millis();
            let mut spent = self.quota_used.borrow_mut();
            let spent = spent.entry((relay, period)).or_default();
            if *spent == quota.max_messages {
                return RelayAction::Refuse(quota.reply);
            }
            *spent += 1;
        }
        if let Some((rate, _, reply)) = plan.rate.filter(|(_, at, _)| *at == step) {
            let paid = self.rate_used_until.borrow()[relay].max(now.as_secs_f64()) + 1.0 / rate;
            if paid > now.as_secs_f64() + 1.001 {
                if plan.is_strict {
                    self.rate_used_until.borrow_mut()[relay] = paid.min(now.as_secs_f64() + 2.0);
                }
                return RelayAction::Refuse(reply);
            }
            self.rate_used_until.borrow_mut()[relay] = paid;
        }
        fault.unwrap_or(RelayAction::Accept)
    }

    /// Waits for the relay's reply to one step. `Err(None)` if it hangs up. `mail` is `None` for a step that names none.
    pub(super) async fn reply_to_step(
        &self,
        relay: usize,
        step: SessionStep,
        mail: Option<usize>,
    ) -> Result<(), Option<&str>> {
        match step {
            SessionStep::Greeting => sleep(ROUND_TRIP + self.world.relays[relay].greets_after).await,
            SessionStep::Login | SessionStep::EndOfData => sleep(ROUND_TRIP).await,
            _ => {}
        }
        let action = self.choose_action(relay, step, mail);
        if let Some(mail) = mail.filter(|_| action != RelayAction::Accept) {
            self.observed.borrow_mut()[mail].last_hindered_at = Some(self.now());
        }
        if let Some(mail) = mail.filter(|_| {
            step == SessionStep::EndOfData || !matches!(action, RelayAction::Accept | RelayAction::AcceptAfter(_))
        }) {
            self.logs.borrow_mut()[relay].push(Transaction { at: self.now(), mail, action });
        }
        if mail.is_none() && !matches!(action, RelayAction::Accept | RelayAction::AcceptAfter(_)) {
            self.failed_sessions.set(self.failed_sessions.get() + 1);
        }
        match action {
            RelayAction::Accept => {}
            RelayAction::AcceptAfter(pause) => sleep(pause).await,
            RelayAction::Refuse(reply) => return Err(Some(reply)),
            RelayAction::HangUp => return Err(None),
            RelayAction::FallSilent => std::future::pending().await,
        }
        if let Some(mail) = mail.filter(|_| step == SessionStep::EndOfData) {
            self.observed.borrow_mut()[mail].arrived.get_or_insert(self.now());
        }
        Ok(())
    }

    /// Serves one connection. The sender's address names the mail too.
    async fn serve_connection(&self, relay: usize, mut stream: BufReader<DuplexStream>) -> Option<()> {
        let (mut step, mut mail, mut reached) = (SessionStep::Greeting, None, SessionStep::Login);
        let (mut line, mut carried, mut errors) = (String::new(), 0, 0);
        let plan = &self.world.relays[relay];
        loop {
            let is_in_order = step <= SessionStep::Mail || step as u8 == reached as u8 + 1;
            let about = mail.filter(|_| step >= SessionStep::Mail);
            let result = match plan.session_limit {
                _ if !is_in_order => Err(Some("503 Out of order")),
                Some((max_messages, (at, reply))) if carried >= max_messages && at == step => {
                    self.logs.borrow_mut()[relay].push(Transaction {
                        at: self.now(),
                        mail: mail?,
                        action: RelayAction::Refuse(reply),
                    });
                    Err(Some(reply))
                }
                _ => self.reply_to_step(relay, step, about).await,
            };
            errors += u32::from(result.is_err());
            if errors >= SOFT_ERROR_LIMIT {
                self.observed.borrow_mut()[mail?].abuse = Some("a session has too many errors");
            }
            if step == SessionStep::EndOfData && result.is_ok() {
                carried += 1;
                if plan.is_exim && carried > 10 {
                    self.observed.borrow_mut()[mail?].arrived = Some(self.now() + EXIM_QUEUE_RUN_INTERVAL);
                }
            }
            let greeting = if plan.is_exim { "220 r ESMTP Exim 4.96" } else { "220 Hello" };
            let accepting = [greeting, "235 Welcome", "250 Ok", "250 Ok", "354 Go on", "250 Queued"][step as usize];
            let reply = result.err().unwrap_or(Some(accepting))?;
            stream.write_all(format!("{reply}\r\n").as_bytes()).await.ok()?;
            if reply.starts_with("421") {
                return None;
            }
            reached = if result.is_ok() { step } else { reached };
            let is_in_message = step == SessionStep::Data && result.is_ok();
            step = loop {
                line.clear();
                stream.read_line(&mut line).await.ok().filter(|bytes| *bytes > 0)?;
                let reply = match line.get(..4) {
                    _ if is_in_message && line == ".\r\n" => break SessionStep::EndOfData,
                    _ if is_in_message => {
                        if line.starts_with("To:") && !line.contains(&format!("to-{}@", mail?)) {
                            self.observed.borrow_mut()[mail?].abuse = Some("a recipient gets another mail's content");
                        }
                        continue;
                    }
                    Some("AUTH") => break SessionStep::Login,
                    Some("MAIL") => {
                        (mail, reached) = (line.split(['-', '@']).nth(1)?.parse().ok(), SessionStep::Login);
                        break SessionStep::Mail;
                    }
                    Some("RCPT") => {
                        if !line.starts_with(&format!("RCPT TO:<to-{}@", mail?)) {
                            self.observed.borrow_mut()[mail?].abuse = Some("another address is named to a relay");
                        }
                        break SessionStep::Rcpt;
                    }
                    Some("DATA") => break SessionStep::Data,
                    Some("EHLO") if plan.is_pipelined => "250-r\r\n250-PIPELINING\r\n250 AUTH PLAIN\r\n",
                    Some("EHLO") => "250-r\r\n250 AUTH PLAIN\r\n",
                    _ => "250 Ok\r\n",
                };
                stream.write_all(reply.as_bytes()).await.ok()?;
            };
        }
    }
}
