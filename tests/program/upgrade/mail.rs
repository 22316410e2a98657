//! Large, bulk and replaced mail, which keeps its content or state in other places than plain mail does.

use postrider::channels::mail::{Attachment, Mail};
use postrider::send::Outbox;
use sqlx::PgConnection;

use crate::upgrade::fixture::{UpgradeFixture, seal_key};
use crate::upgrade::receivers::Mood;
use crate::upgrade::{dump, dumps_since};
use support::eventually;
use support::program::TIMEOUT;

// The dumps of releases hold these values, so they never change.

/// Over 1 MiB in base64.
fn invoice() -> String {
    "%PDF-1.7".repeat(100_000)
}

/// Too long for a payload.
fn report() -> String {
    "One line of a long report.\r\n".repeat(6_600)
}

/// Stores each kind. All but the replaced one stay pending.
pub async fn store(connection: &mut PgConnection) {
    let key = seal_key();
    let file = Attachment::new("invoice.pdf", "application/pdf", invoice());
    let mime = format!("From: no-reply@id.example\r\nTo: all@kinds.example\r\nSubject: Report\r\n\r\n{}", report());
    let code = |text| Mail::new("Your code", text).to("code@kinds.example").replacing("sign-in code").sealed(&key);
    for mail in [
        Mail::new("Your invoice", "See the file.").to("invoice@kinds.example").with_attachment(file),
        Mail::mime(mime.clone()).to("clear@kinds.example"),
        Mail::mime(mime).to("sealed@kinds.example").to("copy@kinds.example").sealed(&key),
        Mail::new("News", "The mill is open.").to("news@kinds.example").bulk(),
        code("111 111"),
        code("222 222"),
    ] {
        Outbox::new().send(connection, mail).await.unwrap();
    }
}

#[tokio::test]
#[ignore = "slow: make test-long"]
async fn the_large_and_bulk_mail_of_an_earlier_release_arrives_whole_and_a_replaced_one_does_not() {
    for (release, file) in dumps_since("0.3.0") {
        let world = UpgradeFixture::new(Mood::Well).await;
        let database = dump::recover(&file, world.receivers.port()).await;
        let subsystem = world.start(&database).await;
        eventually(TIMEOUT, &format!("no mail of {release} is pending"), async || {
            let is_done = "select not exists (select from postrider.deliveries
                                               where status = 'pending' and channel in ('email', 'announcement'))";
            sqlx::query_scalar(is_done).fetch_one(database.pool()).await.unwrap()
        })
        .await;
        subsystem.shut_down().await;

        let only = |name: &str| {
            let mut mails = world.mailbox.received_by(&format!("{name}@kinds.example"));
            assert_eq!(mails.len(), 1, "{release}: mails to {name}");
            mails.remove(0)
        };
        let with_file = only("invoice").bytes;
        let parsed = mail_parser::MessageParser::default().parse(&with_file).unwrap();
        assert!(parsed.attachments().next().unwrap().decoded() == invoice().as_bytes(), "{release}: the invoice");
        for name in ["clear", "sealed", "copy"] {
            assert!(
                only(name).text().lines().filter(|line| line.starts_with("One")).eq(report().lines()),
                "{release}: {name}"
            );
        }
        assert!(only("news").text().contains("The mill is open."), "{release}");
        assert!(only("code").text().contains("222 222"), "{release}");
    }
}
