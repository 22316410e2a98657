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

use super::problem::ApiError;
use super::tokens::Token;
use crate::model::mutex::IgnorePoison;

pub(super) const BODY_TIMEOUT: Duration = Duration::from_secs(10);
/// An event or a mail may have more.
pub(super) const MAX_BODY_BYTES: usize = 64 * 1024;
/// A body above this size takes memory several times over, and a connection for long. So only two are handled at a
/// time.
const LARGE_BODY_BYTES: usize = 1024 * 1024;
const MAX_CONCURRENT_LARGE_BODIES: usize = 2;
/// Each request in flight takes a file descriptor, which the senders and the probes need too.
const MAX_IN_FLIGHT: usize = 256;
/// One customer must not take all of those.
pub(super) const MAX_IN_FLIGHT_PER_CUSTOMER: usize = 8;
/// Portals add tokens all the time, so the rates of idle ones are dropped this often.
const RATE_LIMITER_PRUNE_INTERVAL: Duration = Duration::from_secs(60);

#[derive(Debug)]
pub(super) struct RequestLimiter {
    per_second: NonZeroU32,
    /// By token. All requests without one share the nil id.
    rates: DefaultKeyedRateLimiter<Uuid>,
    pruned_at: Mutex<Instant>,
    /// Test messages and copies, by customer.
    messages: DefaultKeyedRateLimiter<String>,
    in_flight: Semaphore,
    large_bodies: Semaphore,
    /// Each request of a customer holds a strong reference.
    in_flight_by_customer: Mutex<HashMap<String, Weak<()>>>,
}

impl RequestLimiter {
    pub(super) fn new(per_second: NonZeroU32) -> Self {
        let rates = RateLimiter::keyed(Quota::per_second(per_second));
        let messages = RateLimiter::keyed(Quota::per_minute(per_second));
        Self {
            per_second,
            rates,
            pruned_at: Mutex::new(Instant::now()),
            messages,
            in_flight: Semaphore::new(MAX_IN_FLIGHT),
            large_bodies: Semaphore::new(MAX_CONCURRENT_LARGE_BODIES),
            in_flight_by_customer: Mutex::default(),
        }
    }

    /// Counts a request as in flight until the permit is dropped.
    pub(super) fn try_acquire(&self) -> Result<SemaphorePermit<'_>, ApiError> {
        self.in_flight.try_acquire().map_err(|_| ApiError::unavailable("too many requests are under way"))
    }

    /// Waits until a body of this many bytes may be read. It counts until the result is dropped.
    pub(super) async fn acquire_body_permit(&self, bytes: usize) -> Result<Option<SemaphorePermit<'_>>, ApiError> {
        if bytes <= LARGE_BODY_BYTES {
            return Ok(None);
        }
        let permit = timeout(BODY_TIMEOUT, self.large_bodies.acquire()).await.ok().and_then(Result::ok);
        permit.map(Some).ok_or_else(|| ApiError::unavailable("too many large requests are under way"))
    }

    pub(super) fn check_rate(&self, token: Option<&Token>) -> Result<(), ApiError> {
        if let Ok(mut pruned_at) = self.pruned_at.try_lock()
            && pruned_at.elapsed() > RATE_LIMITER_PRUNE_INTERVAL
        {
            *pruned_at = Instant::now();
            self.rates.retain_recent();
        }
        self.rates.check_key(&token.map_or(Uuid::nil(), |token| token.id)).map_err(|refused| {
            let why = format!("a token may make {} requests in a second; wait and try again", self.per_second);
            ApiError::new(StatusCode::TOO_MANY_REQUESTS, why)
                .with_retry_after(refused.wait_time_from(self.rates.clock().now()))
        })
    }

    pub(super) fn check_message_rate(&self, customer: &str) -> Result<(), ApiError> {
        self.messages.check_key(&customer.to_owned()).map_err(|refused| {
            let max = self.per_second;
            let why = format!("a customer may send {max} test messages and copies in a minute; wait and try again");
            ApiError::new(StatusCode::TOO_MANY_REQUESTS, why)
                .with_retry_after(refused.wait_time_from(self.messages.clock().now()))
        })
    }

    /// Counts a customer's request as in flight until the result is dropped.
    pub(super) fn try_acquire_for_customer(&self, customer: &str) -> Result<Arc<()>, ApiError> {
        let mut all = self.in_flight_by_customer.locked();
        all.retain(|_, requests| requests.strong_count() > 0);
        let permit = all.get(customer).and_then(Weak::upgrade).unwrap_or_default();
        if Arc::strong_count(&permit) > MAX_IN_FLIGHT_PER_CUSTOMER {
            let why =
                format!("a customer may have {MAX_IN_FLIGHT_PER_CUSTOMER} requests under way; wait and try again");
            return Err(ApiError::new(StatusCode::TOO_MANY_REQUESTS, why).with_retry_after(Duration::ZERO));
        }
        all.insert(customer.to_owned(), Arc::downgrade(&permit));
        Ok(permit)
    }
}
