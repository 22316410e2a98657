//! The packages for Python and Node.js, installed from their wheel and tarball, in unmodified frameworks. The tests are
//! the scripts in `packages/`. Each runs the program itself; those of the libraries get an empty database and a Postfix.

use std::path::Path;

use postrider::local::postgres::Binaries;
use tokio::process::Command;

use crate::interop::host::Folder;
use crate::interop::postfix::{PASSWORD, Postfix};
use crate::interop::relay::relay;
use support::empty_database;
use support::outbound::Ca;
use support::peer::{installed, python};

fn script(name: &str) -> Command {
    let mut command = Command::new(python());
    command
        .arg(Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/channels/interop/packages").join(name))
        .kill_on_drop(true);
    command.env("TEST_PROGRAM", env!("CARGO_BIN_EXE_postrider")).env("TEST_PEERS", installed());
    command
}

async fn succeeds(mut script: Command) {
    let output = script.output().await.unwrap();
    let (out, err) = (String::from_utf8_lossy(&output.stdout), String::from_utf8_lossy(&output.stderr));
    assert!(output.status.success(), "{out}{err}");
}

async fn passes(name: &str, database_url: &str) {
    let (ca, folder) = (Ca::new(), Folder::new("packages"));
    let postfix = Postfix::start(&ca).await;
    folder.write("server.pem", &ca.certify(&["127.0.0.1"]).to_pem());
    let mut script = script(name);
    script
        .current_dir(folder.path())
        .env("DATABASE_URL", database_url)
        .env("TEST_PG_DUMP", Binaries::find(None).unwrap().folder().join("pg_dump"))
        .env("TEST_RELAY", relay("smtp", PASSWORD, postfix.ports.starttls))
        .env("TEST_MAILDIR", postfix.folder().join("mail/club/new"))
        .env("TEST_ROOTS", ca.path());
    succeeds(script).await;
}

#[tokio::test]
#[ignore = "needs third-party programs: make test-peers"]
async fn a_user_without_root_cargo_or_a_database_follows_each_quick_start_to_a_mail_in_the_inbox() {
    succeeds(script("try_quick_starts.py")).await;
}

#[tokio::test]
#[ignore = "needs third-party programs: make test-peers"]
async fn the_wheel_records_with_each_driver_and_carries_all_mail_of_django_allauth() {
    // Django's test runner creates a database of its own.
    let database = empty_database().await;
    passes("try_wheel.py", &database.superuser_url()).await;
}

#[tokio::test]
#[ignore = "needs third-party programs: make test-peers"]
async fn the_tarball_records_with_each_driver_and_serves_better_auth_and_oidc_provider() {
    let database = empty_database().await;
    // For the frameworks' own tables.
    sqlx::query("grant create on schema public to public").execute(database.pool()).await.unwrap();
    passes("try_tarball.py", &database.url()).await;
}
