//! `postrider scim sync`, if it reads a destination.

use serde_json::json;

use crate::scim::fixture::Imitated;
use crate::scim::mock::PLAIN;
use crate::scim::server::TOKEN;
use support::program::run;
use support::{TempDirExt, temp_dir};

#[tokio::test]
async fn the_command_lists_differences_repairs_them_and_takes_over_only_if_it_is_confirmed() {
    let (site, scratch) = (Imitated::new(PLAIN).await, temp_dir());
    let (world, mock) = (&site.world, &site.mock);
    site.staff().await;
    mock.put("Users", &json!({ "id": "guest", "userName": "guest\u{1b}[2J" }));
    mock.put("Users", &json!({ "userName": "zoe", "externalId": "00u", "emails": [{ "value": "zoe@a.example" }] }));
    mock.set("Staff", "members", site.users(&["ben", "eve"]));
    mock.set("ada", "active", json!(false));
    world.account("zoe").await;

    world.database.execute("update postrider_identity.scim_destinations set secret = 'file:app'").await;
    let (url, id, folder) = (world.database.url(), site.destination.to_string(), scratch.arg(""));
    let name_server = support::outbound::dns::without_names().to_string();
    let mut settings =
        vec!["scim", "sync", "--database-url", &url, "--secrets", &folder, "--name-server", &name_server];
    settings.extend(["--extra-roots", world.ca.path().to_str().unwrap(), "--by", "olga"]);
    run(&[&settings[..], &["--read"]].concat()).await.failed(2, &["cannot read app", "--private-network"]);
    settings.extend(["--allow-network-for-tests-and-demos", "127.0.0.0/8"]);
    let sync = async |arguments: &[&str]| run(&[&settings, arguments].concat()).await;
    sync(&["--read"]).await.failed(2, &["secret is not available", "--secrets"]);
    std::fs::write(scratch.join("app"), "Bearer expired").unwrap();
    sync(&["--read"]).await.failed(1, &["nothing was repaired", "authentication_failed"]);
    std::fs::write(scratch.join("app"), format!("Bearer {TOKEN}")).unwrap();

    let dry = sync(&["--dry-run"]).await;
    assert!(dry.stderr.contains("of another provider or administrator: 1; --take-over"), "{dry:?}");
    assert_eq!(
        dry.ok(),
        "update     user   ada: active\n\
         foreign    user   zoe: has the externalId of another provider\n\
         update     group  Staff: add ada; remove eve\n\
         unmanaged  user   guest\\u{1b}[2J\n\
         app: compared 5 accounts and groups; unmanaged: 1; differences: 3; nothing was changed\n"
    );
    let planned = sync(&[&id, "--take-over", "--dry-run", "--json"]).await.json();
    assert_eq!((&planned[0]["differences"][1]["action"], &planned[0]["repaired"]), (&json!("take_over"), &json!(null)));
    let docs = std::fs::read_to_string(support::repository("docs/cli.md")).unwrap();
    for field in
        [&planned[0], &planned[0]["differences"][0]].iter().flat_map(|object| object.as_object().unwrap().keys())
    {
        assert!(docs.contains(&format!("| `{field}` |")), "docs/cli.md lacks {field}");
    }
    sync(&["--take-over"]).await.failed(2, &["<ID>"]);
    sync(&[&id, "--take-over"]).await.failed(2, &["confirmation needed", "Take over 1 user or group at app"]);
    assert_eq!(world.ends().await.iter().filter(|end| end.starts_with("pending")).count(), 1, "only that of zoe");

    let repaired = sync(&[&id, "--take-over", "--yes"]).await.ok();
    assert!(repaired.ends_with("changes to send: 3; older deliveries cancelled: 1; taken over: 1\n"), "{repaired}");
    let history = run(&["history", "--topic", "receivers", "--about", "app", "--database-url", &url]).await.ok();
    assert!(history.contains("olga") && history.contains("took over 1 user or group at app"), "{history}");
    world.database.execute("update postrider_identity.scim_destinations set secret = 'test:app'").await;
    world.deliver().await;
    mock.delete("Users", "guest");
    assert_eq!(mock.everything(), world.everything().await);
    assert!(sync(&["--resend"]).await.ok().contains("changes to send: 5"));

    // The program has no secret for `app`, which comes first.
    world.destination("wiki", &site.front.url()).await;
    world
        .database
        .execute("update postrider_identity.scim_destinations set secret = 'file:app' where name = 'wiki'")
        .await;
    let partly = sync(&["--read"]).await;
    assert!(partly.stdout.contains("wiki: compared 5") && partly.stderr.contains("cannot read app"), "{partly:?}");
    assert_eq!(partly.code, Some(2));

    world.database.execute("update postrider_identity.scim_destinations set secret = 'file:app'").await;
    let id = mock.named("eve")["id"].as_str().unwrap().to_owned();
    mock.put("Users", &json!({ "id": id, "userName": "eve" }));
    let in_doubt = format!("conflict   user   eve: its id {id} may be someone else's by now, so nothing is sent\n");
    let dry = sync(&["app", "--dry-run"]).await;
    assert!(dry.stdout.contains(&in_doubt) && dry.stderr.contains("in conflict: 1"), "{dry:?}");

    mock.put("Groups", &json!({ "displayName": "Admins", "members": site.users(&["ada"]) }));
    world.group("Admins").await;
    let dry = sync(&["app", "--dry-run"]).await.ok();
    assert!(dry.contains("foreign    group  Admins: has members of its own; a takeover would remove ada\n"), "{dry}");
}
