//! `postrider clients`.

use serde_json::{Value, json};

use crate::fixtures::name_server;
use support::program::{key, run};
use support::temp_dir;

/// Every field of a client, as documented in docs/cli.md. Fields may be added; none goes and none changes.
const FIELDS: [&str; 10] = [
    "algorithm",
    "backchannel_logout_uri",
    "held_by",
    "held_since",
    "hold_kind",
    "id",
    "jti_per_attempt",
    "name",
    "omit_typ",
    "retry_400",
];

#[tokio::test]
async fn a_clients_options_are_set_and_shown() {
    let database = support::granted_database().await;
    let url = database.url();
    let clients = async |arguments: &[&str]| run(&[&["clients"], arguments, &["--database-url", &url]].concat()).await;
    assert_eq!(clients(&["list", "--json"]).await.json(), json!([]));
    crate::fixtures::waiting(&database).await;
    let listed = clients(&["list", "--json"]).await.json();
    let fields: Vec<&str> = listed[0].as_object().unwrap().keys().map(String::as_str).collect();
    assert_eq!(fields, FIELDS);
    let docs = std::fs::read_to_string(concat!(env!("CARGO_MANIFEST_DIR"), "/docs/cli.md")).unwrap();
    FIELDS.iter().for_each(|field| assert!(docs.contains(&format!("| `{field}` |")), "docs/cli.md lacks {field}"));

    let id = listed[0]["id"].as_str().unwrap();
    let options = async || {
        let listed = clients(&["list", "--json"]).await.json();
        ["jti_per_attempt", "omit_typ", "retry_400"].map(|option| listed[0][option].as_bool().unwrap())
    };
    assert_eq!(options().await, [false; 3]);
    clients(&["set", id, "--jti", "attempt", "--typ", "none"]).await.ok();
    clients(&["set", id, "--on-400", "retry", "--typ", "logout+jwt"]).await.ok();
    assert_eq!(options().await, [true, false, true], "options that are not named stay");
    let table = clients(&["list"]).await.ok();
    assert!(table.contains("--jti attempt --on-400 retry"), "{table}");
    // Added again, it keeps the settings that are not named.
    let uri = "https://shop.example/logout";
    clients(&["add", "shop", "--name", "The shop", "--algorithm", "RS256"]).await.ok();
    clients(&["add", "shop", "--logout-uri", uri]).await.ok();
    let shop = clients(&["list", "--json"]).await.json();
    let shop = shop.as_array().unwrap().iter().find(|client| client["id"] == "shop").unwrap();
    let shown = ["name", "algorithm", "backchannel_logout_uri"].map(|field| shop[field].clone());
    assert_eq!(shown, ["The shop", "RS256", uri]);
    clients(&["add", "shop", "--logout-uri", "https://127.0.0.1/out"]).await.failed(2, &["address is not public"]);
    clients(&["add", "shop", "--logout-uri", "https://SHOP.example:443/logout"]).await.ok();
    for other in ["--logout-uri=https://wiki.example/logout", "--no-url"] {
        clients(&["add", "shop", other]).await.failed(2, &["has another URL", "clients set"]);
    }
    assert!(clients(&["list", "--json"]).await.ok().contains(uri));
    clients(&["set", "nobody", "--jti", "attempt"]).await.failed(3, &["no client \"nobody\"", "clients list"]);
}

#[tokio::test]
async fn doctor_names_a_client_that_no_signing_key_fits() {
    let (scratch, database) = (temp_dir(), support::granted_database().await);
    let (url, key) = (database.url(), key(&scratch).await);
    let add = ["clients", "add", "shop", "--url", "https://shop.example/logout", "--database-url", &url];
    for (algorithm, result) in [("RS256", "fail"), ("ES256", "pass")] {
        run(&[&add[..], &["--algorithm", algorithm]].concat()).await.ok();
        let doctor =
            ["doctor", "--json", "--signing-key", &key, "--name-server", name_server(), "--database-url", &url];
        let told: Value = serde_json::from_str(&run(&doctor).await.stdout).unwrap();
        let check = told["checks"].as_array().unwrap().iter().find(|check| check["name"] == "algorithms").unwrap();
        assert_eq!(check["result"], result);
        assert_eq!(check["found"].as_str().unwrap().contains("client shop (RS256)"), result == "fail", "{check}");
    }
}
