//! The test servers stop and delete their folders. Otherwise they would fill up the machine.

use std::net::TcpListener;

use postrider::keys::signing::SigningAlgorithm;

use crate::interop::apache::Apache;
use crate::interop::host::group_has_ended;
use crate::interop::postfix::{Ports, Postfix};
use support::eventually;
use support::outbound::Ca;

#[tokio::test]
#[ignore = "needs third-party programs: make test-peers"]
async fn dropping_postfix_stops_it_and_removes_its_folder() {
    let mut postfix = Postfix::start(&Ca::new()).await;
    postfix.restart().await;
    let (folder, master) = (postfix.folder().to_owned(), postfix.master());
    assert!(!group_has_ended(master) && folder.exists());
    drop(postfix);
    assert!(group_has_ended(master));
    assert!(!folder.exists());
}

/// This happens when the tests are ended from outside.
#[tokio::test]
#[ignore = "needs third-party programs: make test-peers"]
async fn postfix_stops_when_its_parent_process_dies() {
    let mut postfix = Postfix::start(&Ca::new()).await;
    let (folder, master) = (postfix.folder().to_owned(), postfix.master());
    postfix.abandon();
    eventually(crate::logout::fixture::SOON, "Postfix and its folder are gone", async || {
        group_has_ended(master) && !folder.exists()
    })
    .await;
}

#[tokio::test]
#[ignore = "needs third-party programs: make test-peers"]
async fn a_server_whose_port_was_taken_meanwhile_is_tried_on_another() {
    let other = TcpListener::bind("127.0.0.1:0").unwrap();
    let taken = other.local_addr().unwrap().port();
    let ca = Ca::new();
    let ports = Ports { bare: taken, ..Ports::free() };
    assert!(Postfix::try_start(&ca, ports).await.is_none());
    let apache = Apache::try_start(&ca, "https://127.0.0.1", SigningAlgorithm::Es256, taken).await;
    assert!(apache.is_none());
}
