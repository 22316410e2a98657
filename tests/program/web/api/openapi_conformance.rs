//! Schemathesis makes requests from the OpenAPI document, valid and not, and checks the answers against it.

use serde_json::json;
use tokio::process::Command;

use super::{ApiServer, Client};
use support::TempDirExt;
use support::peer::installed;
use support::program::ProgramOutput;

const CHECKS: &str = "not_a_server_error,status_code_conformance,content_type_conformance,response_headers_conformance,\
                      response_schema_conformance";

/// `POSTRIDER_TEST_EXAMPLES=50` makes a long run, which also tries the bounds of each parameter and sequences of requests.
#[tokio::test]
#[ignore = "needs third-party programs: make test-peers"]
async fn schemathesis_finds_no_server_error_and_no_answer_outside_the_schema() {
    let site = ApiServer::new().await;
    let serve = site.serve_idle(&[]).await;
    let token = site.token(&["schemathesis", "--allow", "events,mail,tokens"]).await;
    let api = Client { serve: &serve, token: &token };
    // Guessed ids would only ever get 404.
    let url = "https://known.example.com/in";
    let known = [
        ("endpoints", api.add("/endpoints", json!({ "customer": "acme", "url": url })).await),
        ("clients", api.add("/clients", json!({ "id": "known", "url": url })).await),
        ("streams", api.add("/streams", json!({ "name": "known", "audience": "known", "url": url })).await),
        (
            "destinations",
            api.add("/destinations", json!({ "name": "known", "url": url, "authorization": "file:a" })).await,
        ),
        ("deliveries", site.send("acme").await),
    ];
    site.sql("update postrider.deliveries set attempt = 1, history = '{1 1800000000000 12 retried ab12cd34 503 503}'")
        .await;
    // Schemathesis takes ids from answers, and would soon remove these receivers.
    site.sql(
        "create table kept (endpoint uuid, client text, stream uuid, destination uuid);
         alter table kept add foreign key (endpoint) references postrider.webhook_endpoints,
                          add foreign key (client) references postrider_identity.oidc_clients,
                          add foreign key (stream) references postrider_identity.event_streams,
                          add foreign key (destination) references postrider_identity.scim_destinations;
         insert into kept select e.id, c.id, s.id, d.id
           from postrider.webhook_endpoints e, postrider_identity.oidc_clients c, postrider_identity.event_streams s,
                postrider_identity.scim_destinations d",
    )
    .await;
    let for_kind = |(kind, id): (&str, String)| {
        format!(
            "[[operations]]\ninclude-path-regex = '^/{kind}/'\nexclude-method = 'DELETE'\nparameters = {{ 'path.id' = '{id}' }}\n"
        )
    };
    std::fs::write(site.scratch.join("schemathesis.toml"), known.map(for_kind).concat()).unwrap();

    assert_eq!(api.ask("GET /openapi.json").await.is(200)["servers"], json!([{ "url": "/api/v1" }]));
    let long = std::env::var("POSTRIDER_TEST_EXAMPLES").ok();
    let phases = if long.is_some() { "examples,coverage,fuzzing,stateful" } else { "examples,fuzzing" };
    let base = format!("http://{}/api/v1", serve.address());
    let mut schemathesis = Command::new(installed().join("bin/schemathesis"));
    schemathesis
        .args(["run", &format!("{base}/openapi.json"), "--url", &base, "-H", &format!("Authorization: Bearer {token}")])
        .args(["--checks", CHECKS, "--phases", phases, "--seed", "1", "--max-examples", long.as_deref().unwrap_or("4")])
        .args(["--generation-database", "none", "--suppress-health-check", "all", "--request-timeout", "60"])
        .args(["--max-redirects", "0", "--no-color"])
        .current_dir(site.scratch.join("."))
        .env("no_proxy", "*")
        .kill_on_drop(true);
    let ProgramOutput { code, stdout, stderr } =
        ProgramOutput::of(schemathesis.output().await.expect("run scripts/install/test-peers.sh"));
    println!("{stdout}");
    assert_eq!(code, Some(0), "{stderr}\n{}", serve.stderr());
    assert_eq!(site.sql("select count(*) from postrider.deliveries where attempt > 0").await, "1", "nothing was sent");
    assert_ne!(site.sql("select count(*) from postrider.events where kind = 'receiver_changed'").await, "0");
}
