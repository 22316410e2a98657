//! `postrider serve` delivers, and says so over HTTP.

use std::time::Duration;

use serde_json::Value;

use super::either::{Process, in_serve_and_host};
use crate::fixtures::{ISSUER, NO_TIMEOUTS, Receiving, empty_answer, sign_out, status};
use support::outbound::receiver::Step;
use support::program::{Serve, TIMEOUT, command, key, run};
use support::{TempDirExt, eventually, is_full, sized, temp_dir};

#[tokio::test]
async fn serve_delivers_and_publishes_keys_metrics_and_health() {
    let (scratch, database) = (temp_dir(), support::granted_database().await);
    let receiving = Receiving::content(&scratch).await;
    let serve = receiving.serve(&scratch, &["--database-url", &database.url()]).await;

    let (code, head, body) = serve.get("/jwks.json").await;
    assert_eq!(code, 200);
    assert!(head.contains("cache-control: public, max-age=300") && head.contains("application/jwk-set+json"), "{head}");
    let published = run(&["keys", "jwks", &scratch.arg("key.pem")]).await.json();
    assert_eq!(serde_json::from_str::<Value>(&body).unwrap(), published);
    assert!(serve.stderr().contains(published["keys"][0]["kid"].as_str().unwrap()));

    let id = sign_out(&mut database.connect().await, &receiving.uri()).await;
    eventually(TIMEOUT, "the delivery succeeded", async || status(&database, id).await == "succeeded").await;
    let claims = &receiving.claims()[0];
    assert_eq!(claims["jti"], id.to_string());
    assert_eq!(claims["iss"], ISSUER, "byte for byte");
    eventually(TIMEOUT, "the attempt is counted", async || {
        let (code, head, body) = serve.get("/metrics").await;
        assert!(code == 200 && head.contains("text/plain; version=0.0.4"), "{head}");
        assert!(!body.contains("NaN") && !body.contains("127.0.0.1"), "{body}");
        let gauge = body.contains("postrider_deliveries_pending{channel=\"backchannel_logout\"} ");
        let succeeded = "postrider_deliveries_attempts_total{channel=\"backchannel_logout\",outcome=\"succeeded\"} 1\n";
        gauge && body.contains(succeeded)
    })
    .await;

    assert_eq!(serve.get("/health/live").await.0, 200);
    assert_eq!(serve.get("/health/ready").await.0, 200);
    assert_eq!(serve.get("/nowhere").await.0, 404);
    serve.terminate().await;
}

#[tokio::test]
async fn trace_logs_reveal_no_destination_or_payload() {
    let (scratch, database) = (temp_dir(), support::granted_database().await);
    let receiving = Receiving::content(&scratch).await;
    let serve = receiving.serve(&scratch, &["--database-url", &database.url(), "--log", "trace"]).await;
    let secret = format!("{}/s3cret-path?code=s3cret-query", receiving.uri());
    let refused = "https://127.0.0.1:1/s3cret-path";
    for uri in [secret.as_str(), refused] {
        sign_out(&mut database.connect().await, uri).await;
    }
    eventually(TIMEOUT, "both are attempted", async || {
        let attempted =
            "select count(*) from postrider.deliveries where status = 'succeeded' or last_error is not null";
        sqlx::query_scalar::<_, i64>(attempted).fetch_one(database.pool()).await.unwrap() == 2
    })
    .await;
    let token = receiving.receiver.seen()[0].request.split_once("logout_token=").unwrap().1.to_owned();
    let log = serve.terminate().await;
    assert!(log.contains("TRACE"), "not loud");
    for secret in ["s3cret", token.trim(), "client-"] {
        assert!(!log.contains(secret), "{secret} in {log}");
    }
}

in_serve_and_host!(the_health_of_every_actor_is_reported);
async fn the_health_of_every_actor_is_reported(process: Process) {
    let (scratch, database) = (temp_dir(), support::granted_database().await);
    let receiving = Receiving::content(&scratch).await;
    let serve = process.start(&scratch, &receiving, &["--database-url", &database.url()]).await;
    let report = async || -> Value { serde_json::from_str(&serve.get("/health/actors").await.2).unwrap() };
    eventually(TIMEOUT, "all is well", async || {
        let report = report().await;
        let running = |one: &Value| one["state"] == "running";
        report["actors"].as_array().unwrap().iter().all(running)
            && report["channels"].as_array().unwrap().iter().all(|one| running(one) && one["pending"] == 0)
            && report["hears_other_processes"] == true
    })
    .await;
    let report = report().await;
    let names: Vec<&str> =
        report["actors"].as_array().unwrap().iter().map(|one| one["name"].as_str().unwrap()).collect();
    for name in ["supervisor", "backchannel_logout/claimer", "backchannel_logout/sender 1", "cleanup", "gauge"] {
        assert!(names.contains(&name), "{names:?}");
    }
    let keys = |value: &Value| value.as_object().unwrap().keys().cloned().collect::<Vec<_>>().join(" ");
    assert_eq!(
        keys(&report["actors"][0]),
        "cause channel in_flight kind last_restart mailbox_depth name restarts since_progress_seconds since_restart_seconds sqlstate state"
    );
    assert_eq!(keys(&report["channels"][0]), "name oldest_pending_age_seconds pending state");
    assert_eq!((&report["ready"], &report["reasons"]), (&true.into(), &serde_json::json!([])));
    assert!(report["connections"]["most"].as_u64().unwrap() >= 12, "{report}");
    let (_, _, verbose) = serve.get("/health/ready?verbose").await;
    assert!(verbose.starts_with("[+] not draining\n[+] database reachable\n[+] channel "), "{verbose}");
    assert!(verbose.ends_with("\nready\n"), "{verbose}");
    serve.terminate().await;
}

in_serve_and_host!(readiness_fails_during_a_database_outage_and_recovers);
async fn readiness_fails_during_a_database_outage_and_recovers(process: Process) {
    let (scratch, database) = (temp_dir(), support::granted_database().await);
    let receiving = Receiving::content(&scratch).await;
    let serve =
        process.start(&scratch, &receiving, &["--database-url", &database.url(), "--poll-interval", "100ms"]).await;
    eventually(TIMEOUT, "ready", async || serve.get("/health/ready").await.0 == 200).await;
    database.set_reachable(false).await;
    let name = database.name();
    let reason =
        format!("database refuses: database \"{name}\" is not currently accepting connections (SQLSTATE 55000)");
    eventually(TIMEOUT, "not ready", async || {
        let (code, _, body) = serve.get("/health/ready").await;
        code == 503 && body == format!("{reason}\n")
    })
    .await;
    let (_, _, verbose) = serve.get("/health/ready?verbose").await;
    assert!(verbose.contains(&format!("\n[-] {reason}\n[+] channel ")), "{verbose}");
    let asked = run(&["health", "--listen", serve.address()]).await;
    assert_eq!((asked.code, asked.stdout), (Some(8), verbose));
    assert_eq!(serve.get("/health/live").await.0, 200, "a restart would not mend the database");
    database.set_reachable(true).await;
    eventually(TIMEOUT, "ready again", async || serve.get("/health/ready").await.0 == 200).await;
    let id = sign_out(&mut database.connect().await, &receiving.uri()).await;
    eventually(TIMEOUT, "it delivers again", async || status(&database, id).await == "succeeded").await;
    serve.terminate().await;
}

#[tokio::test]
async fn serve_resends_with_the_same_jti_after_a_kill_in_mid_send() {
    let (scratch, database) = (temp_dir(), support::granted_database().await);
    let receiving =
        Receiving::scripted(&scratch, vec![vec![Step::AwaitClose], vec![Step::Send(empty_answer("200 OK"))]]).await;
    let url = database.url();
    let quick = ["--lease", "4s", "--send-timeout", "1s", "--recording-margin", "2s", "--queue-timeout", "2s"];
    let arguments = [&["--database-url", &url][..], sized(&NO_TIMEOUTS[..], &quick)].concat();
    let serve = receiving.serve(&scratch, &arguments).await;
    let id = sign_out(&mut database.connect().await, &receiving.uri()).await;
    eventually(TIMEOUT, "the receiver has it", async || receiving.claims().len() == 1).await;
    serve.kill().await;
    assert_eq!(status(&database, id).await, "pending");
    if !is_full() {
        let end_lease =
            "update postrider.deliveries set due_at = now(), ready_at = now() where claim_token is not null";
        assert_eq!(sqlx::query(end_lease).execute(database.pool()).await.unwrap().rows_affected(), 1);
        let signed_at = receiving.claims()[0]["iat"].as_i64().unwrap() + 5;
        eventually(TIMEOUT, "the next second", async || chrono::Utc::now().timestamp() > signed_at).await;
    }

    let serve = receiving.serve(&scratch, &arguments).await;
    eventually(sized(TIMEOUT, Duration::from_secs(15)), "it arrives again", async || receiving.claims().len() >= 2)
        .await;
    let claims = receiving.claims();
    assert_eq!([&claims[0]["jti"], &claims[1]["jti"]], [&id.to_string(), &id.to_string()]);
    assert_ne!(claims[0]["iat"], claims[1]["iat"], "signed for each attempt");
    serve.terminate().await;
}

#[tokio::test]
async fn the_environment_sets_the_maximum_age_of_several_channels() {
    let (scratch, database) = (temp_dir(), support::granted_database().await);
    let (key, url) = (key(&scratch).await, database.url());
    let mut command = command(&["serve", "--listen", "127.0.0.1:0", "--issuer", ISSUER, "--signing-key", &key]);
    command.args(["--name-server", "127.0.0.1:9", "--database-url", &url]);
    command.env("POSTRIDER_MAX_AGE", "email=12h,announcement=2d");
    let serve = Serve::of(&scratch, command).await;
    let (_, _, metrics) = serve.get("/metrics").await;
    for (channel, seconds) in [("email", 43_200), ("announcement", 172_800), ("backchannel_logout", 3600)] {
        let line = format!("postrider_channel_max_age_seconds{{channel=\"{channel}\"}} {seconds}\n");
        assert!(metrics.contains(&line), "no {line} in {metrics}");
    }
    serve.terminate().await;
}

#[tokio::test]
async fn a_channel_waits_between_attempts_by_the_backoff_that_is_set_for_it() {
    let (scratch, database) = (temp_dir(), support::granted_database().await);
    let busy = empty_answer("503 Service Unavailable");
    let receiving = Receiving::answering(&scratch, vec![Step::Send(busy)]).await;
    let backoff = ["--database-url", &database.url(), "--backoff", "backchannel_logout=30m..45m"];
    let serve = receiving.serve(&scratch, &backoff).await;
    // Each wait is random under its bound: one of six over 10 s, the usual bound, is certain enough.
    for _ in 0..6 {
        sign_out(&mut database.pool().acquire().await.unwrap(), &receiving.uri()).await;
    }
    let waits =
        "select extract(epoch from due_at - now())::float8 from postrider.deliveries where last_error is not null";
    eventually(TIMEOUT, "all wait for their second attempt", async || {
        let waits: Vec<f64> = sqlx::query_scalar(waits).fetch_all(database.pool()).await.unwrap();
        waits.len() == 6 && waits.iter().any(|wait| *wait > 10.0) && waits.iter().all(|wait| *wait <= 1800.0)
    })
    .await;
    serve.terminate().await;
}

#[tokio::test]
async fn with_sending_off_deliveries_wait_and_all_else_works() {
    let (scratch, database) = (temp_dir(), support::granted_database().await);
    let receiving = Receiving::content(&scratch).await;
    let delivery = sign_out(&mut database.connect().await, &receiving.uri()).await;
    let url = database.url();
    let usual = ["--database-url", &url, "--poll-interval", "50ms"];
    let serve = receiving.serve(&scratch, &[&usual[..], &["--send", "off"]].concat()).await;
    eventually(TIMEOUT, "ready", async || serve.get("/health/ready").await.0 == 200).await;
    // By the next heartbeat, or the next measurement of the queue, a claimer would have sent the delivery.
    let progress = async || {
        if !is_full() {
            let beats = sqlx::query_scalar::<_, String>("select seen_at::text from postrider.replicas");
            return beats.fetch_all(database.pool()).await.unwrap();
        }
        let (_, _, metrics) = serve.get("/metrics").await;
        let calls = metrics.lines().filter(|line| line.starts_with("postrider_database_call_duration_seconds_count"));
        calls.map(str::to_owned).collect::<Vec<_>>()
    };
    let before = progress().await;
    eventually(TIMEOUT, "the process goes on", async || progress().await != before).await;
    assert_eq!((status(&database, delivery).await.as_str(), receiving.receiver.seen().len()), ("pending", 0));
    let make_late =
        "update postrider.deliveries set due_at = due_at - interval '1 min', ready_at = ready_at - interval '1 min'";
    sqlx::query(make_late).execute(database.pool()).await.unwrap();
    let summary = run(&["deliveries", "summary", "--database-url", &url]).await.ok();
    assert!(summary.contains("restart without --send off") && !summary.contains("--signing-key"), "{summary}");
    let said = serve.terminate().await;
    assert!(said.contains("nothing is sent, because --send is off"), "{said}");

    let serve = receiving.serve(&scratch, &usual).await;
    eventually(TIMEOUT, "it is sent", async || status(&database, delivery).await == "succeeded").await;
    serve.terminate().await;
}

#[tokio::test]
async fn events_are_deleted_at_their_age_only_if_the_operator_asks() {
    let (scratch, database) = (temp_dir(), support::granted_database().await);
    let (key, url, pool) = (scratch.arg("webhook.key"), database.url(), database.pool());
    run(&["keys", "generate-secret", &key]).await.ok();
    // The last event is from a host whose clock is years behind.
    let events = "insert into postrider.events (id, kind, payload, recorded_at)
                  select ('0190' || substr(gen_random_uuid()::text, 5))::uuid, 'happened', '{}',
                         now() - case n when 2500 then interval '29 days' else interval '31 days' end
                    from generate_series(1, 2500) n";
    sqlx::raw_sql(events).execute(pool).await.unwrap();
    for (flags, left) in [(&[][..], 2500), (&["--keep-events", "30d"], 1)] {
        // Cleanup deletes an idle lane last.
        let lane =
            "insert into postrider.delivery_lanes (channel, owner, turn_at) values ('gone', 'idle', '2020-01-01')";
        sqlx::raw_sql(lane).execute(pool).await.unwrap();
        let usual = ["--database-url", &url, "--webhook-key", &key, "--name-server", "127.0.0.1:9"];
        let serve = Serve::start(&scratch, &[&usual[..], flags].concat()).await;
        let count = async |rows: &'static str| sqlx::query_scalar::<_, i64>(rows).fetch_one(pool).await.unwrap();
        eventually(TIMEOUT, "cleanup is done", async || {
            count("select count(*) from postrider.delivery_lanes").await == 0
        })
        .await;
        assert_eq!(count("select count(*) from postrider.events").await, left);
        serve.terminate().await;
    }
}
