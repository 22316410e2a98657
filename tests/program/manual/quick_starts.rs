//! The first commands of each page run as they are printed, in an empty folder and an empty database.

use std::path::Path;

use tokio::net::UdpSocket;
use tokio::process::Command;

use support::program::{Serve, command, run_command};
use support::{TempDirExt, temp_dir};

/// The id in the manual. A reader puts in the one that an earlier command printed.
const EXAMPLE_ID: &str = "0190b5a4-8c7e-7c3a-9d52-3f1e6a7b8c9d";

/// The lines of the page's first block that starts `serve`.
fn quick_start(page: &str) -> Vec<String> {
    let text = std::fs::read_to_string(Path::new(env!("CARGO_MANIFEST_DIR")).join(page)).unwrap().replace("\\\n", " ");
    let mut blocks = text.split("```sh\n").skip(1).filter_map(|block| block.split("```").next());
    let block = blocks.find(|block| block.contains("postrider serve")).expect("a block that starts serve");
    // The reader installs the program and names a database, as this test has done.
    let is_preparation = |line: &&str| line.starts_with("cargo install") || line.starts_with("export DATABASE_URL");
    block.lines().filter(|line| !is_preparation(line)).map(str::to_owned).collect()
}

/// Answers that no name exists, so nothing is sent to the manual's receivers.
async fn name_server() -> String {
    let socket = UdpSocket::bind("127.0.0.1:0").await.unwrap();
    let address = socket.local_addr().unwrap().to_string();
    tokio::spawn(async move {
        let mut message = [0; 512];
        while let Ok((length, asker)) = socket.recv_from(&mut message).await {
            message[2..4].copy_from_slice(&[0x81, 0x83]);
            _ = socket.send_to(&message[..length], asker).await;
        }
    });
    address
}

async fn follow(page: &str) {
    let (scratch, database, name_server) = (temp_dir(), support::empty_granted_database().await, name_server().await);
    let (program, url) = (command(&[]), database.url());
    let folder = Path::new(program.as_std().get_program()).parent().unwrap();
    let path = format!("{}:{}", folder.display(), std::env::var("PATH").unwrap());
    let shell = |line: &str| {
        let mut shell = Command::new("sh");
        shell.args(["-c", line]).current_dir(scratch.join(".")).stdin(std::process::Stdio::null()).kill_on_drop(true);
        shell.env_clear().envs([("PATH", &*path), ("DATABASE_URL", &url), ("TOKEN", "of-the-receiver")]);
        shell.envs([("POSTRIDER_LISTEN", "127.0.0.1:0"), ("POSTRIDER_NAME_SERVER", &name_server)]);
        shell
    };
    let (mut serve, mut id) = (None, EXAMPLE_ID.to_owned());
    // Each line gets a shell of its own, so that shell must repeat the earlier exports.
    let mut exports = String::new();
    for line in quick_start(page) {
        let line = line.replace(EXAMPLE_ID, &id);
        if line.starts_with("export ") {
            exports += &format!("{line}\n");
            continue;
        }
        if line.starts_with("postrider serve") {
            let started = Serve::of(&scratch, shell(&format!("{exports}exec {line}"))).await;
            let is_ready = async || started.try_get("/health/ready").await.is_some_and(|(status, ..)| status == 200);
            support::eventually(support::program::TIMEOUT, &line, is_ready).await;
            serve = Some(started);
            continue;
        }
        let done = run_command(shell(&format!("{exports}{line}"))).await;
        // The tests' PostgreSQL does not write through to the disk, and `doctor` says so.
        let failed: Vec<&str> = done.stdout.lines().filter(|check| check.starts_with("fail ")).collect();
        let is_expected = matches!(failed[..], [only] if only.contains("durability"));
        assert!(done.code == Some(0) || is_expected, "{page}: {line}\n{done:?}");
        let mut words = done.stdout.split(|c: char| !c.is_ascii_hexdigit() && c != '-');
        id = words.find(|word| word.len() == EXAMPLE_ID.len()).map_or(id, str::to_owned);
    }
    serve.unwrap().terminate().await;
}

#[tokio::test]
#[ignore = "slow: make test-long"]
async fn the_quick_start_of_each_page_works_as_printed() {
    for page in ["README.md", "docs/install.md", "docs/mail.md", "docs/scim.md", "docs/ssf.md"] {
        follow(page).await;
    }
}
