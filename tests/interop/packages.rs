//! The packages for Python and Node.js, installed from their wheel and tarball, in unmodified frameworks. The tests are
//! the scripts in `packages/`. Each gets an empty database and a Postfix, and runs `postrider serve` itself.

use std::path::Path;

use postrider::local::postgres::Binaries;
use tokio::process::Command;

use crate::interop::host::Folder;
use crate::interop::postfix::{PASSWORD, Postfix};
use crate::interop::relay::relay;
use support::empty_database;
use support::outbound::Ca;
use support::peer::{installed, python};

async fn passes(script: &str, database_url: &str) {
    let (ca, folder) = (Ca::new(), Folder::new("packages"));
    let postfix = Postfix::start(&ca).await;
    folder.write("server.pem", &ca.certify(&["127.0.0.1"]).to_pem());
    let output = Command::new(python())
        .arg(Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/interop/packages").join(script))
        .current_dir(folder.path())
        .env("DATABASE_URL", database_url)
        .env("TEST_PROGRAM", env!("CARGO_BIN_EXE_postrider"))
        .env("TEST_PEERS", installed())
        .env("TEST_PG_DUMP", Binaries::find(None).unwrap().folder().join("pg_dump"))
        .env("TEST_RELAY", relay("smtp", PASSWORD, postfix.ports.starttls))
        .env("TEST_MAILDIR", postfix.folder().join("mail/club/new"))
        .env("TEST_ROOTS", ca.path())
        .kill_on_drop(true)
        .output()
        .await
        .unwrap();
    let (out, err) = (String::from_utf8_lossy(&output.stdout), String::from_utf8_lossy(&output.stderr));
    assert!(output.status.success(), "{out}{err}");
}

#[tokio::test]
async fn the_wheel_records_with_each_driver_and_carries_all_mail_of_django_allauth() {
    // Django's test runner creates a database of its own.
    let database = empty_database().await;
    passes("try_wheel.py", &database.superuser_url()).await;
}

#[tokio::test]
async fn the_tarball_records_with_each_driver_and_serves_better_auth_and_oidc_provider() {
    let database = empty_database().await;
    // For the frameworks' own tables.
    sqlx::query("grant create on schema public to public").execute(database.pool()).await.unwrap();
    passes("try_tarball.py", &database.url()).await;
}
