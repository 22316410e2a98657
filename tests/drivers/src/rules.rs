//! The rules of docs/rust-tasks.md, for any driver.

use std::fmt::Debug;
use std::sync::LazyLock;
use std::sync::atomic::{AtomicUsize, Ordering};

use futures_util::future::try_join_all;
use jsonwebtoken::{Algorithm, DecodingKey, Validation};
use postrider::{Logout, Mail, Refusal, WebhookEvent};
use serde_json::{Value, json};

use crate::Any;
use crate::drivers::{AnyMessage, Driver, SignUp};
use crate::host::Host;

/// Signs that a driver could take for a quote or a placeholder.
static DATA: LazyLock<Value> = LazyLock::new(|| json!({ "name": "O'Brien \\ \" $1 ? é 🐎" }));
static WITH_NUL: LazyLock<Value> = LazyLock::new(|| json!({ "name": "A\0da" }));

fn welcome() -> Mail<'static> {
    Mail::new("Welcome", "Your code is 493817.").to("ada@rcpt.example")
}

fn sign_up(host: &Host) -> SignUp {
    static USERS: AtomicUsize = AtomicUsize::new(1);
    let user = USERS.fetch_add(1, Ordering::Relaxed);
    let messages = vec![
        AnyMessage::Mail(welcome().into()),
        AnyMessage::Webhook(WebhookEvent::new("acme", "user.created", &DATA)),
        AnyMessage::Logout(Logout::client("shop", host.receivers.url(&format!("logout/{user}"))).subject(user)),
    ];
    SignUp { post: host.post.clone(), user, messages, commits: true }
}

fn same<T: PartialEq + Debug>(name: &str, found: T, expected: T) -> Any<()> {
    if found == expected { Ok(()) } else { Err(format!("{name}: {found:?} instead of {expected:?}").into()) }
}

/// Checks that `work` adds this many users and deliveries.
async fn adding<T>(host: &Host, expected: (i64, i64), work: impl Future<Output = Any<T>>) -> Any<T> {
    let before = host.users_and_deliveries().await?;
    let value = work.await?;
    let after = host.users_and_deliveries().await?;
    same("new users and deliveries", (after.0 - before.0, after.1 - before.1), expected)?;
    Ok(value)
}

pub async fn a_commit_sends(host: &Host, driver: &impl Driver) -> Any<()> {
    let sign_up = sign_up(host);
    let user = sign_up.user;
    let answers = adding(host, (1, 3), driver.sign_up(sign_up)).await?;
    let ids = answers.into_iter().collect::<Any<Vec<_>>>()?.concat();

    same("the mail has its code", host.receivers.body_under(&ids[0].to_string()).await?.contains("493817"), true)?;
    let webhook: Value = serde_json::from_str(&host.receivers.body_under(&ids[1].to_string()).await?)?;
    same("the webhook's data", &webhook["data"], &*DATA)?;

    let form = host.receivers.body_under(&format!("/logout/{user} ")).await?;
    let key = DecodingKey::from_jwk(&serde_json::from_value(host.jwk.clone())?)?;
    let mut validation = Validation::new(Algorithm::RS256);
    validation.set_audience(&["shop"]);
    let claims = jsonwebtoken::decode::<Value>(form.trim_start_matches("logout_token="), &key, &validation)?.claims;
    same("sub and jti", json!([claims["sub"], claims["jti"]]), json!([user.to_string(), ids[2].to_string()]))
}

pub async fn a_rollback_sends_nothing(host: &Host, driver: &impl Driver) -> Any<()> {
    let answers = adding(host, (0, 0), driver.sign_up(SignUp { commits: false, ..sign_up(host) })).await?;
    same("ids before the rollback", answers.into_iter().collect::<Any<Vec<_>>>()?.concat().len(), 3)
}

pub async fn a_refusal_records_nothing_and_keeps_the_rest(host: &Host, driver: &impl Driver) -> Any<()> {
    let messages = vec![
        AnyMessage::Mail(welcome().to("bob@rcpt,example").into()),
        AnyMessage::Webhook(WebhookEvent::new("acme", "user.created", &WITH_NUL)),
        AnyMessage::Logout(Logout::client("shop", host.receivers.url("logout"))),
        AnyMessage::Mail(welcome().into()),
    ];
    let answers = adding(host, (1, 1), driver.sign_up(SignUp { messages, ..sign_up(host) })).await?;
    let codes = answers.iter().map(|answer| answer.as_ref().err()?.downcast_ref().map(Refusal::code));
    same("refusals", Vec::from_iter(codes), vec![Some("22023"), Some("22P05"), Some("22004"), None])
}

pub async fn fifty_transactions_finish_on_two_connections(host: &Host, driver: &impl Driver) -> Any<()> {
    let one = |_| driver.sign_up(SignUp { messages: vec![AnyMessage::Mail(welcome().into())], ..sign_up(host) });
    adding(host, (50, 50), try_join_all((0..50).map(one))).await.map(drop)
}
