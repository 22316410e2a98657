//! A scene: the relay is down while messages are committed. Before it is back, some of them lose their purpose.

use postrider::identity::{AddressId, RecoveryId, addresses, cancel_recovery, remove_address, replace_address};
use sqlx::Connection;

use super::super::DemoError;
use super::addresses::{add, ask, follow};
use super::expected::{Kind, Why};
use super::notices::{sign_in, write};
use super::people::{first_address, second_address};
use super::recoveries;
use super::scene::{Scene, commit};

/// Takes the relay down, commits messages, waits until each was tried, changes what some depend on, and brings the
/// relay back.
pub(super) async fn outlast(scene: &mut Scene<'_, '_>) -> Result<(), DemoError> {
    scene.stage.mailbox.set_down(true);
    scene.narrator.say("the mail server goes down")?;
    let [carol, dan, erin, frank, heidi] = ["carol", "dan", "erin", "frank", "heidi"].map(|name| scene.person(name));

    scene.expected.arrives_late(Kind::NewSignIn, heidi, first_address("heidi"));
    write(scene, "heidi", &sign_in()).await?;
    for person in [dan, erin] {
        scene.expected.arrives_late(Kind::AddressAdded, person, first_address(&person.name));
    }
    scene.expected.unsent(Kind::VerificationLink, dan, Why::AddressRemoved);
    let removed = add(scene, "dan", &second_address("dan")).await?;
    scene.expected.unsent(Kind::VerificationLink, erin, Why::AddressReplaced);
    let replaced = add(scene, "erin", &second_address("erin")).await?;
    scene.expected.unsent(Kind::VerificationLink, frank, Why::AlreadyVerified);
    ask_again(scene, "frank").await?;
    scene.expected.unsent(Kind::RecoveryLink, carol, Why::RecoveryCancelled);
    let recovery = recoveries::ask(scene, "carol").await?;
    let tried = scene.tried().await?;
    scene.narrator.say(format_args!("{tried} e-mails are recorded and cannot be sent. Before the next attempt,"))?;

    remove(scene, removed).await?;
    let new = replace(scene, replaced).await?;
    follow(scene, &second_address("frank")).await?;
    cancel(scene, recovery).await?;
    scene
        .narrator
        .line("         dan removes his address, erin replaces hers, frank's is verified with an older link,")?;
    scene.narrator.line("         and carol's recovery is cancelled, so four of the links are no longer needed")?;

    // An attempt that read its address before these changes must not find the relay back.
    scene.quiet().await?;
    scene.expected.arrives(Kind::VerificationLink, erin, "erin@example.com");
    ask(scene, new).await?;
    scene.stage.mailbox.set_down(false);
    scene.settled("the mail server is back, and all e-mails are finished").await
}

/// Requests another link for the person's unverified address.
async fn ask_again(scene: &mut Scene<'_, '_>, name: &str) -> Result<(), DemoError> {
    let found = addresses(scene.connection, scene.person(name).account).await?;
    match found.iter().find(|address| address.verified_at.is_none()) {
        Some(address) => ask(scene, address.id).await,
        None => Ok(()),
    }
}

async fn remove(scene: &mut Scene<'_, '_>, address: AddressId) -> Result<(), DemoError> {
    let mut transaction = scene.connection.begin().await?;
    let removed = remove_address(&mut transaction, scene.recorder, address).await?;
    commit(transaction, removed).await
}

async fn replace(scene: &mut Scene<'_, '_>, address: AddressId) -> Result<AddressId, DemoError> {
    let mut transaction = scene.connection.begin().await?;
    let replaced = replace_address(&mut transaction, scene.recorder, address, "erin@example.com").await?;
    commit(transaction, replaced).await
}

async fn cancel(scene: &mut Scene<'_, '_>, recovery: RecoveryId) -> Result<(), DemoError> {
    let mut transaction = scene.connection.begin().await?;
    cancel_recovery(&mut transaction, recovery).await?;
    Ok(transaction.commit().await?)
}
