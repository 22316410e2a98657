//! The second listener, which the internet may reach.

use std::collections::BTreeSet;

use serde_json::Value;

use super::without_files::{ACCOUNTS, NO_DATABASE, account, sign_in, with_variables};
use support::http::{Request, Response};
use support::program::{Serve, TIMEOUT, run, run_command, secret};
use support::{TempDirExt, eventually, repository, temp_dir};

const PUBLIC: &str = "POSTRIDER_PUBLIC_LISTEN";

/// Every other request is not found, has no such method, or is asked for a login.
const ANSWERS_TO_STRANGERS: &str = "
    GET /.well-known/ssf-configuration/Tenant%20A 200
    GET /admin/ 303
    GET /admin/assets/admin.css 200
    GET /admin/login 200
    POST /admin/login 415
    GET /api/v1/openapi.json 200
    GET /health/live 200
    GET /health/ready 200
    GET /jwks.json 200
    GET /ssf/jwks.json 200
    GET /unsubscribe/token 200
    POST /unsubscribe/token 400
";

fn public_address(serve: &Serve) -> String {
    let log = serve.stderr();
    log.split_once("public port on http://").unwrap().1.split_once(": ").unwrap().0.to_owned()
}

async fn get(address: &str, path: &str) -> Response {
    Request::new(address, &format!("GET {path}")).header("Host", "localhost").send().await
}

/// axum cannot list a router's paths, so this reads them from the source and from the API's description.
fn all_paths() -> BTreeSet<String> {
    let mounts = [
        ("src/web/admin", "/admin"),
        ("src/web/api", "/api/v1"),
        ("src/channels/mail/unsubscribe.rs", "/unsubscribe"),
        ("src/channels/ssf/poll.rs", "/ssf/poll"),
    ];
    let computed = [
        "/admin",
        "/admin/assets/admin.css",
        "/health/actors",
        "/health/%61ctors",
        "/.well-known/ssf-configuration/Tenant%20A",
    ];
    let mut paths = BTreeSet::from(computed.map(str::to_owned));
    for kind in ["endpoint", "client", "stream", "destination"] {
        paths.extend(["", "/redirect", "/remove"].map(|action| format!("/admin/receivers/{kind}{action}")));
    }
    let mut files = vec![repository("src")];
    while let Some(file) = files.pop() {
        files.extend(std::fs::read_dir(&file).into_iter().flatten().map(|entry| entry.unwrap().path()));
        let source: String = std::fs::read_to_string(&file).unwrap_or_default().split_whitespace().collect();
        let mount = mounts.iter().find(|(folder, _)| file.starts_with(repository(folder))).map_or("", |(_, at)| *at);
        for rest in [".route(\"/", "_PATH:&str=\"/"].iter().flat_map(|start| source.split(start).skip(1)) {
            paths.insert(format!("{mount}/{}", rest.split('"').next().unwrap()));
        }
    }
    let api: Value = serde_json::from_slice(&std::fs::read(repository("docs/openapi.json")).unwrap()).unwrap();
    paths.extend(api["paths"].as_object().unwrap().keys().map(|path| format!("/api/v1{path}")));
    paths.iter().map(|path| path.replace(['{', '}', '*'], "")).collect()
}

#[tokio::test]
async fn the_public_port_answers_strangers_only_at_the_listed_routes() {
    let (scratch, database) = (temp_dir(), support::granted_database().await);
    let token = run(&["tokens", "add", "shop", "--database-url", &database.url()]).await.ok();
    let key = secret(&scratch, "secret.key");
    let variables = [(PUBLIC, "127.0.0.1:PORT"), ("PORT", "0"), (ACCOUNTS, &account("ada"))];
    let mut program = with_variables("serve", &database.url(), &variables);
    program.args(["--ssf", "--ssf-management", "https://id.example.com", "--ssf-key", &key, "--link-key", &key]);
    // Requests without a token share one rate limit, which a fast machine would reach.
    program.arg("--api-per-second=1000000");
    let serve = Serve::of(&scratch, program).await;
    let public = public_address(&serve);

    let mut answers = Vec::new();
    let mut only_private = Vec::new();
    for path in all_paths() {
        for method in ["GET", "POST", "PUT", "PATCH", "DELETE"] {
            let line = format!("{method} {path}");
            let Response { status, raw_head, .. } = Request::new(&public, &line).send().await;
            if ![401, 404, 405].contains(&status) && !raw_head.contains("location: /admin/login") {
                answers.push(format!("{line} {status}"));
            }
        }
        if get(&public, &path).await.status != get(serve.address(), &path).await.status {
            only_private.push(path);
        }
    }
    assert_eq!(only_private, ["/health/%61ctors", "/health/actors", "/metrics"]);

    let with_token = Request::new(&public, "GET /api/v1/summary").bearer_auth(token.trim());
    assert_eq!(with_token.send().await.status, 200);
    let head = sign_in(&public, "ada").await.raw_head;
    let cookie = head.split_once("set-cookie: ").unwrap().1.split(';').next().unwrap();
    for address in [&public, serve.address()] {
        assert_eq!(Request::new(address, "GET /admin").header("Cookie", cookie).send().await.status, 200);
    }
    assert_eq!(answers, Vec::from_iter(ANSWERS_TO_STRANGERS.trim().lines().map(str::trim)));
    serve.terminate().await;
}

#[tokio::test]
async fn the_public_port_has_the_admin_page_only_while_there_are_accounts() {
    let (scratch, database) = (temp_dir(), support::granted_database().await);
    let settings = scratch.arg("settings");
    let accounts = format!("{ACCOUNTS}='{}'", account("ada"));
    std::fs::write(&settings, "").unwrap();
    let variables = [(PUBLIC, "127.0.0.1:0"), ("POSTRIDER_SETTINGS", &settings)];
    let serve = Serve::of(&scratch, with_variables("serve", &database.url(), &variables)).await;
    let public = public_address(&serve);
    let statuses = async || [get(&public, "/admin").await.status, get(serve.address(), "/admin").await.status];
    assert_eq!(statuses().await, [404, 303]);
    let without_page = format!("{accounts}\nPOSTRIDER_ADMIN_PAGE=off");
    let open = "POSTRIDER_ADMIN_PAGE=open";
    for (lines, expected) in
        [(&*accounts, [303, 303]), ("", [404, 303]), (open, [404, 200]), (&without_page, [404, 404])]
    {
        std::fs::write(&settings, lines).unwrap();
        serve.signal("HUP");
        eventually(TIMEOUT, "both ports follow the reload", async || statuses().await == expected).await;
    }
    assert_eq!(serve.terminate().await.matches("the admin accounts have no effect").count(), 1);
}

#[tokio::test]
async fn public_readiness_gives_no_reason() {
    let (scratch, database) = (temp_dir(), support::granted_database().await);
    let serve = Serve::of(&scratch, with_variables("serve", &database.url(), &[(PUBLIC, "127.0.0.1:0")])).await;
    let public = public_address(&serve);
    let readiness = async || get(&public, "/health/ready?verbose").await;
    assert_eq!(readiness().await.body, "ready\n");
    database.set_reachable(false).await;
    eventually(TIMEOUT, "the outage is noticed", async || readiness().await.status == 503).await;
    assert_eq!(readiness().await.body, "not ready\n");
    assert_eq!(get(&public, "/health/live").await.status, 200);
    database.set_reachable(true).await;
    serve.kill().await;
}

#[tokio::test]
async fn an_unusable_public_address_is_refused_before_the_database_is_asked() {
    let listener = std::net::TcpListener::bind("127.0.0.1:0").unwrap();
    let taken = listener.local_addr().unwrap().to_string();
    for (variables, exit, cause) in [
        (&[(PUBLIC, "127.0.0.1:PORT")][..], 2, "PORT is not set"),
        (&[(PUBLIC, "127.0.0.1:PORT"), ("PORT", "http")], 2, "PORT is not a port number"),
        (&[(PUBLIC, "127.0.0.1:$PORT")], 2, "without a $"),
        (&[(PUBLIC, &taken), ("POSTRIDER_LISTEN", &taken)], 2, "give --listen another port"),
        (&[(PUBLIC, &taken)], 1, "another port with --public-listen"),
    ] {
        run_command(with_variables("serve", NO_DATABASE, variables)).await.failed(exit, &[PUBLIC, cause]);
    }
}
