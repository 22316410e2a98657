//! Logins from files: passwords, and access tokens by XOAUTH2 as Microsoft 365 and Google want them.
//!
//! The relays follow "Authenticate an IMAP, POP or SMTP connection using OAuth" (Microsoft Learn) and "OAuth 2.0
//! Mechanism" (developers.google.com/workspace/gmail/imap/xoauth2-protocol).

use std::path::Path;

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use postrider::channels::mail::smtp::{ConnectionLimits, Smtp, SmtpConfig};
use postrider_actors::{Outcome, Reason};
use tempfile::NamedTempFile;

use crate::mail::relays::mail::{code, message};
use crate::mail::relays::script::{Point, Script, say};
use crate::mail::relays::tls::Trusted;
use support::outbound::Captured;

/// A file that goes with the test.
struct File(NamedTempFile);

impl File {
    fn new(content: &str) -> Self {
        let file = Self(NamedTempFile::new().unwrap());
        file.write(content);
        file
    }

    fn write(&self, content: &str) {
        std::fs::write(&self.0, content).unwrap();
    }

    fn path(&self) -> &Path {
        self.0.path()
    }
}

/// A client that logs in for each message.
fn client(relay: &Trusted, url: &str, query: &str) -> Smtp {
    let settings = relay.config("smtps://127.0.0.1");
    let with_login = format!("{url}:{}?{query}", settings.relays[0].port());
    let connections = ConnectionLimits { messages: 1, ..ConnectionLimits::default() };
    Smtp::new(SmtpConfig { relays: vec![with_login.parse().unwrap()], connections, ..settings }).unwrap()
}

fn presented(token: &str) -> String {
    format!("AUTH XOAUTH2 {}", STANDARD.encode(format!("user=mailer@id.example\x01auth=Bearer {token}\x01\x01")))
}

#[tokio::test]
async fn a_renewed_token_is_used_without_a_restart() {
    let offer = ["SIZE 157286400", "DSN", "ENHANCEDSTATUSCODES", "AUTH LOGIN XOAUTH2", "8BITMIME"];
    let relay = Trusted::start(vec![Script::start_tls().offering(&offer)]).await;
    // Tokens of Microsoft 365 are about this long.
    let (old, new) = ("a".repeat(2000), "b".repeat(2000));
    let file = File::new(&format!("{old}\n"));
    let smtp = client(&relay, "smtp://mailer%40id.example@127.0.0.1", &format!("token-file={}", file.path().display()));
    assert_eq!(smtp.send(&message()).await, Outcome::Succeeded);
    file.write(&new);
    assert_eq!(smtp.send(&message()).await, Outcome::Succeeded);
    let logins: Vec<String> = relay.server.log().connections().iter().map(|seen| seen.commands()[3].clone()).collect();
    assert_eq!(logins, [presented(&old), presented(&new)]);
}

/// Google explains the refusal in a challenge and waits for an empty answer.
#[tokio::test]
async fn an_expired_token_is_a_fault_of_the_login_and_never_logged() {
    let captured = Captured::default();
    let _guard = captured.everything_of_ours();
    let explained = Script::tls()
        .offering(&["AUTH LOGIN PLAIN XOAUTH2 PLAIN-CLIENTTOKEN OAUTHBEARER XOAUTH"])
        .on(Point::Auth, say("334 eyJzdGF0dXMiOiI0MDAiLCJzY2hlbWVzIjoiQmVhcmVyIn0="))
        .on(Point::AuthAnswer, say("535-5.7.8 Username and Password not accepted.\r\n535 5.7.8 Learn more"));
    let relay = Trusted::start(vec![explained]).await;
    let file = File::new("SECRETtoken");
    let query = format!("token-file={}", file.path().display());
    let smtp = client(&relay, "smtps://mailer%40id.example@127.0.0.1", &query);
    assert_eq!(smtp.send(&message()).await, Outcome::retry(code(535)));
    assert_eq!(relay.server.log().only().commands()[1..], [presented("SECRETtoken"), String::new()]);
    file.write("two\nlines");
    assert_eq!(smtp.send(&message()).await, Outcome::retry(Reason::Secret));
    let logged = captured.text();
    assert!(logged.contains(file.0.path().to_str().unwrap()), "the file is named: {logged}");
    for hidden in ["SECRET", "mailer", "two", &STANDARD.encode("SECRETtoken")] {
        assert!(!logged.contains(hidden), "{hidden} in {logged}");
    }
}

#[tokio::test]
async fn a_password_may_be_in_a_file_and_a_relay_without_xoauth2_gets_no_token() {
    let relay = Trusted::start(vec![Script::tls()]).await;
    let file = File::new("p\u{e9} ss\n");
    let of = |kind: &str| client(&relay, "smtps://me@127.0.0.1", &format!("{kind}-file={}", file.path().display()));
    assert_eq!(of("password").send(&message()).await, Outcome::Succeeded);
    let login = format!("AUTH PLAIN {}", STANDARD.encode("\0me\0p\u{e9} ss"));
    assert_eq!(relay.server.log().only().commands()[1], login);
    assert_eq!(of("token").send(&message()).await, Outcome::retry(Reason::Protocol));
    assert_eq!(relay.server.log().connections()[1].verbs(), ["EHLO"]);
}
