//! No message repeats a secret that was given in the wrong place. The flags come from the program's help, so these tests
//! cover a new flag too.

use std::collections::BTreeSet;

use crate::fixtures::name_server;
use support::outbound::dns::{Dns, Found};
use support::program::{command, run, run_command};
use support::{TempDirExt, TestDatabase, temp_dir};
use tempfile::TempDir;

/// Each secret, and the part of it that no output may have.
type Secret = (&'static str, &'static str);
const KEY: Secret = ("9f86d081884c7d659a2feaa0c55ad015a3bf4f1b2b0b822cd15d6c15b0f00a08", "c55ad015");
const PEM: Secret = (
    "-----BEGIN PRIVATE KEY-----\nMC4CAQAwBQYDK2VwBCIEIJ1hsZ3v/VpguoRK9JLsLMREScVpezJpGXA7rAMcrn9g\n-----END PRIVATE KEY-----",
    "VpguoRK9",
);
const PASSWORD: Secret = ("hunter2", "hunter2");
const URL: Secret = ("https://ada:hunter2@127.0.0.1:9/", "hunter2");

/// An argument that takes a value.
#[derive(Debug, Clone)]
struct Flag {
    command: Vec<String>,
    /// Empty for an argument without a name.
    name: String,
    value_name: String,
    variable: Option<String>,
}

/// The flags of a command and of all its subcommands.
async fn flags(command: &[&str]) -> Vec<Flag> {
    let help = run(&[command, &["--help"]].concat()).await.ok();
    // The program's own commands stand in groups.
    let (first, end) = if command.is_empty() { ("Try:", "Options:") } else { ("Commands:", "") };
    let listed = help.lines().skip_while(|line| *line != first).skip(1).take_while(|line| *line != end);
    let inner: Vec<&str> = listed.filter_map(|line| line.strip_prefix("  ")?.split(' ').next()).collect();
    let mut found: Vec<Flag> = Vec::new();
    for name in inner.iter().filter(|name| !name.is_empty()) {
        found.extend(Box::pin(flags(&[command, &[name]].concat())).await);
    }
    if !inner.is_empty() {
        return found;
    }
    let command: Vec<String> = command.iter().map(ToString::to_string).collect();
    let entries = help.replace("\n      --", "\0--").replace("\n  <", "\0 <");
    for entry in entries.split('\0').skip(1) {
        let Some((name, value_name)) = entry.split(['>', '\n']).next().unwrap().split_once(" <") else { continue };
        let variable = entry.split_once("[env:").map(|(_, rest)| rest.split(['=', ']']).next().unwrap().trim().into());
        found.push(Flag { command: command.clone(), name: name.into(), value_name: value_name.into(), variable });
    }
    found
}

#[derive(Debug, Clone, Copy)]
enum Source {
    Flag,
    Variable,
    SettingsFile,
}

/// Settings under which each command reads all its files, and then ends because the database is away.
struct Stage(TempDir, TestDatabase);

impl Stage {
    const SETTINGS: [(&str, &str); 11] = [
        ("DATABASE_URL", "postgresql://someone@127.0.0.1:1/x"),
        ("POSTRIDER_DATABASE_TIMEOUT", "1ms"),
        ("POSTRIDER_NAME_SERVER", "127.0.0.1:9"),
        ("POSTRIDER_LISTEN", "127.0.0.1:0"),
        ("POSTRIDER_ISSUER", "https://127.0.0.1:9"),
        ("POSTRIDER_SIGNING_KEYS", "key.pem"),
        ("POSTRIDER_SMTP_URLS", "smtp+plain://127.0.0.1:9"),
        ("POSTRIDER_MAIL_FROM", "post@shop.example"),
        ("POSTRIDER_DKIM_KEY", "key.pem"),
        ("POSTRIDER_DKIM_SELECTOR", "s1"),
        ("POSTRIDER_SSF", "true"),
    ];

    async fn new() -> Self {
        let scratch = temp_dir();
        run(&["keys", "generate", "--algorithm", "EdDSA", &scratch.arg("key.pem")]).await.ok();
        Self(scratch, support::granted_database().await)
    }

    /// Gives the secret to the flag, checks that the output does not repeat it, and returns the output.
    async fn keeps(&self, flag: &Flag, source: Source, (secret, part): Secret) -> String {
        let words: Vec<&str> = flag.command.iter().map(String::as_str).collect();
        let mut call = command(&words);
        call.current_dir(self.0.join("")).envs(Self::SETTINGS).args(match words[..] {
            ["webhooks", "add"] => &["--customer=acme", "--url=https://hooks.example/"][..],
            ["keys", "dkim-record"] => &["--domain=shop.example"],
            ["announce"] => &["--subject=News"],
            _ => &[],
        });
        // These commands read their files only after they have connected.
        if words[0] == "webhooks" {
            call.env("DATABASE_URL", self.1.url()).env_remove("POSTRIDER_DATABASE_TIMEOUT");
        }
        let value =
            if flag.value_name.contains("KEYFILE") { format!("shop.example:s1:{secret}") } else { secret.into() };
        match (source, &flag.variable) {
            (Source::Variable, Some(variable)) => call.env(variable, value),
            (Source::SettingsFile, Some(variable)) if flag.name != "--settings" => {
                std::fs::write(self.0.join("settings"), format!("{variable}={value}\n")).unwrap();
                call.env_remove(variable).arg("--settings=settings")
            }
            _ if flag.name.is_empty() => call.arg(value),
            _ => call.args([&flag.name, &value]),
        };
        let done = run_command(call).await;
        let told = done.stdout + &done.stderr;
        assert!(!told.contains(part), "{flag:?} from {source:?}: {told}");
        told
    }
}

#[tokio::test]
#[ignore = "slow: make test-long"]
async fn a_secret_in_place_of_any_file_is_not_repeated_and_the_setting_is_named() {
    let (stage, mut seen) = (Stage::new().await, BTreeSet::new());
    let mut files = flags(&[]).await;
    files.retain(|flag| {
        let takes_one = flag.value_name.contains("FILE") || flag.value_name == "SECRET";
        let creates_it = flag.command.last().unwrap().starts_with("generate");
        // Commands share their flags, so one command stands for all. `doctor` has a test of its own.
        let name = if flag.name.is_empty() { flag.command.concat() } else { flag.name.clone() };
        takes_one && !creates_it && seen.insert(name)
    });
    assert!(files.len() >= 17, "{files:#?}");
    for (nth, flag) in files.iter().enumerate() {
        // In the small size, only every fourth flag also gets a PEM text and a line in the settings file.
        let gets_all = support::is_full() || nth.is_multiple_of(4);
        if gets_all {
            stage.keeps(flag, Source::Flag, PEM).await;
        }
        for (source, secret) in [(Source::Flag, PASSWORD), (Source::Variable, KEY), (Source::SettingsFile, KEY)] {
            if (flag.variable.is_none() || !gets_all) && matches!(source, Source::SettingsFile) {
                continue;
            }
            // This variable may hold a key, so give it one that is cut off.
            let secret = if flag.name == "--webhook-key" && secret == KEY { (&KEY.0[..40], KEY.1) } else { secret };
            let told = stage.keeps(flag, source, secret).await;
            // Otherwise the command has ended before it came to this flag.
            let name = if flag.name == "--settings" { "settings file" } else { &flag.name };
            assert!(told.starts_with("error: ") && told.contains(name), "{flag:?} from {source:?}: {told}");
        }
    }
}

#[tokio::test]
#[ignore = "slow: make test-long"]
async fn no_setting_of_serve_repeats_a_key_or_the_password_of_a_url() {
    let stage = Stage::new().await;
    let settings = flags(&["serve"]).await;
    assert!(settings.len() > 50, "{settings:#?}");
    for flag in &settings {
        stage.keeps(flag, Source::Variable, if flag.value_name == "URL" { URL } else { KEY }).await;
    }
}

#[tokio::test]
async fn neither_doctor_nor_the_help_repeats_a_secret() {
    let settings = flags(&["doctor"]).await;
    let files = settings.iter().filter(|flag| flag.value_name == "FILE" && flag.name != "--settings");
    let stage = Stage::new().await;
    for (last, (secret, part)) in [("--json", PASSWORD), ("--log-format=json", KEY), ("--help", PASSWORD)] {
        let mut doctor = command(&["doctor", last]);
        doctor.current_dir(stage.0.join("")).envs(Stage::SETTINGS).env("POSTRIDER_MAIL_FROM", KEY.0);
        doctor.env("POSTRIDER_NAME_SERVER", name_server());
        doctor.envs(files.clone().map(|flag| (flag.variable.as_ref().unwrap(), secret)));
        let done = run_command(doctor).await;
        assert!(done.stdout.contains("--seal-key") || done.stdout.contains("--signing-key"), "{done:?}");
        assert!([part, KEY.1].iter().all(|part| !format!("{done:?}").contains(part)), "{done:?}");
    }
}

#[tokio::test]
async fn a_relays_password_in_place_of_its_file_is_not_logged() {
    let mailbox = postrider::local::mailbox::Mailbox::start(None).await.unwrap();
    let stage = Stage::new().await;
    let mut doctor = command(&["doctor"]);
    let relay = format!("smtp+plain://ada@{}?password-file=hunter2", mailbox.address());
    doctor.current_dir(stage.0.join("")).envs(Stage::SETTINGS).env("POSTRIDER_SMTP_URLS", relay);
    let dns = Dns::saying(Found::at(&["127.0.0.1"])).await;
    doctor.env("POSTRIDER_NAME_SERVER", dns.address().to_string());
    let done = run_command(doctor).await;
    assert!(
        done.stderr.contains("cannot be read from its file") && !format!("{done:?}").contains("hunter2"),
        "{done:?}"
    );
}

#[tokio::test]
async fn a_word_that_is_left_over_is_repeated_only_if_it_cannot_be_a_secret() {
    let done =
        run(&["webhooks", "add", "--bearer-file", "Bearer", "hunter2"]).await.failed(2, &["unexpected argument"]);
    assert!(!done.stderr.contains("hunter2"), "{done:?}");
    run(&["serve", "--seal-key", "new.key", "old.key"]).await.failed(2, &["unexpected argument 'old.key'"]);
    run(&["serve", "--seal-kye"]).await.failed(2, &["'--seal-kye'", "'--seal-key'"]);
}
