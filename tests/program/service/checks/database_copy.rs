//! `serve` on a snapshot of production.

use support::outbound::dns::{Dns, Found};
use support::program::{Serve, run, secret};
use support::{TempDirExt, temp_dir};

#[tokio::test]
async fn another_webhook_key_gets_a_warning_and_a_rotation_gets_none() {
    let (scratch, database) = (temp_dir(), support::granted_database().await);
    let (url, dns) = (database.url(), Dns::saying(Found::at(&[])).await);
    let names = dns.address().to_string();
    let [first, second, third] = ["first", "second", "third"].map(|name| scratch.arg(name));
    for key in [&first, &second, &third] {
        run(&["keys", "generate-secret", key]).await.ok();
    }
    for (flags, warns) in [
        (&["--webhook-key", &first][..], false),
        (&["--webhook-key", &second, "--webhook-key", &first], false),
        (&["--webhook-key", &second], false),
        (&["--webhook-key", &third, "--send", "off"], false),
        (&["--webhook-key", &third], true),
    ] {
        let serve = Serve::start(&scratch, &[&["--database-url", &url, "--name-server", &names], flags].concat()).await;
        let log = serve.terminate().await;
        assert_eq!(log.contains("if this database is a snapshot") && log.contains("--webhook-key is "), warns, "{log}");
    }
}

#[tokio::test]
async fn a_start_with_a_replaced_webhook_key_warns_of_the_customers_signatures() {
    let (scratch, database) = (temp_dir(), support::granted_database().await);
    let (url, dns) = (database.url(), Dns::saying(Found::at(&[])).await);
    let names = dns.address().to_string();
    let endpoint = "insert into postrider.webhook_endpoints (id, owner, url, event_types, is_ordered)
                    values (gen_random_uuid(), 'acme', 'https://acme.example/in', '{*}', false)";
    database.execute(endpoint).await;
    for (name, warns) in [("old", false), ("new", true)] {
        let key = secret(&scratch, name);
        let serve =
            Serve::start(&scratch, &["--database-url", &url, "--name-server", &names, "--webhook-key", &key]).await;
        let log = serve.terminate().await;
        assert_eq!(log.contains("1 of the endpoints have secrets from another key"), warns, "{log}");
        assert!(!log.contains("ignore"), "{log}");
    }
}
