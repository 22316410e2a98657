//! Calls the service as a browser would, and prints the messages that arrive.

use std::collections::HashMap;
use std::net::SocketAddr;
use std::time::Duration;

use base64::Engine;
use base64::prelude::BASE64_URL_SAFE_NO_PAD;
use serde_json::Value;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::{TcpListener, TcpStream};
use tokio::time::{sleep, timeout};

use super::accounts::Fallible;
use super::local::Local;
use super::routes::routes;

pub async fn run() -> Fallible {
    let local = Local::start().await?;
    let visited = timeout(Duration::from_secs(60), visit(&local)).await;
    local.stop().await?;
    visited?
}

async fn visit(local: &Local) -> Fallible {
    let listener = TcpListener::bind("127.0.0.1:0").await?;
    let mut browser = Browser { service: listener.local_addr()?, cookie: String::new() };
    tokio::spawn(axum::serve(listener, routes(local.accounts.clone())).into_future());
    browser.call("GET /health/live", "").await?;

    browser.call("POST /sign-up", "name=Ada&address=ada@example.com&phone=%2B15555550123").await?;
    let token = token_in_next_mail(local, "/email/verify/").await?;
    browser.call_with_token("POST /email/verify/TOKEN", &token, "").await?;

    let challenge = browser.call("POST /code", "address=ada@example.com").await?;
    let sms = form_at(local, "/sms").await;
    let (words, code) = sms["Body"].rsplit_once(' ').ok_or("the text has no code")?;
    println!("  text message to {}: {words} ******", sms["To"]);
    browser.call("POST /sign-in", &format!("challenge={challenge}&code={code}")).await?;

    browser.call("GET /admin", "").await?;
    sqlx::query("update users set is_staff = true").execute(&local.accounts.pool).await?;
    println!("Ada joins the staff");
    browser.call("GET /admin", "").await?;

    let answer = browser.call("POST /news", "subject=Passkeys+are+here&body=Try+them.").await?;
    println!("  {answer}");
    let token = token_in_next_mail(local, "/unsubscribe/").await?;
    browser.call_with_token("POST /unsubscribe/TOKEN", &token, "List-Unsubscribe=One-Click").await?;
    let answer = browser.call("POST /news", "subject=More+news&body=Read+on.").await?;
    println!("  {answer}");

    let grant =
        sqlx::query("insert into grants select id, 'shop', $1 from sessions").bind(local.receiver.url("/logout"));
    grant.execute(&local.accounts.pool).await?;
    println!("Ada signs in to the shop");
    browser.call("POST /sign-out", "").await?;
    let logout = form_at(local, "/logout").await;
    let claims = logout["logout_token"].split('.').nth(1).ok_or("the logout token has no claims")?;
    let claims: Value = serde_json::from_slice(&BASE64_URL_SAFE_NO_PAD.decode(claims)?)?;
    println!("  logout token to {}: user {}, session {}", claims["aud"], claims["sub"], claims["sid"]);
    browser.call("GET /admin", "").await?;
    Ok(())
}

async fn token_in_next_mail(local: &Local, path: &str) -> Fallible<String> {
    let mail = arrival(|| local.relay.take().pop()).await;
    let links = mail.links();
    let (site, token) = links.iter().find_map(|link| link.split_once(path)).ok_or("the mail lacks its link")?;
    println!("  mail to {}: {:?}, with {site}{path}TOKEN", mail.to, mail.subject().unwrap_or_default());
    Ok(token.to_owned())
}

async fn form_at(local: &Local, path: &str) -> HashMap<String, String> {
    let request = arrival(|| local.receiver.requests().into_iter().find(|request| request.uri == path)).await;
    url::form_urlencoded::parse(&request.body).into_owned().collect()
}

async fn arrival<T>(look: impl Fn() -> Option<T>) -> T {
    loop {
        match look() {
            Some(message) => return message,
            None => sleep(Duration::from_millis(10)).await,
        }
    }
}

struct Browser {
    service: SocketAddr,
    cookie: String,
}

impl Browser {
    /// Prints the status, and returns the body.
    async fn call(&mut self, request: &str, form: &str) -> Fallible<String> {
        self.call_with_token(request, "", form).await
    }

    async fn call_with_token(&mut self, request: &str, token: &str, form: &str) -> Fallible<String> {
        let sent = format!(
            "{} HTTP/1.0\r\nCookie: {}\r\nContent-Type: application/x-www-form-urlencoded\r\nContent-Length: {}\r\n\r\n{form}",
            request.replace("TOKEN", token),
            self.cookie,
            form.len()
        );
        let mut stream = TcpStream::connect(self.service).await?;
        stream.write_all(sent.as_bytes()).await?;
        let mut answer = String::new();
        stream.read_to_string(&mut answer).await?;
        let (head, body) = answer.split_once("\r\n\r\n").ok_or("the service did not answer")?;
        println!("{request}: {}", head.lines().next().unwrap_or_default().trim_start_matches("HTTP/1.0 "));
        if let Some(cookie) = head.split([' ', ';']).find(|word| word.starts_with("session=")) {
            self.cookie = cookie.to_owned();
        }
        Ok(body.to_owned())
    }
}
