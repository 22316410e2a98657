//! The examples run as they stand.

use std::path::{Path, PathBuf};

use serde_json::Value;
use tokio::process::Command;
use tokio::time::timeout;

use support::program::{ProgramOutput, TIMEOUT, run_command};
use support::{TempDirExt, temp_dir};

/// Returns the program of an example. `make` has built them all, and Cargo may be busy with other work there. Otherwise this
/// builds it, without a deadline, because a build takes as long as the machine needs.
pub async fn built(example: &str) -> PathBuf {
    if std::env::var_os("POSTRIDER_TEST_EXAMPLES_BUILT").is_none() {
        let mut cargo = Command::new(env!("CARGO"));
        cargo.current_dir(env!("CARGO_MANIFEST_DIR")).args(["build", "--quiet", "--workspace", "--example", example]);
        ProgramOutput::of(cargo.kill_on_drop(true).output().await.unwrap()).ok();
    }
    Path::new(env!("CARGO_BIN_EXE_postrider")).with_file_name("examples").join(example)
}

#[tokio::test]
async fn the_witness_of_the_example_has_each_committed_checkpoint_once_and_in_order() {
    let database = support::empty_granted_database().await;
    let scratch = temp_dir();
    let mut command = Command::new(built("audit_witness").await);
    command.arg(scratch.join("witness.jsonl")).env("DATABASE_URL", database.url()).kill_on_drop(true);
    let output = timeout(TIMEOUT, command.output()).await.unwrap().unwrap();
    assert!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));
    let lines = String::from_utf8(output.stdout).unwrap();
    let sizes: Vec<u64> = lines
        .lines()
        .map(|line| serde_json::from_str::<Value>(line).unwrap()["checkpoint"]["size"].as_u64().unwrap())
        .collect();
    assert_eq!(sizes, [1, 2, 4, 5], "the third was rolled back");
}

#[tokio::test]
async fn the_service_of_the_example_delivers_as_the_guide_shows() {
    let guide = support::manual_page("docs/auth-service.md");
    let (_, shown) = guide.split_once("$ cargo run --quiet --example auth_service\n").unwrap();
    let mut command = Command::new(built("auth_service").await);
    command.env_remove("DATABASE_URL").kill_on_drop(true);
    assert_eq!(run_command(command).await.ok(), shown.split_once("```").unwrap().0);
}

/// The example's own test runs here. With `test = true` in the manifest, Cargo would no longer build the example's program.
#[path = "../../../examples/auth_service"]
#[allow(dead_code)] // the routes call the rest
pub mod auth_service {
    mod accounts;
    pub mod directory;
    mod local;
    pub mod sms;
    mod start;
    mod tests;
}
