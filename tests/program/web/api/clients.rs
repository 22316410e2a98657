//! A portal's flow through clients that are generated from the OpenAPI document. The source is in `tests/clients`.

use std::path::{Path, PathBuf};

use tokio::process::Command;

use super::{ApiServer, Client};
use crate::fixtures::Receiving;
use support::outbound::receiver::{Step, http};
use support::peer::installed;
use support::program::ProgramOutput;
use support::{TempDirExt, repository};

fn tools() -> PathBuf {
    support::peer::needed();
    repository("target/api-clients")
}

/// Runs a program in the scratch folder. Generators and type checkers can take long on a busy machine.
async fn run(site: &ApiServer, program: impl AsRef<Path>, arguments: &[&str]) {
    let mut command = Command::new(program.as_ref());
    command.args(arguments).current_dir(site.scratch.join(".")).env("no_proxy", "*").kill_on_drop(true);
    let done = ProgramOutput::of(command.output().await.expect("run scripts/install/test-peers.sh"));
    assert_eq!(done.code, Some(0), "{}: {}{}", program.as_ref().display(), done.stdout, done.stderr);
}

#[tokio::test]
#[ignore = "needs third-party programs: make test-peers"]
async fn a_portal_works_with_generated_clients_and_needs_no_cast() {
    let (tools, site) = (tools(), ApiServer::new().await);
    let answer = |request: &str| {
        let status = if request.starts_with("POST /in ") { "200 OK" } else { "410 Gone" };
        Some(http(status, &["content-length: 0", "connection: close"], ""))
    };
    let receiving = Receiving::answering(&site.scratch, vec![Step::Answer(std::sync::Arc::new(answer))]).await;
    let serve =
        site.serve(&["--extra-roots", receiving.roots(), "--allow-network-for-tests-and-demos", "127.0.0.0/8"]).await;
    let token = site.token(&["portal", "--allow", "events,mail,tokens"]).await;
    let document = Client { serve: &serve, token: &token }.ask("GET /openapi.json").await.is(200);
    std::fs::write(site.scratch.join("openapi.json"), document.to_string()).unwrap();
    for file in ["portal.ts", "portal.py", "package.json"] {
        std::fs::copy(repository("tests/clients").join(file), site.scratch.join(file)).unwrap();
    }
    let api = format!("http://{}/api/v1", serve.address());
    let receiver = format!("https://127.0.0.1:{}", receiving.receiver.port());

    std::os::unix::fs::symlink(tools.join("node_modules"), site.scratch.join("node_modules")).unwrap();
    run(&site, tools.join("node_modules/.bin/openapi-typescript"), &["openapi.json", "-o", "api.d.ts"]).await;
    let types = installed().join("node_modules/@types");
    let strict = ["--strict", "--skipLibCheck", "--module", "nodenext", "--types", "node", "--typeRoots"];
    let tsc = installed().join("node_modules/.bin/tsc");
    run(&site, tsc, &[&strict[..], &[types.to_str().unwrap(), "portal.ts"]].concat()).await;
    run(&site, "node", &["portal.js", &api, &token, &receiver]).await;

    let python = tools.join("python/bin/python");
    // The generator's hooks only format the result.
    std::fs::write(site.scratch.join("generator.json"), r#"{"post_hooks": []}"#).unwrap();
    let generate = "-m openapi_python_client generate --path openapi.json --config generator.json --meta none \
                    --output-path postrider_api --fail-on-warning";
    run(&site, &python, &Vec::from_iter(generate.split_whitespace())).await;
    let cache = tools.join("mypy");
    let mypy = ["--strict", "--python-executable", python.to_str().unwrap(), "--cache-dir", cache.to_str().unwrap()];
    run(&site, installed().join("bin/mypy"), &[&mypy[..], &["portal.py", "postrider_api"]].concat()).await;
    run(&site, &python, &["portal.py", &api, &token, &receiver]).await;

    let arrived = "select string_agg(subject, ' ' order by id) from postrider.deliveries
                    where status = 'succeeded' and metadata ->> 'reference' = 'invoice 7'";
    assert_eq!(site.sql(arrived).await, "acme globex");
}
