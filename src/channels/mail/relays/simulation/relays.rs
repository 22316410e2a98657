//! The simulated relays of a running world. Postrider speaks SMTP with them, and the plain rule asks them directly for the reply to
//! each step.

use std::cell::{Cell, RefCell};
use std::collections::BTreeMap;
use std::rc::Rc;
use std::time::Duration;

use tokio::io::{AsyncBufReadExt, AsyncWriteExt, BufReader, DuplexStream, duplex};
use tokio::time::{Instant, sleep};

use super::world::{Act, Fate, Step, World};

/// The time for the greeting, the login and the answer to the dot, each.
const ROUND_TRIP: Duration = Duration::from_millis(50);

const QUEUE_RUN: Duration = Duration::from_secs(1800);
/// Postfix slows a session down after so many errors.
const SOFT_ERROR_LIMIT: u32 = 10;

thread_local! {
    static RUNNING: RefCell<Option<Rc<Relays>>> = const { RefCell::new(None) };
}

/// The relays' record of one mail.
#[derive(Debug, Clone, Default)]
pub(super) struct Seen {
    pub(super) arrived: Option<Duration>,
    /// The last time that a relay did not accept it at once.
    pub(super) hindered: Option<Duration>,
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
    pub(super) act: Act,
}

pub(super) struct Relays {
    pub(super) world: World,
    start: Instant,
    pub(super) seen: RefCell<Vec<Seen>>,
    pub(super) logs: RefCell<Vec<Vec<Transaction>>>,
    /// For each relay, the time at which its rate has paid for all messages so far.
    paid: RefCell<Vec<f64>>,
    /// The messages that have used a share, by relay and period.
    spent: RefCell<BTreeMap<(usize, u128), usize>>,
    /// The time of the first RCPT, by relay and mail.
    first_named: RefCell<BTreeMap<(usize, usize), Duration>>,
    /// The connections that got no further than the greeting or the login.
    pub(super) failed_sessions: Cell<usize>,
}

/// A connection to the relay with this port in the world that runs on this thread, if one does.
pub(in crate::channels::mail::relays) fn connect(port: u16) -> Option<DuplexStream> {
    let relays = RUNNING.with_borrow(Clone::clone)?;
    let (ours, theirs) = duplex(8192);
    tokio::task::spawn_local(async move { relays.talk(usize::from(port) - 1, BufReader::new(theirs)).await });
    Some(ours)
}

impl Relays {
    pub(super) fn start(world: &World) -> Rc<Self> {
        let (seen, paid) = (vec![Seen::default(); world.mails.len()].into(), vec![0.0; world.relays.len()].into());
        let relays = Rc::new(Self {
            world: world.clone(),
            start: Instant::now(),
            seen,
            logs: vec![Vec::new(); world.relays.len()].into(),
            paid,
            spent: RefCell::default(),
            first_named: RefCell::default(),
            failed_sessions: Cell::new(0),
        });
        RUNNING.set(Some(Rc::clone(&relays)));
        relays
    }

    pub(super) fn stop(&self) -> Vec<Seen> {
        RUNNING.set(None);
        self.seen.take()
    }

    pub(super) fn now(&self) -> Duration {
        self.start.elapsed()
    }

    fn act(&self, relay: usize, step: Step, mail: Option<usize>) -> Act {
        let (now, plan) = (self.now(), &self.world.relays[relay]);
        let fate = mail.map_or(Fate::Welcome, |mail| self.world.mails[mail].fate);
        let faults = plan.faults.iter().filter(|fault| fate != Fate::Local || !fault.denies_relaying());
        let mut faults = faults.chain(plan.for_some.iter().filter(|_| fate == Fate::Limited));
        let fault = faults.find(|fault| fault.step == step && fault.during.contains(&now)).map(|fault| fault.act);
        if let Some(act) = fault.filter(|act| !matches!(act, Act::AcceptAfter(_))) {
            return act;
        }
        if let (Some(mail), Fate::Unwanted(at, reply)) = (mail, fate)
            && at == step
        {
            self.seen.borrow_mut()[mail].bounces += 1;
            return Act::Refuse(reply);
        }
        if let (Step::Rcpt, Some(mail), Some(greylist)) = (step, mail, plan.greylist) {
            let first = *self.first_named.borrow_mut().entry((relay, mail)).or_insert(now);
            if now < first + greylist.delay {
                return Act::Refuse(greylist.reply);
            }
        }
        if let Some(share) = plan.share.filter(|share| share.step == step) {
            let period = (share.passed + now).as_millis() / share.period.as_millis();
            let mut spent = self.spent.borrow_mut();
            let spent = spent.entry((relay, period)).or_default();
            if *spent == share.most {
                return Act::Refuse(share.reply);
            }
            *spent += 1;
        }
        if let Some((rate, _, reply)) = plan.rate.filter(|(_, at, _)| *at == step) {
            let paid = self.paid.borrow()[relay].max(now.as_secs_f64()) + 1.0 / rate;
            if paid > now.as_secs_f64() + 1.001 {
                if plan.is_strict {
                    self.paid.borrow_mut()[relay] = paid.min(now.as_secs_f64() + 2.0);
                }
                return Act::Refuse(reply);
            }
            self.paid.borrow_mut()[relay] = paid;
        }
        fault.unwrap_or(Act::Accept)
    }

    /// Waits for the relay's answer to one step. `Err(None)` if it hangs up. `mail` is `None` for a step that names none.
    pub(super) async fn answer(&self, relay: usize, step: Step, mail: Option<usize>) -> Result<(), Option<&str>> {
        match step {
            Step::Greeting => sleep(ROUND_TRIP + self.world.relays[relay].greets_after).await,
            Step::Login | Step::Dot => sleep(ROUND_TRIP).await,
            _ => {}
        }
        let act = self.act(relay, step, mail);
        if let Some(mail) = mail.filter(|_| act != Act::Accept) {
            self.seen.borrow_mut()[mail].hindered = Some(self.now());
        }
        if let Some(mail) = mail.filter(|_| step == Step::Dot || !matches!(act, Act::Accept | Act::AcceptAfter(_))) {
            self.logs.borrow_mut()[relay].push(Transaction { at: self.now(), mail, act });
        }
        if mail.is_none() && !matches!(act, Act::Accept | Act::AcceptAfter(_)) {
            self.failed_sessions.set(self.failed_sessions.get() + 1);
        }
        match act {
            Act::Accept => {}
            Act::AcceptAfter(pause) => sleep(pause).await,
            Act::Refuse(reply) => return Err(Some(reply)),
            Act::HangUp => return Err(None),
            Act::FallSilent => std::future::pending().await,
        }
        if let Some(mail) = mail.filter(|_| step == Step::Dot) {
            self.seen.borrow_mut()[mail].arrived.get_or_insert(self.now());
        }
        Ok(())
    }

    /// Serves one connection. The sender's address names the mail too.
    async fn talk(&self, relay: usize, mut stream: BufReader<DuplexStream>) -> Option<()> {
        let (mut step, mut mail, mut reached) = (Step::Greeting, None, Step::Login);
        let (mut line, mut carried, mut errors) = (String::new(), 0, 0);
        let plan = &self.world.relays[relay];
        loop {
            let is_in_order = step <= Step::Mail || step as u8 == reached as u8 + 1;
            let about = mail.filter(|_| step >= Step::Mail);
            let answer = match plan.session {
                _ if !is_in_order => Err(Some("503 Out of order")),
                Some((most, (at, reply))) if carried >= most && at == step => {
                    self.logs.borrow_mut()[relay].push(Transaction {
                        at: self.now(),
                        mail: mail?,
                        act: Act::Refuse(reply),
                    });
                    Err(Some(reply))
                }
                _ => self.answer(relay, step, about).await,
            };
            errors += u32::from(answer.is_err());
            if errors >= SOFT_ERROR_LIMIT {
                self.seen.borrow_mut()[mail?].abuse = Some("a session has too many errors");
            }
            if step == Step::Dot && answer.is_ok() {
                carried += 1;
                if plan.is_exim && carried > 10 {
                    self.seen.borrow_mut()[mail?].arrived = Some(self.now() + QUEUE_RUN);
                }
            }
            let greeting = if plan.is_exim { "220 r ESMTP Exim 4.96" } else { "220 Hello" };
            let accepting = [greeting, "235 Welcome", "250 Ok", "250 Ok", "354 Go on", "250 Queued"][step as usize];
            let reply = answer.err().unwrap_or(Some(accepting))?;
            stream.write_all(format!("{reply}\r\n").as_bytes()).await.ok()?;
            if reply.starts_with("421") {
                return None;
            }
            reached = if answer.is_ok() { step } else { reached };
            let is_in_message = step == Step::Data && answer.is_ok();
            step = loop {
                line.clear();
                stream.read_line(&mut line).await.ok().filter(|bytes| *bytes > 0)?;
                let reply = match line.get(..4) {
                    _ if is_in_message && line == ".\r\n" => break Step::Dot,
                    _ if is_in_message => continue,
                    Some("AUTH") => break Step::Login,
                    Some("MAIL") => {
                        (mail, reached) = (line.split(['-', '@']).nth(1)?.parse().ok(), Step::Login);
                        break Step::Mail;
                    }
                    Some("RCPT") => {
                        if !line.starts_with(&format!("RCPT TO:<to-{}@", mail?)) {
                            self.seen.borrow_mut()[mail?].abuse = Some("another address is named to a relay");
                        }
                        break Step::Rcpt;
                    }
                    Some("DATA") => break Step::Data,
                    Some("EHLO") if plan.is_pipelined => "250-r\r\n250-PIPELINING\r\n250 AUTH PLAIN\r\n",
                    Some("EHLO") => "250-r\r\n250 AUTH PLAIN\r\n",
                    _ => "250 Ok\r\n",
                };
                stream.write_all(reply.as_bytes()).await.ok()?;
            };
        }
    }
}
