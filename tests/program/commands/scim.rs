//! `postrider scim`, and `serve --scim`.

use serde_json::{Value, json};

use crate::fixtures::Receiving;
use support::outbound::receiver::{Step, http};
use support::program::{TIMEOUT, run};
use support::{TempDirExt, eventually, temp_dir};

/// Every field of a destination, as documented in docs/cli.md. Fields may be added; none goes and none changes.
const FIELDS: [&str; 17] = [
    "groups",
    "held_by",
    "held_since",
    "hold_kind",
    "id",
    "name",
    "url",
    "authorization",
    "status",
    "patches",
    "method",
    "unfinished",
    "failed",
    "first",
    "first_status",
    "first_created_at",
    "last_error",
];

#[tokio::test]
async fn a_destination_is_added_brought_up_to_date_paused_and_removed() {
    let (scratch, database) = (temp_dir(), support::granted_database().await);
    let url = database.url();
    let scim = async |arguments: &[&str]| run(&[&["scim"], arguments, &["--database-url", &url]].concat()).await;
    let listed = async || scim(&["list", "--json"]).await.json();
    assert_eq!(listed().await, json!([]));
    postrider::identity::create_account(&mut database.connect().await, "ada").await.unwrap();

    let said = |status: &str, body: &str| Step::Send(http(status, &[&format!("content-length: {}", body.len())], body));
    let none = said("200 OK", r#"{"totalResults":0}"#);
    let steps = vec![none, Step::NextRequest, said("201 Created", r#"{"id":"7"}"#), Step::AwaitClose];
    let receiving = Receiving::answering(&scratch, steps).await;
    let base = receiving.uri();
    let add = ["add", "--name", "App", "--url", &base, "--authorization", "file:app"];
    scim(&add).await.failed(2, &["URL", "the address is not public"]);
    let here = ["--allow-network-for-tests-and-demos", "127.0.0.0/8"];
    let added = scim(&[&add[..], &here].concat()).await;
    assert!(added.stderr.contains("postrider scim sync"), "{added:?}");
    let id = added.ok().trim().to_owned();
    scim(&[&add[..6], &["Bearer s3cret"]].concat()).await.failed(2, &["file:NAME"]);
    scim(&["sync", &uuid::Uuid::nil().to_string()]).await.failed(3, &["no destination", "scim list"]);
    assert_eq!(
        scim(&["sync"]).await.ok(),
        "App: compared 1 accounts and groups; changes to send: 1; older deliveries cancelled: 0\n"
    );

    let found = listed().await;
    let mut fields: Vec<&String> = found[0].as_object().unwrap().keys().collect();
    let docs = std::fs::read_to_string(concat!(env!("CARGO_MANIFEST_DIR"), "/docs/cli.md")).unwrap();
    FIELDS.iter().for_each(|field| assert!(docs.contains(&format!("| `{field}` |")), "docs/cli.md lacks {field}"));
    fields.retain(|field| !FIELDS.contains(&field.as_str()));
    assert_eq!(fields, [""; 0]);
    let of = |found: &Value| (found[0]["unfinished"].clone(), found[0]["first_status"].clone());
    assert_eq!(of(&found), (json!(1), json!("pending")));

    std::fs::write(scratch.join("app"), "Bearer of-the-app\n").unwrap();
    let folder = scratch.arg("");
    let serve = receiving.serve(&scratch, &["--database-url", &url, "--scim", "--secrets", &folder]).await;
    eventually(TIMEOUT, "ada is there", async || of(&listed().await) == (json!(0), json!(null))).await;
    assert!(serve.terminate().await.contains("announcement, scim"));
    let requests = receiving.receiver.seen();
    assert!(requests[1].request.contains("authorization: Bearer of-the-app\r\n"), "{requests:?}");
    assert!(requests[1].request.starts_with("POST /logout/Users HTTP/1.1\r\n"), "{requests:?}");

    let method = async || (listed().await[0]["method"].clone(), listed().await[0]["patches"].clone());
    for (set, patches) in [("patch", json!(true)), ("put", json!(false)), ("auto", json!(null))] {
        scim(&["set", &id, "--method", set]).await.ok();
        assert_eq!(method().await, (json!(set), patches));
    }
    scim(&["set", &uuid::Uuid::nil().to_string(), "--method", "put"]).await.failed(3, &["no destination"]);

    scim(&["hold", &id]).await.ok();
    assert_eq!(listed().await[0]["status"], "paused");
    let resumed = scim(&["release", &id]).await;
    assert!(resumed.stderr.contains("released destination"), "{resumed:?}");
    assert!(scim(&["list"]).await.ok().contains("enabled"));
    scim(&["remove", &id]).await.ok();
    scim(&["remove", &id]).await.failed(3, &["no destination"]);
}

#[tokio::test]
async fn sync_gives_an_account_the_free_address_that_a_concurrent_transaction_kept_from_it() {
    let database = support::granted_database().await;
    let (mut one, mut other) = (database.connect().await, database.connect().await);
    let holder = "select postrider.put_account('1', 'old', 'ida@rcpt.example')";
    sqlx::raw_sql(holder).execute(&mut one).await.unwrap();
    sqlx::raw_sql("begin; select postrider.put_account('2', 'new', 'ida@rcpt.example')")
        .execute(&mut other)
        .await
        .unwrap();
    sqlx::raw_sql("select postrider.remove_account('1')").execute(&mut one).await.unwrap();
    sqlx::raw_sql("commit").execute(&mut other).await.unwrap();
    let mut addresses = async || -> Vec<String> {
        let read = "select address from postrider_identity.email_addresses where is_primary";
        sqlx::query_scalar(read).fetch_all(&mut one).await.unwrap()
    };
    assert_eq!(addresses().await, [""; 0]);
    run(&["scim", "sync", "--database-url", &database.url()]).await.ok();
    assert_eq!(addresses().await, ["ida@rcpt.example"]);
}
