//! Files and values as people, Windows and spreadsheets save or type them. Each gives the same result as its clean form.
//!
//! A new input is one line in [`files`], and a new value one line in [`VALUES`].

use std::fs::Permissions;
use std::os::unix::fs::PermissionsExt;
use std::path::Path;
use std::process::Stdio;

use argon2::{Argon2, PasswordHash, PasswordVerifier};
use postrider::keys::link_key::LinkKey;
use postrider::keys::secrets::{LocalSecrets, Secrets};
use postrider::local::ca::Ca;
use tempfile::TempDir;
use tokio::io::AsyncWriteExt;

use crate::fixtures::RSA_KEY;
use support::program::{ProgramOutput, command, key, run, run_command};
use support::{TempDirExt, TestDatabase, is_full, temp_dir};

type Save = fn(&str) -> Vec<u8>;

/// The ways to save a text.
const FORMS: [(&str, Save); 8] = [
    ("with a byte-order mark", |text| format!("\u{feff}{text}").into_bytes()),
    ("with the line ends of Windows", |text| text.replace('\n', "\r\n").into_bytes()),
    ("with the line ends of an old Mac", |text| text.replace('\n', "\r").into_bytes()),
    ("with empty lines around it", |text| format!("\n{text}\n\n").into_bytes()),
    ("without a last line end", |text| text.trim_end().into()),
    ("with spaces at the ends of lines", |text| text.replace('\n', "  \n").into_bytes()),
    ("in UTF-16", |text| utf16(&format!("\u{feff}{text}"), u16::to_le_bytes)),
    ("in UTF-16 of the other byte order", |text| utf16(&format!("\u{feff}{text}"), u16::to_be_bytes)),
];

fn utf16(text: &str, unit: fn(u16) -> [u8; 2]) -> Vec<u8> {
    text.encode_utf16().flat_map(unit).collect()
}

/// What is compared.
enum Result {
    /// The output of a command that gets the file as its last argument.
    Of(Vec<&'static str>),
    /// The messages of `serve`, which checks the file and then finds no database.
    OfServe(&'static str),
    /// A value that the library reads.
    Read(fn(&Path) -> String),
    /// The stored text of an announcement.
    OfAnnouncement,
    /// Whether the hash of the password on standard input fits.
    OfPassword,
}

/// The private key of RFC 8037, appendix A.1.
const JWK: &str = r#"{"kty":"OKP","crv":"Ed25519","d":"nWGxne_9WmC6hEr0kuwsxERJxWl7MmkZcDusAxyuf2A",
  "x":"11qYAYKxCrfVS_7TyWQHOg7hcvPapiMlrwIaaPcHURo","kid":"one"}
"#;

const PASSWORD: &str = "correct horse battery staple";

async fn files(scratch: &TempDir) -> Vec<(&'static str, String, Result)> {
    let read = |path: &str| std::fs::read_to_string(scratch.join(path)).unwrap();

    let secret = |path: &Path| {
        let secrets = LocalSecrets::new(path.parent().map(Path::to_owned));
        let name = format!("file:{}", path.file_name().unwrap().to_str().unwrap());
        format!("{:?}", secrets.resolve(&name.parse().unwrap()).unwrap().header_value().as_bytes())
    };
    let dkim = vec!["keys", "dkim-record", "--domain", "id.example", "--selector", "s"];
    vec![
        ("a signing key", read("key.pem"), Result::Of(vec!["keys", "jwks"])),
        ("a signing key as a JWK", JWK.to_owned(), Result::Of(vec!["keys", "jwks"])),
        ("a DKIM key", std::fs::read_to_string(RSA_KEY).unwrap(), Result::Of(dkim)),
        ("a link key", "5e".repeat(32) + "\n", Result::Read(|path| LinkKey::from_file(path).unwrap().to_text())),
        ("a secret", "Bearer  x y\n".to_owned(), Result::Read(secret)),
        ("root certificates", Ca::new().pem() + &Ca::new().pem(), Result::OfServe("--extra-roots")),
        ("logins", hash(PASSWORD.as_bytes()).await.ok(), Result::OfServe("--admin-credentials")),
        ("settings", "POSTRIDER_LISTEN=127.0.0.1:9\n".to_owned(), Result::Of(vec!["health", "--settings"])),
        ("an announcement", "Grüße\n\n  مرحبا\n".to_owned(), Result::OfAnnouncement),
        ("a password", format!("{PASSWORD}\n"), Result::OfPassword),
    ]
}

/// Hashes the password on standard input, for the login `ada`.
async fn hash(typed: &[u8]) -> ProgramOutput {
    let mut command = command(&["keys", "hash-password", "--name", "ada"]);
    let mut child = command.stdin(Stdio::piped()).stdout(Stdio::piped()).stderr(Stdio::piped()).spawn().unwrap();
    child.stdin.take().unwrap().write_all(typed).await.unwrap();
    ProgramOutput::of(child.wait_with_output().await.unwrap())
}

/// Runs `serve` without a database: it accepts its settings and files, and then ends with 7. Settings that are tried
/// replace the usual ones.
async fn serve(scratch: &TempDir, environment: &[(&str, &str)], flags: &[&str], tried: &[&str]) -> ProgramOutput {
    let (no_database, key) = (format!("postgresql:///x?host={}", scratch.arg("")), key(scratch).await);
    let usual = [("--issuer", "https://id.example"), ("--listen", "127.0.0.1:0"), ("--name-server", "127.0.0.1:9")];
    let mut command = command(&["serve", "--signing-key", &key, "--database-url", &no_database]);
    command.args(["--database-timeout", "100ms"]).envs(environment.iter().copied()).args(flags);
    for (flag, value) in usual.into_iter().filter(|(flag, _)| !tried.contains(flag)) {
        command.args([flag, value]);
    }
    run_command(command).await
}

async fn result(of: &Result, scratch: &TempDir, database: &TestDatabase, saved: Vec<u8>) -> String {
    let path = scratch.join("saved");
    std::fs::write(&path, &saved).unwrap();
    std::fs::set_permissions(&path, Permissions::from_mode(0o600)).unwrap();
    let file = path.to_str().unwrap();
    match of {
        Result::Of(words) => {
            let done = run(&[&words[..], &[file]].concat()).await;
            format!("{:?} {}{}", done.code, done.stdout, done.stderr)
        }
        Result::OfServe(flag) => {
            let done = serve(scratch, &[], &[flag, file], &[flag]).await;
            assert_eq!(done.code, Some(7), "{done:?}");
            done.stderr.lines().filter(|line| !line.contains("WARN")).collect()
        }
        Result::Read(read) => read(&path),
        Result::OfAnnouncement => {
            let url = database.url();
            run(&["announce", "--subject", "A", "--text-file", file, "--database-url", &url]).await.ok();
            let select = "select text from postrider_identity.announcements order by id desc limit 1";
            sqlx::query_scalar(select).fetch_one(&mut database.connect().await).await.unwrap()
        }
        Result::OfPassword => {
            let hashed = hash(&saved).await;
            if hashed.code == Some(2) && hashed.stderr.contains("white space") {
                return "Ok(())".to_owned();
            }
            let line = hashed.ok();
            let hash = PasswordHash::new(line.trim().splitn(3, ':').last().unwrap()).unwrap();
            format!("{:?}", Argon2::default().verify_password(PASSWORD.as_bytes(), &hash))
        }
    }
}

#[tokio::test]
async fn a_file_gives_the_same_result_however_it_was_saved() {
    let (scratch, database) = (temp_dir(), support::granted_database().await);
    key(&scratch).await;
    for (nth, (name, clean, of)) in files(&scratch).await.into_iter().enumerate() {
        let expected = result(&of, &scratch, &database, clean.clone().into_bytes()).await;
        // In the small size, the files that the program reads take turns with the forms.
        let step = if is_full() || matches!(of, Result::Read(_)) { 1 } else { 3 };
        for (form, save) in FORMS.into_iter().skip(nth % step).step_by(step) {
            assert_eq!(result(&of, &scratch, &database, save(&clean)).await, expected, "{name} {form}");
        }
    }
}

#[tokio::test]
async fn a_settings_file_that_cannot_be_decoded_is_refused() {
    const LINE: &str = "POSTRIDER_LISTEN=127.0.0.1:9\r\n";
    let scratch = temp_dir();
    let marked = utf16("\u{feff}# settings\r\n", u16::to_le_bytes);
    for (saved, message) in [
        (utf16(LINE, u16::to_le_bytes), "save the file as UTF-8"),
        (utf16(LINE, u16::to_be_bytes), "save the file as UTF-8"),
        ([b"# settings\n".to_vec(), utf16(LINE, u16::to_le_bytes)].concat(), "line 2 has the control character"),
        ([&marked[..], LINE.as_bytes()].concat(), "damaged UTF-16"),
        ([&marked[..], LINE.trim_end().as_bytes(), b"\n"].concat(), "damaged UTF-16"),
        (b"# Gr\xfc\xdfe\n".to_vec(), "line 1 is not UTF-8"),
    ] {
        std::fs::write(scratch.join("settings"), saved).unwrap();
        run(&["health", "--settings", &scratch.arg("settings")]).await.failed(2, &[message]);
    }
}

/// The flag, its variable, a value as people type it, and a part of the message; an empty one if the value is accepted.
const VALUES: [(&str, &str, &str, &str); 39] = [
    ("--lease", "POSTRIDER_LEASE", "60 s", ""),
    ("--lease", "POSTRIDER_LEASE", "1M", "minutes or months"),
    ("--lease", "POSTRIDER_LEASE", "1 minute", ""),
    ("--lease", "POSTRIDER_LEASE", "60", "write 60s"),
    ("--lease", "POSTRIDER_LEASE", "1.5m", ""),
    ("--lease", "POSTRIDER_LEASE", "1,5m", "numbers with a unit"),
    ("--keep-failed", "POSTRIDER_KEEP_FAILED", "3M", "minutes or months"),
    ("--keep-succeeded", "POSTRIDER_KEEP_SUCCEEDED", "1M", "minutes or months"),
    ("--keep-events", "POSTRIDER_KEEP_EVENTS", "20 years", "longest duration is 3650d"),
    ("--max-age", "POSTRIDER_MAX_AGE", "email=120M", "minutes or months"),
    ("--webhook-hold-after", "POSTRIDER_WEBHOOK_HOLD_AFTER", "30m", ""),
    ("--batch", "POSTRIDER_BATCH", " 200 ", ""),
    ("--batch", "POSTRIDER_BATCH", "1,000", "use a whole number"),
    ("--listen", "POSTRIDER_LISTEN", "localhost:0", ""),
    ("--listen", "POSTRIDER_LISTEN", ":8642", "write 127.0.0.1:8642 for this machine"),
    ("--listen", "POSTRIDER_LISTEN", "http://127.0.0.1:8642", "such as 127.0.0.1:8642"),
    ("--name-server", "POSTRIDER_NAME_SERVER", "127.0.0.1", ""),
    ("--name-server", "POSTRIDER_NAME_SERVER", "dns.example", "expected an address"),
    ("--wake-ups", "POSTRIDER_WAKE_UPS", "Off", ""),
    ("--wake-ups", "POSTRIDER_WAKE_UPS", "false", ""),
    ("--wake-ups", "POSTRIDER_WAKE_UPS", "nope", "use one of: on, off"),
    ("--admin-page", "POSTRIDER_ADMIN_PAGE", "TRUE", ""),
    ("--log", "POSTRIDER_LOG", "INFO", ""),
    ("--log", "POSTRIDER_LOG", "warn, postrider=debug", ""),
    ("--log", "POSTRIDER_LOG", "verbose", "use one of off, error, warn"),
    ("--max-age", "POSTRIDER_MAX_AGE", "email=12h, announcement=2d,", ""),
    ("--max-age", "POSTRIDER_MAX_AGE", "email=12h;announcement=2d", "numbers with a unit"),
    ("--max-age", "POSTRIDER_MAX_AGE", "Email=12h", ""),
    ("--backoff", "POSTRIDER_BACKOFF", "email = 30 s .. 2 h", ""),
    ("--private-network", "POSTRIDER_PRIVATE_NETWORKS", "10.1.0.0/16 , 192.168.7.0/24", ""),
    ("--private-network", "POSTRIDER_PRIVATE_NETWORKS", "10.1.0.0", "such as 10.20.0.0/16"),
    ("--issuer", "POSTRIDER_ISSUER", " https://id.example/a ", ""),
    ("--issuer", "POSTRIDER_ISSUER", "id.example", "use an https URL"),
    ("--pages", "POSTRIDER_PAGES", " https://id.example/pages/ ", ""),
    ("--mail-from", "POSTRIDER_MAIL_FROM", " no-reply@id.example ", ""),
    ("--mail-from", "POSTRIDER_MAIL_FROM", "no-reply at id.example", "is not an e-mail address"),
    ("--extra-roots", "POSTRIDER_EXTRA_ROOTS", "absent.pem", "the file does not exist"),
    ("--secrets", "POSTRIDER_SECRETS", "absent", "cannot use --secrets (POSTRIDER_SECRETS)"),
    ("--admin-credentials", "POSTRIDER_ADMIN_CREDENTIALS", "absent", "the file does not exist"),
];

/// The ways to give settings to the program: flags, variables, variables in quotes, and the settings file.
async fn given(scratch: &TempDir, settings: &[(&str, &str, &str)], source: usize) -> ProgramOutput {
    let quoted: Vec<String> = settings.iter().map(|(_, _, typed)| format!("\"{}\"", typed.trim_end())).collect();
    let (mut environment, mut flags) = (Vec::new(), Vec::new());
    let (mut lines, file) = (String::new(), scratch.arg("settings"));
    for ((flag, variable, typed), quoted) in settings.iter().zip(&quoted) {
        match source {
            0 => flags.extend([*flag, typed]),
            1 => environment.push((*variable, *typed)),
            2 => environment.push((*variable, quoted.as_str())),
            _ => lines.push_str(&format!("{variable}={quoted}\n")),
        }
    }
    if source == 3 {
        std::fs::write(&file, lines).unwrap();
        flags = vec!["--settings", &file];
    }
    let tried: Vec<&str> = settings.iter().map(|(flag, _, _)| *flag).collect();
    serve(scratch, &environment, &flags, &tried).await
}

#[tokio::test]
async fn a_value_is_read_as_people_type_it_from_a_flag_a_variable_and_the_settings_file() {
    let scratch = temp_dir();
    // All values that are accepted are tried together, as far as they are for different settings.
    let mut accepted: Vec<Vec<(&str, &str, &str)>> = Vec::new();
    for (nth, (flag, variable, typed, message)) in VALUES.into_iter().enumerate() {
        let setting = (flag, variable, typed);
        if message.is_empty() {
            match accepted.iter_mut().find(|together| together.iter().all(|(other, _, _)| *other != flag)) {
                Some(together) => together.push(setting),
                None => accepted.push(vec![setting]),
            }
            continue;
        }
        for source in (0..4).filter(|source| is_full() || *source == nth % 4) {
            let done = given(&scratch, &[setting], source).await;
            let named = done.stderr.contains(if source == 0 { flag } else { variable });
            assert!(done.code == Some(2) && named && done.stderr.contains(message), "{setting:?}: {done:?}");
        }
    }
    for together in accepted {
        for source in 0..4 {
            // A flag's value is taken as the shell passes it.
            let is_tidy = |typed: &str| typed.split(',').all(|value| !value.is_empty() && value == value.trim());
            let together = Vec::from_iter(together.iter().copied().filter(|(.., typed)| source > 0 || is_tidy(typed)));
            let done = given(&scratch, &together, source).await;
            assert_eq!(done.code, Some(7), "{together:?} from {source}: {done:?}");
        }
    }
}

#[tokio::test]
async fn an_empty_variable_counts_as_unset() {
    let scratch = temp_dir();
    let mut variables: Vec<&str> = VALUES.iter().map(|(_, variable, _, _)| *variable).collect();
    variables.retain(|variable| *variable != "POSTRIDER_ISSUER");
    for empty in ["", " ", "\"\""] {
        let environment: Vec<(&str, &str)> = variables.iter().map(|variable| (*variable, empty)).collect();
        let done = serve(&scratch, &environment, &[], &[]).await;
        assert_eq!(done.code, Some(7), "{done:?}");
    }
}
