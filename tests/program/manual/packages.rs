//! The Debian package and the image, installed and started as their users do.

use std::path::Path;
use std::process::Command;

use serde_json::Value;
use tempfile::TempDir;

use crate::fixtures::{Receiving, sign_out, status};
use support::program::{Serve, TIMEOUT, run, run_command};
use support::relay::Relay;
use support::{TempDirExt, TestDatabase, eventually, temp_dir};

/// Packs the program under test; returns the file.
fn package(kind: &str, scratch: &TempDir) -> String {
    let mut pack = support::peer::command("scripts/dist/package.sh");
    pack.args([kind, env!("CARGO_BIN_EXE_postrider"), &scratch.arg("packed")]).current_dir(env!("CARGO_MANIFEST_DIR"));
    did(&mut pack).lines().last().unwrap().to_owned()
}

/// Runs a command that must succeed; returns what it printed.
fn did(command: &mut Command) -> String {
    let done = command.output().unwrap();
    assert!(done.status.success(), "{command:?}: {}", String::from_utf8_lossy(&done.stderr));
    String::from_utf8(done.stdout).unwrap()
}

async fn delivers(database: &TestDatabase, receiving: &Receiving) {
    let id = sign_out(&mut database.connect().await, &receiving.uri()).await;
    eventually(TIMEOUT, "it is delivered", async || status(database, id).await == "succeeded").await;
}

#[tokio::test]
#[ignore = "needs third-party programs: make test-peers"]
async fn the_package_installs_a_service_whose_settings_every_command_reads() {
    let (scratch, database) = (temp_dir(), support::granted_database().await);
    let file = package("deb", &scratch);
    let root = scratch.join("root");
    // A machine without any package.
    std::fs::create_dir_all(root.join("var/lib/dpkg/info")).unwrap();
    std::fs::create_dir_all(root.join("var/lib/dpkg/updates")).unwrap();
    std::fs::write(root.join("var/lib/dpkg/status"), "").unwrap();
    let forces = ["--force-not-root", "--force-depends", "--force-script-chrootless", "--force-bad-path"];
    let dpkg = |words: &[&str]| {
        let mut dpkg = Command::new("dpkg");
        dpkg.arg(format!("--root={}", root.display())).args(forces).args(words);
        did(&mut dpkg)
    };
    dpkg(&["--install", &file]);
    let unit = std::fs::read_to_string(root.join("usr/lib/systemd/system/postrider.service")).unwrap();
    assert!(unit.contains("\nExecStart=/usr/bin/postrider serve\n"), "{unit}");
    for path in ["usr/share/man/man1/postrider-serve.1.gz", "usr/share/bash-completion/completions/postrider"] {
        assert!(root.join(path).is_file(), "{path}");
    }

    // The steps of docs/install.md.
    let (settings, secrets) = (root.join("etc/postrider/environment"), root.join("etc/postrider/credentials"));
    let text = std::fs::read_to_string(&settings).unwrap();
    std::fs::write(&settings, text.replace("\nPOSTRIDER_ISSUER=\n", "\nPOSTRIDER_ISSUER=https://id.example\n"))
        .unwrap();
    std::fs::write(secrets.join("database-url"), database.url()).unwrap();
    run(&["keys", "generate", secrets.join("signing.pem").to_str().unwrap()]).await.ok();

    let receiving = Receiving::content(&scratch).await;
    let installed = |words: &[&str]| {
        let mut command = tokio::process::Command::new(root.join("usr/bin/postrider"));
        command.env_clear().args(words).arg("--settings").arg(&settings).kill_on_drop(true);
        command
    };
    let mut serving = installed(&["serve", "--listen", "127.0.0.1:0", "--name-server", "127.0.0.1:9"]);
    serving.args(["--extra-roots", receiving.roots(), "--allow-network-for-tests-and-demos", "127.0.0.0/8"]);
    let serve = Serve::of(&scratch, serving).await;
    delivers(&database, &receiving).await;
    let listed = run_command(installed(&["deliveries", "list", "--json"])).await.json();
    assert_eq!(listed[0]["status"], "succeeded");
    serve.terminate().await;

    dpkg(&["--remove", "postrider"]);
    assert!(!root.join("usr/bin/postrider").exists() && settings.exists() && secrets.join("signing.pem").exists());
}

#[tokio::test]
#[ignore = "needs third-party programs: make test-peers"]
async fn the_image_delivers_with_nothing_else_in_its_root() {
    let (scratch, database) = (temp_dir(), support::granted_database().await);
    let file = package("image", &scratch);
    let (layout, bundle) = (scratch.join("layout"), scratch.join("bundle"));
    std::fs::create_dir(&layout).unwrap();
    did(Command::new("tar").arg("-xf").arg(&file).arg("-C").arg(&layout));
    let image = format!("{}:latest", layout.display());
    did(support::peer::command("umoci").args(["unpack", "--rootless", "--image", &image]).arg(&bundle));
    let config: Value = serde_json::from_slice(&std::fs::read(bundle.join("config.json")).unwrap()).unwrap();
    let words = |list: &Value| -> Vec<String> {
        list.as_array().unwrap().iter().map(|word| word.as_str().unwrap().to_owned()).collect()
    };
    let process = &config["process"];
    assert_eq!(process["user"]["uid"], 65534);

    let receiving = Receiving::content(&scratch).await;
    let root = bundle.join("rootfs");
    // The socket of the tests' server is outside that root.
    let relay = Relay::start(&database.options()).await;
    let port = relay.options().get_port();
    let url = format!("postgresql://{}@127.0.0.1:{port}/{}", database.options().get_username(), database.name());
    let key = support::program::key(&scratch).await;
    for (from, to) in [(key.as_str(), "tmp/key.pem"), (receiving.roots(), "tmp/roots.pem")] {
        std::fs::copy(from, root.join(to)).unwrap();
        readable(&root.join(to));
    }
    let is_root = std::fs::metadata("/proc/self").is_ok_and(|own| std::os::unix::fs::MetadataExt::uid(&own) == 0);
    let mut serving = tokio::process::Command::new(if is_root { "chroot" } else { "unshare" });
    if is_root {
        serving.arg("--userspec=65534:65534").arg(&root);
    } else {
        serving.arg("--map-root-user").arg(format!("--root={}", root.display()));
    }
    serving.env_clear().envs(words(&process["env"]).iter().filter_map(|pair| pair.split_once('=')));
    serving.args(words(&process["args"])).kill_on_drop(true);
    // The image listens on all addresses, which a test must not.
    serving.args(["--listen", "127.0.0.1:0", "--issuer", "https://id.example", "--name-server", "127.0.0.1:9"]);
    serving.args(["--signing-key", "/tmp/key.pem", "--extra-roots", "/tmp/roots.pem", "--database-url", &url]);
    serving.args(["--allow-network-for-tests-and-demos", "127.0.0.0/8"]);
    let serve = Serve::of(&scratch, serving).await;
    delivers(&database, &receiving).await;
    assert_eq!(serve.get("/admin").await.0, 404, "the port is open to the pod's network");
    serve.terminate().await;
}

fn readable(file: &Path) {
    std::fs::set_permissions(file, std::os::unix::fs::PermissionsExt::from_mode(0o644)).unwrap();
}
