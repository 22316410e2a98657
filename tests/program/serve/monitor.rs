//! The pings of `--monitor-url`.

use super::either::{Process, in_serve_and_host};
use super::without_files::{NO_DATABASE, with_variables};
use crate::fixtures::{Receiving, empty_answer, sign_out, status};
use support::outbound::receiver::{Receiver, Step, http};
use support::program::{TIMEOUT, run, run_command};
use support::{eventually, temp_dir};

const TOKEN: &str = "made-up-token";

fn monitor_url(monitor: &Receiver) -> String {
    format!("https://127.0.0.1:{}/push/{TOKEN}?status=up", monitor.port())
}

async fn a_monitor_is_pinged_at_the_start_and_its_silence_delays_nothing(process: Process) {
    let (scratch, database) = (temp_dir(), support::granted_database().await);
    let receiving = Receiving::content(&scratch).await;
    let monitor = receiving.beside(vec![vec![Step::AwaitClose]]).await;
    let flags =
        ["--database-url", &database.url(), "--monitor-url", &monitor_url(&monitor), "--public-listen=127.0.0.1:0"];
    let serve = process.start(&scratch, &receiving, &flags).await;
    eventually(TIMEOUT, "the monitor is pinged", async || !monitor.seen().is_empty()).await;
    assert!(monitor.seen()[0].request.starts_with(&format!("GET /push/{TOKEN}?status=up ")));
    let id = sign_out(&mut database.connect().await, &receiving.uri()).await;
    eventually(TIMEOUT, "the logout is delivered", async || status(&database, id).await == "succeeded").await;
    assert!(!serve.stderr().contains("cannot ping the monitor"), "the logout waited for the ping's timeout");
    // A host may share its variables with `serve`.
    let log = serve.terminate().await;
    assert!(!log.contains("is no setting"), "{log}");
}
in_serve_and_host!(a_monitor_is_pinged_at_the_start_and_its_silence_delays_nothing);

#[tokio::test]
async fn a_refused_ping_is_logged_without_the_url_even_if_the_monitor_repeats_it() {
    let (scratch, database) = (temp_dir(), support::granted_database().await);
    let refusal = http("404 Not Found", &[&format!("content-length: {}", TOKEN.len())], TOKEN);
    let receiving = Receiving::answering(&scratch, vec![Step::Send(refusal)]).await;
    let flags = ["--database-url", &database.url(), "--monitor-url", &monitor_url(&receiving.receiver), "--log=debug"];
    let serve = receiving.serve(&scratch, &flags).await;
    eventually(TIMEOUT, "the refusal is logged", async || serve.stderr().contains("cannot ping the monitor")).await;
    assert!(!serve.terminate().await.contains(TOKEN));
}

#[tokio::test]
async fn an_outage_a_copy_and_doctor_do_not_ping() {
    let (scratch, database) = (temp_dir(), support::granted_database().await);
    let receiving = Receiving::content(&scratch).await;
    let url = monitor_url(&receiving.receiver);
    let report =
        run_command(with_variables("doctor", &database.url(), &[("POSTRIDER_MONITOR_URL", &url)])).await.stdout;
    assert!(report.contains("pass  monitor") && !report.contains(TOKEN), "{report}");

    let flags = ["--database-url", &database.url(), "--monitor-url", &url];
    let copy = receiving.serve(&scratch, &[&flags[..], &["--send=off"]].concat()).await;
    assert!(copy.terminate().await.contains("the monitor is not pinged"));

    run(&["deliveries", "hold", "--all-mail", "--database-url", &database.url()]).await.ok();
    let serve = receiving.serve(&scratch, &flags).await;
    eventually(TIMEOUT, "the verdict is critical", async || serve.stderr().contains("the monitor gets no pings")).await;
    serve.terminate().await;
    assert_eq!(receiving.receiver.connections(), 0);
}

#[tokio::test]
#[ignore = "slow: make test-long"]
async fn pings_resume_after_an_outage_and_repeated_refusals_are_logged_once() {
    let (scratch, database) = (temp_dir(), support::granted_database().await);
    let scripts = ["500 Error", "500 Error", "200 OK"].map(|status| vec![Step::Send(empty_answer(status))]);
    let receiving = Receiving::scripted(&scratch, scripts.into()).await;
    let monitor = &receiving.receiver;
    let url = database.url();
    run(&["deliveries", "hold", "--all-mail", "--database-url", &url]).await.ok();
    let serve = receiving.serve(&scratch, &["--database-url", &url, "--monitor-url", &monitor_url(monitor)]).await;
    eventually(TIMEOUT, "the verdict is critical", async || serve.stderr().contains("the monitor gets no pings")).await;
    run(&["deliveries", "release", "--all-mail", "--database-url", &url]).await.ok();
    assert_eq!(monitor.connections(), 0);
    for pings in 1..=3 {
        eventually(TIMEOUT, "the next verdict is pinged", async || monitor.seen().len() == pings).await;
    }
    eventually(TIMEOUT, "the recovery is logged", async || serve.stderr().contains("accepts pings again")).await;
    assert_eq!(serve.terminate().await.matches("cannot ping the monitor").count(), 1);
}

#[tokio::test]
#[ignore = "slow: make test-long"]
async fn pings_stop_while_the_database_refuses_writes_although_no_message_waits() {
    let (scratch, database) = (temp_dir(), support::granted_database().await);
    let receiving = Receiving::content(&scratch).await;
    let (monitor, url) = (&receiving.receiver, database.url());
    let serve = receiving.serve(&scratch, &["--database-url", &url, "--monitor-url", &monitor_url(monitor)]).await;
    eventually(TIMEOUT, "the first ping", async || !monitor.seen().is_empty()).await;
    let fill_disk =
        "create function public.refuse() returns trigger language plpgsql as $$ begin raise disk_full; end $$";
    database.execute(fill_disk).await;
    for table in ["replicas", "deliveries"] {
        let trigger = format!("create trigger refuse before insert or update on postrider.{table}");
        database.execute(&format!("{trigger} execute function public.refuse()")).await;
    }
    let has_stopped = async || serve.stderr().contains("the monitor gets no pings");
    eventually(2 * TIMEOUT, "the verdict is critical", has_stopped).await;
    let summary = run(&["deliveries", "summary", "--database-url", &url]).await.ok();
    assert!(summary.contains("the database refuses their writes"), "{summary}");

    let pings = monitor.seen().len();
    database
        .execute(
            "create or replace function public.refuse() returns trigger language plpgsql as 'begin return null; end'",
        )
        .await;
    eventually(2 * TIMEOUT, "the pings resume", async || monitor.seen().len() > pings).await;
    serve.terminate().await;
}

#[tokio::test]
async fn a_read_only_database_stops_the_pings_and_is_named_but_its_messages_are_sent() {
    let (scratch, database) = (temp_dir(), support::granted_database().await);
    let receiving = Receiving::content(&scratch).await;
    let monitor = receiving.beside(vec![vec![Step::Send(empty_answer("200 OK"))]]).await;
    let id = sign_out(&mut database.connect().await, &receiving.uri()).await;
    database.execute(&format!("alter database {} set default_transaction_read_only = on", database.name())).await;

    let url = database.url();
    let serve = receiving.serve(&scratch, &["--database-url", &url, "--monitor-url", &monitor_url(&monitor)]).await;
    eventually(TIMEOUT, "the verdict is critical", async || serve.stderr().contains("the monitor gets no pings")).await;
    eventually(TIMEOUT, "the logout is delivered", async || status(&database, id).await == "succeeded").await;
    let summary = run(&["deliveries", "summary", "--database-url", &url]).await;
    let told = summary.stdout + &summary.stderr;
    assert!(told.contains("default_transaction_read_only is on") && !told.contains("nothing is wrong"), "{told}");

    serve.terminate().await;
    assert_eq!(monitor.connections(), 0);
}

#[tokio::test]
async fn an_unusable_monitor_url_is_refused_and_not_printed() {
    for (start, advice) in [("http://127.0.0.1", "https"), ("https://127.0.0.2", "and-demos to 127.0.0.0/8")] {
        let url = format!("{start}/{TOKEN}");
        let output = run_command(with_variables("serve", NO_DATABASE, &[("POSTRIDER_MONITOR_URL", &url)])).await;
        assert!(!output.failed(2, &["POSTRIDER_MONITOR_URL", advice]).stderr.contains(TOKEN));
    }
}
