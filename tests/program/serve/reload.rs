//! SIGHUP makes `serve` read its keys and settings again, and the log can be JSON.

use serde_json::Value;

use crate::fixtures::{ISSUER, NO_TIMEOUTS, Receiving, empty_answer, sign_out, status, withheld_answer};
use support::outbound::receiver::Step;
use support::program::{Serve, TIMEOUT, command, key, run};
use support::relay::Relay;
use support::{TempDirExt, eventually, temp_dir};

#[tokio::test(flavor = "multi_thread", worker_threads = 1)]
async fn after_a_hangup_new_keys_and_settings_count_and_nothing_is_dropped() {
    let (scratch, database) = (temp_dir(), support::granted_database().await);
    let (old, new, settings) = (key(&scratch).await, scratch.arg("new.pem"), scratch.join("settings"));
    run(&["keys", "generate", &new]).await.ok();
    // The first answer is withheld, so that an attempt is under way while the settings are read.
    let (slow, withholding) = withheld_answer();
    let at_once = Step::Send(empty_answer("200 OK"));
    let receiving = Receiving::scripted(&scratch, vec![vec![slow], vec![at_once]]).await;
    let common = format!(
        "DATABASE_URL={}\nPOSTRIDER_ISSUER={ISSUER}\nPOSTRIDER_EXTRA_ROOTS={}\nPOSTRIDER_NAME_SERVER=127.0.0.1:9\n",
        database.url(),
        receiving.roots()
    );
    let write = |keys: &str| std::fs::write(&settings, format!("{common}POSTRIDER_SIGNING_KEYS={keys}\n")).unwrap();
    write(&old);
    let mut serving = command(&["serve", "--listen", "127.0.0.1:0", "--log-format", "json"]);
    serving.args(["--allow-network-for-tests-and-demos", "127.0.0.0/8", "--settings"]).arg(&settings).args(NO_TIMEOUTS);
    let serve = Serve::of(&scratch, serving).await;
    let keys = async || {
        let published = serve.try_get("/jwks.json").await?;
        Some(serde_json::from_str::<Value>(&published.2).unwrap()["keys"].as_array().unwrap().len())
    };
    assert_eq!(keys().await, Some(1));

    let mut connection = database.connect().await;
    let under_way = sign_out(&mut connection, &receiving.uri()).await;
    eventually(TIMEOUT, "the attempt has begun", async || receiving.receiver.seen().len() == 1).await;
    write(&format!("{old},{new}"));
    serve.signal("HUP");
    eventually(TIMEOUT, "both keys are published", async || keys().await == Some(2)).await;
    drop(withholding);
    eventually(TIMEOUT, "the attempt ended well", async || status(&database, under_way).await == "succeeded").await;
    assert_eq!(receiving.receiver.seen().len(), 1, "it was sent once");
    let next = sign_out(&mut connection, &receiving.uri()).await;
    eventually(TIMEOUT, "the new actors deliver", async || status(&database, next).await == "succeeded").await;

    write(&scratch.arg("absent.pem"));
    serve.signal("HUP");
    eventually(TIMEOUT, "the fault is logged", async || serve.stderr().contains("the old settings stay")).await;
    assert_eq!(keys().await, Some(2));
    let log = serve.terminate().await;
    for line in log.lines() {
        let line: Value = serde_json::from_str(line).unwrap_or_else(|_| panic!("no JSON: {line}"));
        assert!(line["timestamp"].is_string() && line["level"].is_string() && line["message"].is_string(), "{line}");
    }
}

/// systemd puts each line of the file into the environment, once.
#[tokio::test]
#[ignore = "slow: make test-long"]
async fn under_systemd_a_hangup_applies_the_changed_file_with_its_new_database_url() {
    let (scratch, database) = (temp_dir(), support::granted_database().await);
    let (old, new, settings) = (key(&scratch).await, scratch.arg("new.pem"), scratch.join("settings"));
    run(&["keys", "generate", &new]).await.ok();
    let relay = Relay::start(&database.options()).await;
    let (user, port) = (database.options().get_username().to_owned(), relay.options().get_port());
    let old_url = format!("postgresql://{user}@127.0.0.1:{port}/{}?sslmode=disable", database.name());
    let write = |url: &str, keys: &str, log: &str| {
        let lines = [("DATABASE_URL", url), ("POSTRIDER_SIGNING_KEYS", keys), ("POSTRIDER_LOG", log)];
        std::fs::write(&settings, lines.map(|(name, value)| format!("{name}=\"{value}\"\n")).concat()).unwrap();
        lines.map(|(name, value)| (name, value.to_owned()))
    };
    let mut serving =
        command(&["serve", "--listen", "127.0.0.1:0", "--issuer", ISSUER, "--name-server", "127.0.0.1:9"]);
    serving.arg("--settings").arg(&settings).envs(write(&old_url, &old, "info"));
    let serve = Serve::of(&scratch, serving).await;

    drop(relay);
    write(&database.url(), &format!("{old},{new}"), "warn");
    serve.signal("HUP");
    eventually(TIMEOUT, "both keys are published", async || {
        serve.try_get("/jwks.json").await.is_some_and(|published| published.2.matches("\"kid\"").count() == 2)
    })
    .await;
    let log = serve.terminate().await;
    assert!(log.contains(" INFO ") && !log.contains("stopping in order"), "the filter has changed: {log}");
}
