//! A token issuer, and a relay that takes only its tokens. Both follow Microsoft's documentation, and its users' logs.

use std::collections::HashMap;
use std::io;
use std::sync::{Arc, Mutex, MutexGuard};
use std::time::Duration;

use axum::http::StatusCode;
use base64::prelude::{BASE64_STANDARD, Engine};
use postrider::local::ca::Ca;
use postrider::local::https::{Answer, Receiver, Request};
use serde_json::json;
use tokio::io::{AsyncBufReadExt, AsyncWriteExt, BufReader};
use tokio::net::{TcpListener, TcpStream};

use crate::channels::mail::relays::api::service::Service;

/// Secrets and tokens contain `Zq71`, so one search finds any leak.
pub const SECRET: &str = "Zq71~a+b/c&d";
pub const ENCODED_SECRET: &str = "Zq71~a+b%2Fc%26d";

/// Exchange Online refuses a login after 5 to 7 s. Two such delays outlast the default time for a login.
const LOGIN_REFUSAL_DELAY: Duration = Duration::from_secs(5);
const MAILBOX_REFUSAL: &str = "430 4.2.0 STOREDRV; mailbox logon failure; STOREDRV.Submission.Exception\r\n";

#[derive(Default)]
pub struct TenantState {
    /// The issuer gives this status to every request.
    pub status: Option<StatusCode>,
    pub is_silent: bool,
    pub takes_only_basic: bool,
    pub lacks_permission: bool,
    /// The relay accepts the login, and refuses each message.
    pub lacks_mailbox_permission: bool,
    /// A destination answers 403 to this token.
    pub narrow_token: Option<String>,
    /// A destination answers its next request with 403 and `Retry-After`.
    pub is_rate_limited: bool,
    pub valid_tokens: Vec<String>,
    /// The commands AUTH that the relay has got.
    pub logins: usize,
}

impl TenantState {
    pub fn accepts(&self, authorization: &str) -> bool {
        !self.lacks_permission && self.valid_tokens.iter().any(|token| authorization == format!("Bearer {token}"))
    }

    fn issue(&mut self, request: &Request, number: usize) -> Answer {
        let form: HashMap<_, _> = url::form_urlencoded::parse(&request.body).collect();
        let header = request.header("authorization").unwrap_or_default();
        let basic = String::from_utf8(BASE64_STANDARD.decode(header.trim_start_matches("Basic ")).unwrap()).unwrap();
        let secret = form.get("client_secret").map_or("", |secret| secret);
        let is_known = if self.takes_only_basic {
            percent_encoding::percent_decode_str(&basic).decode_utf8_lossy() == format!("mill:{SECRET}")
                && secret.is_empty()
        } else {
            secret == SECRET && form["client_id"] == "mill"
        };
        if self.is_silent {
            return Answer::Silence;
        }
        if let Some(status) = self.status.or((!is_known).then_some(StatusCode::UNAUTHORIZED)) {
            let echo = format!("{secret} {header} {basic} in {}", String::from_utf8_lossy(&request.body));
            return Answer::with((status, json!({ "error": "invalid_client", "error_description": echo }).to_string()));
        }
        let token = format!("Zq71-{number}-{}", "t".repeat(2000));
        self.valid_tokens.push(token.clone());
        Answer::with(json!({ "token_type": "Bearer", "expires_in": 3599, "access_token": token }).to_string())
    }
}

pub struct Tenant {
    pub ca: Ca,
    pub issuer: Receiver,
    pub shared: Arc<Mutex<TenantState>>,
}

impl Tenant {
    pub async fn start() -> Self {
        let ca = Ca::new();
        let shared = Arc::<Mutex<TenantState>>::default();
        let state = Arc::clone(&shared);
        let issue = move |request: &Request, number| state.lock().unwrap().issue(request, number);
        let issuer = Receiver::start(ca.certify(&["127.0.0.1", "login.example"]), issue).await.unwrap();
        Self { ca, issuer, shared }
    }

    pub fn state(&self) -> MutexGuard<'_, TenantState> {
        self.shared.lock().unwrap()
    }

    pub fn fetches(&self) -> usize {
        self.issuer.requests().len()
    }

    pub fn options(&self) -> String {
        format!("token-url={}&client-id=mill&scope=https://mail.example/.default", self.issuer.url("/token"))
    }

    /// Returns the URL of a relay that hangs up after each message, so that each needs a login.
    pub async fn start_relay(&self) -> String {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let address = listener.local_addr().unwrap();
        let state = Arc::clone(&self.shared);
        tokio::spawn(async move {
            while let Ok((stream, _)) = listener.accept().await {
                tokio::spawn(run_session(stream, Arc::clone(&state)));
            }
        });
        format!("smtp+plain://post@mill.example:{ENCODED_SECRET}@{address}?{}", self.options())
    }
}

async fn run_session(mut stream: TcpStream, state: Arc<Mutex<TenantState>>) -> io::Result<()> {
    let (reader, mut writer) = stream.split();
    let mut lines = BufReader::new(reader).lines();
    let mut is_logged_in = false;
    writer.write_all(b"220 relay\r\n").await?;
    while let Some(line) = lines.next_line().await? {
        let reply = match &line[..4] {
            "EHLO" => "250-relay\r\n250 AUTH LOGIN XOAUTH2\r\n",
            "AUTH" => {
                let login = BASE64_STANDARD.decode(line.trim_start_matches("AUTH XOAUTH2 ")).unwrap_or_default();
                let login = String::from_utf8(login).unwrap();
                let header = login.trim_start_matches("user=post@mill.example\x01auth=").trim_end_matches('\x01');
                state.lock().unwrap().logins += 1;
                is_logged_in = state.lock().unwrap().accepts(header);
                if is_logged_in {
                    "235 2.7.0 ok\r\n"
                } else {
                    tokio::time::sleep(LOGIN_REFUSAL_DELAY).await;
                    "535 5.7.3 Authentication unsuccessful\r\n"
                }
            }
            _ if !is_logged_in => "530 5.7.57 not authenticated\r\n",
            "DATA" => {
                writer.write_all(b"354 go on\r\n").await?;
                while lines.next_line().await?.is_some_and(|line| line != ".") {}
                let is_refused = state.lock().unwrap().lacks_mailbox_permission;
                return writer.write_all(if is_refused { MAILBOX_REFUSAL } else { "250 ok\r\n" }.as_bytes()).await;
            }
            _ => "250 ok\r\n",
        };
        writer.write_all(reply.as_bytes()).await?;
    }
    Ok(())
}

/// The service logs at DEBUG, so its log has the issuer's refusals.
pub async fn assert_no_leak(service: &Service) {
    let read = "select xmlagg(query_to_xml(format('select t::text from %I.%I t', schemaname, tablename), true, true, ''))::text
                  from pg_tables where schemaname like 'postrider%'";
    let stored: String = service.database.scalar(read).await;
    assert!(
        stored.contains("token issuer") && !support::reveals(&stored, "Zq71") && !stored.contains("invalid_client")
    );
    let log = service.serve.stderr();
    // The second is the start of the Basic credentials.
    assert!(!log.contains("Zq71") && !log.contains("bWlsbDpacTcx"), "{log}");
    assert!(log.lines().all(|line| !line.contains("invalid_client") || line.contains("DEBUG")), "{log}");
}

pub async fn max_attempt(service: &Service) -> i64 {
    service.database.scalar("select max(attempt)::bigint from postrider.deliveries").await
}
