//! The limits that keep requests from burdening the queue, the process and each other.

use std::collections::HashMap;
use std::num::NonZeroU32;
use std::sync::{Arc, Mutex, Weak};
use std::time::{Duration, Instant};

use axum::http::StatusCode;
use governor::clock::Clock;
use governor::{DefaultKeyedRateLimiter, Quota, RateLimiter};
use tokio::sync::{Semaphore, SemaphorePermit};
use tokio::time::timeout;
use uuid::Uuid;

use super::problem::Refusal;
use super::tokens::Token;
use crate::model::mutex::IgnorePoison;

/// The size of the API's own pool.
pub(super) const CONNECTIONS: u32 = 4;
/// For one statement, and for the wait for a connection.
pub(super) const STATEMENT_TIMEOUT: Duration = Duration::from_secs(5);
pub(super) const BODY_TIMEOUT: Duration = Duration::from_secs(10);
pub(super) const REQUEST_TIMEOUT: Duration = Duration::from_secs(30);
/// In bytes. An event or a mail may have more.
pub(super) const LARGEST_BODY: usize = 64 * 1024;
/// A body above this size takes memory several times over, and a connection for long. So only two are handled at a time.
const LARGE_BODY: usize = 1024 * 1024;
const LARGE_BODIES: usize = 2;
/// Each request under way takes a file descriptor, which the senders and the probes need too.
const UNDER_WAY: usize = 256;
/// One customer must not take all of those.
pub(super) const UNDER_WAY_OF_CUSTOMER: usize = 8;
/// Portals add tokens all the time, so the rates of idle ones are dropped this often.
const FORGET_EVERY: Duration = Duration::from_secs(60);

#[derive(Debug)]
pub(super) struct Limits {
    per_second: NonZeroU32,
    /// By token. All requests without one share the nil id.
    rates: DefaultKeyedRateLimiter<Uuid>,
    forgotten_at: Mutex<Instant>,
    /// Test messages and copies, by customer.
    messages: DefaultKeyedRateLimiter<String>,
    under_way: Semaphore,
    large_bodies: Semaphore,
    /// Each request of a customer holds a strong reference.
    of_customers: Mutex<HashMap<String, Weak<()>>>,
}

impl Limits {
    pub(super) fn new(per_second: NonZeroU32) -> Self {
        let rates = RateLimiter::keyed(Quota::per_second(per_second));
        let messages = RateLimiter::keyed(Quota::per_minute(per_second));
        Self {
            per_second,
            rates,
            forgotten_at: Mutex::new(Instant::now()),
            messages,
            under_way: Semaphore::new(UNDER_WAY),
            large_bodies: Semaphore::new(LARGE_BODIES),
            of_customers: Mutex::default(),
        }
    }

    /// Counts a request as under way until the permit is dropped.
    pub(super) fn enter(&self) -> Result<SemaphorePermit<'_>, Refusal> {
        self.under_way.try_acquire().map_err(|_| Refusal::unavailable("too many requests are under way"))
    }

    /// Waits until a body of this many bytes may be read. It counts until the result is dropped.
    pub(super) async fn make_room(&self, bytes: usize) -> Result<Option<SemaphorePermit<'_>>, Refusal> {
        if bytes <= LARGE_BODY {
            return Ok(None);
        }
        let permit = timeout(BODY_TIMEOUT, self.large_bodies.acquire()).await.ok().and_then(Result::ok);
        permit.map(Some).ok_or_else(|| Refusal::unavailable("too many large requests are under way"))
    }

    pub(super) fn check_rate(&self, token: Option<&Token>) -> Result<(), Refusal> {
        if let Ok(mut forgotten_at) = self.forgotten_at.try_lock()
            && forgotten_at.elapsed() > FORGET_EVERY
        {
            *forgotten_at = Instant::now();
            self.rates.retain_recent();
        }
        self.rates.check_key(&token.map_or(Uuid::nil(), |token| token.id)).map_err(|refused| {
            let why = format!("a token may make {} requests in a second; wait and try again", self.per_second);
            Refusal::new(StatusCode::TOO_MANY_REQUESTS, why).after(refused.wait_time_from(self.rates.clock().now()))
        })
    }

    pub(super) fn check_messages(&self, customer: &str) -> Result<(), Refusal> {
        self.messages.check_key(&customer.to_owned()).map_err(|refused| {
            let most = self.per_second;
            let why = format!("a customer may send {most} test messages and copies in a minute; wait and try again");
            Refusal::new(StatusCode::TOO_MANY_REQUESTS, why).after(refused.wait_time_from(self.messages.clock().now()))
        })
    }

    /// Counts a customer's request as under way until the result is dropped.
    pub(super) fn enter_as(&self, customer: &str) -> Result<Arc<()>, Refusal> {
        let mut all = self.of_customers.locked();
        all.retain(|_, requests| requests.strong_count() > 0);
        let place = all.get(customer).and_then(Weak::upgrade).unwrap_or_default();
        if Arc::strong_count(&place) > UNDER_WAY_OF_CUSTOMER {
            let why = format!("a customer may have {UNDER_WAY_OF_CUSTOMER} requests under way; wait and try again");
            return Err(Refusal::new(StatusCode::TOO_MANY_REQUESTS, why).after(Duration::ZERO));
        }
        all.insert(customer.to_owned(), Arc::downgrade(&place));
        Ok(place)
    }
}
