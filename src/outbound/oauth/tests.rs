#![allow(clippy::unwrap_used)]

use std::future::pending;
use std::sync::atomic::{AtomicU32, Ordering};

use tokio::time::{advance, sleep, timeout};

use super::*;
use crate::model::query_options::QueryOptions;

const SECOND: Duration = Duration::from_secs(1);

struct Client {
    tokens: TokenSource,
    fetches: AtomicU32,
}

impl Client {
    fn new() -> Self {
        let mut options = QueryOptions::new(Some("token-url=https://issuer.example/t&client-id=a+b&scope=c%20d"));
        Self { tokens: TokenSource::new(ClientOptions::take_from(&mut options).unwrap().unwrap()), fetches: 0.into() }
    }

    /// The issuer answers after a second, or never if there is no status. Tokens last 100 s, and are numbered.
    async fn token(&self, status: Option<u16>) -> Result<AccessToken, TokenError> {
        self.token_by_method(status, status).await
    }

    async fn token_by_method(&self, form: Option<u16>, basic: Option<u16>) -> Result<AccessToken, TokenError> {
        let fetch = |authentication| async move {
            let number = self.fetches.fetch_add(1, Ordering::Relaxed) + 1;
            let status = if authentication == ClientAuthentication::Form { form } else { basic };
            let Some(status) = status else { return pending().await };
            sleep(SECOND).await;
            read_response(
                status,
                format!(r#"{{"access_token":"{number}","expires_in":100}}"#).as_bytes(),
                &self.tokens.options,
                "secret",
            )
        };
        self.tokens.get(Instant::now() + 4 * SECOND, fetch).await
    }

    async fn number(&self, status: Option<u16>) -> Result<u32, TokenError> {
        self.token(status).await.map(|token| token.text.parse().unwrap())
    }
}

#[tokio::test(start_paused = true)]
async fn a_burst_shares_one_fetch_and_its_failure() {
    for (status, expected) in [(200, Ok(1)), (403, Err(TokenError::Refused)), (404, Err(TokenError::Unavailable))] {
        let client = Client::new();
        let get = || client.number(Some(status));
        assert_eq!(tokio::join!(get(), get(), get()), (expected, expected, expected));
        assert_eq!(client.fetches.into_inner(), 1);
    }
}

#[tokio::test(start_paused = true)]
async fn one_caller_renews_at_half_of_the_lifetime_and_the_others_do_not_wait() {
    let client = Client::new();
    client.number(Some(200)).await.unwrap();
    advance(48 * SECOND).await;
    assert_eq!(client.number(Some(200)).await, Ok(1));
    advance(SECOND).await;
    assert_eq!(tokio::join!(client.number(Some(200)), client.number(Some(200))), (Ok(2), Ok(1)));
}

#[tokio::test(start_paused = true)]
async fn a_token_outlasts_an_outage_of_the_issuer_until_just_before_its_end() {
    let client = Client::new();
    client.number(Some(200)).await.unwrap();
    advance(59 * SECOND).await;
    let began = Instant::now();
    assert_eq!(client.number(None).await, Ok(1));
    assert_eq!(began.elapsed(), RENEWAL_TIMEOUT);
    assert_eq!(client.number(Some(200)).await, Ok(1), "the issuer is left alone");
    advance(26 * SECOND).await;
    assert_eq!(client.number(Some(403)).await, Ok(1));
    advance(SECOND).await;
    assert_eq!(client.number(Some(503)).await, Err(TokenError::Unavailable));
    advance(4 * SECOND).await;
    assert_eq!(client.number(Some(200)).await, Err(TokenError::Unavailable));
    advance(SECOND).await;
    assert_eq!(client.number(Some(200)).await, Ok(5));
}

#[tokio::test(start_paused = true)]
async fn a_refusal_discards_only_the_token_that_was_refused() {
    let client = Client::new();
    let first = client.token(Some(200)).await.unwrap();
    for _ in 0..2 {
        client.tokens.forget(&first);
        assert_eq!(client.number(Some(200)).await, Ok(2));
    }
}

#[tokio::test(start_paused = true)]
async fn a_waiting_caller_takes_over_from_one_that_is_dropped_during_its_fetch() {
    let client = Client::new();
    let (dropped, waiting) = tokio::join!(timeout(SECOND, client.number(None)), client.number(Some(200)));
    assert!(dropped.is_err());
    assert_eq!(waiting, Ok(2));
}

#[tokio::test(start_paused = true)]
async fn a_token_in_doubt_is_renewed_early_and_kept_while_the_issuer_is_down() {
    let client = Client::new();
    client.number(Some(200)).await.unwrap();
    for (wait, status, expected) in [(28, 200, 1), (1, 503, 1), (0, 200, 1), (5, 200, 3)] {
        advance(wait * SECOND).await;
        client.tokens.renew_early();
        assert_eq!(client.number(Some(status)).await, Ok(expected), "after {wait} s");
    }
}

#[tokio::test(start_paused = true)]
async fn the_method_that_got_a_token_is_tried_first_from_then_on() {
    let client = Client::new();
    for (form, basic, requests) in [(401, 200, 2), (401, 200, 1), (200, 400, 2), (200, 400, 1)] {
        let token = client.token_by_method(Some(form), Some(basic)).await.unwrap();
        client.tokens.forget(&token);
        assert_eq!(client.fetches.swap(0, Ordering::Relaxed), requests, "{form} {basic}");
    }
}

#[tokio::test(start_paused = true)]
async fn a_wrong_secret_costs_two_requests_and_is_refused_whatever_the_second_gets() {
    for basic in [Some(401), Some(500), None] {
        let client = Client::new();
        assert_eq!(client.token_by_method(Some(400), basic).await.err(), Some(TokenError::Refused));
        assert_eq!(client.fetches.into_inner(), 2);
    }
}

#[test]
fn basic_encodes_the_id_and_the_secret_and_keeps_them_out_of_the_form() {
    let (headers, form) = build_request(&Client::new().tokens.options, "e:f ~-", ClientAuthentication::Basic).unwrap();
    // a%2Bb:e%3Af%20~-
    assert_eq!(headers["authorization"], "Basic YSUyQmI6ZSUzQWYlMjB+LQ==");
    assert_eq!(form, "grant_type=client_credentials&scope=c+d");
}

#[test]
fn the_form_encodes_each_value() {
    let (headers, form) = build_request(&Client::new().tokens.options, "e&f=/", ClientAuthentication::Form).unwrap();
    assert!(!headers.contains_key("authorization"));
    assert_eq!(form, "grant_type=client_credentials&client_id=a%2Bb&client_secret=e%26f%3D%2F&scope=c+d");
}

#[test]
fn a_response_gives_a_bearer_token_with_a_lifetime_or_nothing() {
    for (body, seconds) in [
        (r#"{"access_token":"a","token_type":"Bearer","expires_in":3599,"ext_expires_in":7}"#, Some(3599)),
        (r#"{"access_token":"a","token_type":"bearer","expires_in":"3599"}"#, Some(3599)),
        (r#"{"access_token":"a"}"#, Some(600)),
        (r#"{"access_token":"a","expires_in":0}"#, Some(600)),
        (r#"{"access_token":"a","expires_in":-1}"#, Some(600)),
        (r#"{"access_token":"a","expires_in":1e19}"#, Some(86_400)),
        (r#"{"access_token":"a","token_type":"DPoP"}"#, None),
        (r#"{"access_token":"a\r\nb"}"#, None),
        (r#"{"access_token":""}"#, None),
        ("[]", None),
        ("<html>", None),
    ] {
        let lifetime = read_response(200, body.as_bytes(), &Client::new().tokens.options, "secret")
            .map(|issued| issued.lifetime.as_secs());
        assert_eq!(lifetime, seconds.ok_or(Reason::Protocol), "{body}");
    }
}
