//! A relay of one's own: Exim with a self-signed certificate, as `openssl req -x509` makes it.

use postrider_actors::{Outcome, Reason};

use crate::interop::exim::Exim;
use crate::interop::relay::{failed, smtp_trusting, to};
use support::outbound::Ca;

#[tokio::test]
#[ignore = "needs third-party programs: make test-peers"]
async fn exim_takes_a_message_if_its_self_signed_certificate_is_trusted_and_refuses_unknown_recipients() {
    let own = Ca::of_server(&["127.0.0.1"], |_| ());
    let exim = Exim::start(&own).await;
    let relay = format!("smtp://127.0.0.1:{}", exim.port());
    let smtp = smtp_trusting(&own, &relay);
    assert_eq!(smtp.send(&to("nobody@mail.test")).await, failed(550));
    assert_eq!(smtp.send(&to("someone@mail.test")).await, Outcome::Succeeded);
    assert_eq!(smtp.send(&to("ada..l@mail.test")).await, Outcome::Succeeded);
    let mailbox = exim.mailbox(2).await;
    assert!(
        mailbox.contains("for someone@mail.test;") && mailbox.contains("\nTo: <\"ada..l\"@mail.test>\n"),
        "{mailbox}"
    );
    assert_eq!(smtp_trusting(&Ca::new(), &relay).send(&to("someone@mail.test")).await, Outcome::retry(Reason::Tls));
}
