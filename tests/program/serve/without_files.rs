//! Admin accounts and root certificates in variables.

use postrider::internal::{CredentialRole, hash_password};
use postrider::local::ca::Ca;
use postrider::primary::DatabaseUrl;
use tokio::process::Command;

use crate::fixtures::{ISSUER, RSA_KEY, Receiving, name_server, sign_out, status};
use support::http::{FORM, Request, Response};
use support::program::{Serve, TIMEOUT, command, key, run_command};
use support::{eventually, temp_dir};

pub const PASSWORD: &str = "a-made-up-password";
pub const ACCOUNTS: &str = "POSTRIDER_ADMIN_ACCOUNTS";
pub const NO_DATABASE: &str = "postgresql:///none?host=/no/such/folder";

pub fn account(name: &str) -> String {
    hash_password(name, CredentialRole::Operator, PASSWORD).unwrap().trim().to_owned()
}

pub async fn sign_in(address: &str, name: &str) -> Response {
    let form = format!("name={name}&password={PASSWORD}");
    Request::new(address, "POST /admin/login").header("Content-Type", FORM).body(&form).send().await
}

/// `serve` or `doctor`, with the settings for logouts and with these variables.
pub fn with_variables(name: &str, database_url: &str, variables: &[(&str, &str)]) -> Command {
    let mut program = command(&[name, "--issuer", ISSUER, "--signing-key", RSA_KEY, "--name-server", name_server()]);
    program.args(["--allow-network-for-tests-and-demos", "127.0.0.1/32", "--database-url", database_url]);
    program.env("POSTRIDER_LISTEN", "127.0.0.1:0").env_remove("PORT").envs(variables.iter().copied());
    program
}

#[tokio::test]
async fn accounts_and_roots_need_no_file() {
    let (scratch, database) = (temp_dir(), support::granted_database().await);
    let receiving = Receiving::content(&scratch).await;
    let roots = std::fs::read_to_string(receiving.roots()).unwrap().replace('\n', "\\n");
    let ada = account("ada");
    let accounts =
        format!("{ACCOUNTS}='{ada}\\n{}\r\n{}'", ada.replacen("ada", "bob", 1), ada.replacen("ada", "eve", 1));
    let variables = [(ACCOUNTS, &*accounts), ("POSTRIDER_EXTRA_ROOTS", &roots)];
    let mut program = with_variables("serve", &database.url(), &variables);
    program.args(["--signing-key", &key(&scratch).await]);
    let serve = Serve::of(&scratch, program).await;
    for (name, expected) in [("ada", 303), ("bob", 303), ("eve", 303), ("stranger", 403)] {
        assert_eq!(sign_in(serve.address(), name).await.status, expected, "{name}");
    }
    let id = sign_out(&mut database.connect().await, &receiving.uri()).await;
    eventually(TIMEOUT, "the receiver is trusted", async || status(&database, id).await == "succeeded").await;
    let log = serve.terminate().await;
    assert!(!log.contains("argon2") && !log.contains(ACCOUNTS), "{log}");
}

#[tokio::test]
async fn a_damaged_value_is_explained_and_not_printed() {
    const ROOTS: &str = "POSTRIDER_EXTRA_ROOTS";
    let ada = account("ada");
    let root = std::fs::read_to_string(Ca::new().path()).unwrap();
    for (variable, value, cause) in [
        (ACCOUNTS, "ada:operator:=19=19456,t=2,p=1".to_owned(), "took its $ signs for variables"),
        (ACCOUNTS, ada.replace('$', "$$"), "still escaped"),
        (ACCOUNTS, format!("{ada}n{ada}"), "several accounts"),
        (ACCOUNTS, format!("{ada}\n{}", ada.split(',').next().unwrap()), "line 2 is not"),
        (ACCOUNTS, ada[..ada.len() - 3].to_owned(), "cut off"),
        (ACCOUNTS, "# nobody".to_owned(), "no admin accounts"),
        (ROOTS, "-----BEGIN".to_owned(), "single quotes"),
        (ROOTS, root.replace('\n', "n"), "single quotes"),
        (ROOTS, std::fs::read_to_string(RSA_KEY).unwrap(), "no certificate"),
    ] {
        let output = run_command(with_variables("serve", NO_DATABASE, &[(variable, &value)])).await;
        let error = output.failed(2, &[variable, cause]).stderr;
        assert!(!error.contains("=19456") && !error.contains("-----"), "{error}");
    }
    let both = [(ACCOUNTS, &*ada), ("POSTRIDER_ADMIN_CREDENTIALS", "accounts.txt")];
    run_command(with_variables("serve", NO_DATABASE, &both)).await.failed(2, &["both", ACCOUNTS]);
}

#[tokio::test]
async fn doctor_names_accounts_that_are_damaged_or_have_no_page() {
    let database = support::granted_database().await;
    for (page, expected) in [("on", "fail  admin accounts"), ("off", "warn  admin accounts")] {
        let variables = [(ACCOUNTS, "ada:operator:=19=19456,t=2,p=1"), ("POSTRIDER_ADMIN_PAGE", page)];
        let report = run_command(with_variables("doctor", &database.url(), &variables)).await.stdout;
        assert!(report.contains(expected) && !report.contains("=19456"), "{report}");
    }
}

#[test]
fn the_databases_root_may_be_pem_and_counts_only_if_it_is_verified() {
    let parse = |mode: &str, root: &str| {
        let url = format!("postgresql://db.example/app?sslmode={mode}");
        let parsed = DatabaseUrl::parse_with(&url, |name| (name == "PGSSLROOTCERT").then(|| root.to_owned()));
        parsed.map(|url| format!("{:?}", url.hosts())).map_err(|error| error.to_string())
    };
    let root = std::fs::read_to_string(Ca::new().path()).unwrap();
    let options = parse("verify-full", &root).unwrap();
    assert!(options.contains("ssl_root_cert: Some(Inline("), "{options}");
    for line_end in ["\\n", "\\r\\n", " "] {
        assert_eq!(parse("verify-full", &root.replace('\n', line_end)).unwrap(), options);
    }
    let cut_off = &root[..100];
    assert!(parse("verify-full", cut_off).unwrap_err().contains("PGSSLROOTCERT"));
    assert!(parse("prefer", cut_off).is_ok());
}
