//! `postrider streams`, and `serve --ssf`.

use serde_json::{Value, json};

use crate::fixtures::Receiving;
use support::program::{TIMEOUT, run};
use support::{TempDirExt, eventually, temp_dir};

/// Every field of a stream, as documented in docs/cli.md. Fields may be added; none goes and none changes.
const FIELDS: [&str; 16] = [
    "algorithm",
    "audience",
    "endpoint",
    "events",
    "held_by",
    "held_since",
    "hold_kind",
    "id",
    "method",
    "receiver",
    "secret",
    "status",
    "status_reason",
    "status_since",
    "subject_claim",
    "subject_format",
];

#[tokio::test]
async fn a_stream_is_registered_verified_paused_and_removed() {
    let (scratch, database) = (temp_dir(), support::granted_database().await);
    let url = database.url();
    let streams = async |arguments: &[&str]| run(&[&["streams"], arguments, &["--database-url", &url]].concat()).await;
    assert_eq!(streams(&["list", "--json"]).await.json(), json!([]));
    let receiving = Receiving::content(&scratch).await;
    let endpoint = receiving.uri();
    let add = ["add", "--receiver", "Okta", "--audience", "okta", "--push", &endpoint, "--authorization", "file:okta"];
    streams(&add).await.failed(2, &["URL", "the address is not public"]);
    let here = ["--allow-network-for-tests-and-demos", "127.0.0.0/8", "--algorithm", "ES256"];
    let id = streams(&[&add[..], &here].concat()).await.ok().trim().to_owned();
    let fetched = ["add", "--receiver", "B", "--audience", "b", "--poll"];
    streams(&fetched).await.failed(2, &["--authorization"]);
    streams(&[&fetched[..], &["--authorization", "Bearer s3cret"]].concat()).await.failed(2, &["file:NAME"]);
    let some = ["--authorization", "env:B", "--event", "session-revoked", "--event", "account-purged"];
    streams(&[&fetched[..], &some, &["--event", "account-lost"]].concat()).await.failed(2, &["no such event"]);
    let other = streams(&[&fetched[..], &some, &["--subject-claim", "both"]].concat()).await.ok();

    let listed = streams(&["list", "--json"]).await.json();
    let docs = std::fs::read_to_string(concat!(env!("CARGO_MANIFEST_DIR"), "/docs/cli.md")).unwrap();
    let fields: Vec<&str> = listed[0].as_object().unwrap().keys().map(String::as_str).collect();
    assert_eq!(fields, FIELDS);
    FIELDS.iter().for_each(|field| assert!(docs.contains(&format!("| `{field}` |")), "docs/cli.md lacks {field}"));
    assert_eq!((&listed[0]["id"], &listed[0]["secret"]), (&json!(id), &json!("file:okta")));
    assert_eq!(
        (&listed[1]["events"], &listed[1]["endpoint"]),
        (&json!(["session-revoked", "account-purged"]), &Value::Null)
    );
    assert_eq!((&listed[0]["subject_claim"], &listed[1]["subject_claim"]), (&json!("sub_id"), &json!("both")));
    assert_eq!(listed[0]["events"].as_array().unwrap().len(), 8, "all");
    streams(&["set", &id, "--subject-claim", "subject_user"]).await.ok();
    assert_eq!(streams(&["list", "--json"]).await.json()[0]["subject_claim"], "subject_user");
    streams(&["set", &id, "--subject-claim", "sub"]).await.failed(2, &["expected one of sub_id, subject, both"]);
    streams(&["set", other.trim(), "--url", "https://b.example/"]).await.failed(2, &["between push and poll"]);
    assert!(streams(&["test", other.trim()]).await.ok().contains("waits until the receiver fetches it"));
    let table = streams(&["list"]).await.ok();
    assert!(table.contains("Okta") && table.contains("fetched by the receiver"), "{table}");

    streams(&["verify", &id, "--state", "abc"]).await.ok();
    std::fs::write(scratch.join("okta"), "Bearer of-okta\n").unwrap();
    let folder = scratch.arg("");
    let serve = receiving.serve(&scratch, &["--database-url", &url, "--ssf", "--secrets", &folder]).await;
    eventually(TIMEOUT, "the verification came", async || receiving.receiver.seen().len() == 1).await;
    let request = &receiving.receiver.seen()[0].request;
    assert!(request.contains("authorization: Bearer of-okta\r\n") && request.contains("secevent+jwt"), "{request}");
    assert_eq!(serve.get(&format!("/ssf/poll/{}", other.trim())).await.0, 405, "it is there, for POST");
    for path in ["/.well-known/ssf-configuration/Tenant%20A", "/ssf/stream"] {
        assert_eq!(serve.get(path).await.0, 404, "stream management is off");
    }
    let told = serve.terminate().await;
    assert!(told.contains("ssf_push, ssf_poll"), "{told}");

    streams(&["pause", &id, "--reason", "maintenance"]).await.ok();
    assert_eq!(streams(&["list", "--json"]).await.json()[0]["status_reason"], "maintenance");
    streams(&["resume", &id]).await.ok();
    streams(&["disable", &id]).await.ok();
    streams(&["remove", &id]).await.ok();
    streams(&["remove", &id]).await.failed(3, &["there is no stream", "postrider streams list"]);
}

#[tokio::test]
async fn disabling_a_stream_cancels_a_long_backlog_in_several_transactions() {
    let database = support::database().await;
    let url = database.url();
    let streams = async |arguments: &[&str]| run(&[&["streams"], arguments, &["--database-url", &url]].concat()).await;
    let id = streams(&["add", "--name", "B", "--audience", "b", "--poll", "--authorization", "env:B"]).await.ok();
    let record = "select postrider.tell_streams('session-revoked', 'u' || n) from generate_series(1, 1200) n";
    database.execute(record).await;

    streams(&["disable", id.trim()]).await.ok();
    let cancelled = "select array[count(*), count(distinct xmin::text)] from postrider.deliveries
                      where status = 'cancelled' and last_error = 'receiver_disabled'";
    assert_eq!(database.scalar::<Vec<i64>>(cancelled).await, [1200, 3]);
}
