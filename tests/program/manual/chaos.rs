//! A host's tests with the kit, as docs/testing.md and the documentation of `Chaos` show them.

use std::time::Duration;

use postrider::host::testing::{Chaos, Moment, answer, deliver_all};
use postrider::local::mailbox::Mailbox;
use postrider::{Mail, Postrider, Settings};
use serde_json::{Value, json};
use sqlx::PgPool;

use support::TestDatabase;
use support::program::{Serve, TIMEOUT};

type Anything<T> = Result<T, Box<dyn std::error::Error>>;

async fn host() -> Anything<(TestDatabase, PgPool, Postrider, Mailbox)> {
    let (database, mut settings) = (support::database().await, Settings::default());
    let pool = database.pool().clone();
    settings.name_server = Some("127.0.0.1:9".parse()?);
    settings.listen = Some("127.0.0.1:0".parse()?);
    settings.mail_from = Some("no-reply@example.com".into());
    // No pause ends by itself, and no lease runs out.
    (settings.send_timeout, settings.shutdown_deadline, settings.lease) = (TIMEOUT, TIMEOUT, TIMEOUT * 10);
    let relay = Mailbox::start(None).await?;
    settings.smtp_urls = vec![format!("smtp+plain://{}", relay.address())];
    let post = Postrider::builder(settings).database_of(&pool).start().await?;
    Ok((database, pool, post, relay))
}

async fn sign_up(pool: &PgPool, post: &Postrider, address: &str) -> Anything<()> {
    let mut transaction = pool.begin().await?;
    post.send(&mut transaction, Mail::new("Your code", "It is 493 817.").to(address)).await?;
    Ok(transaction.commit().await?)
}

async fn get(post: &Postrider, path: &str) -> (u16, String) {
    let (status, _, body) = Serve::get_from(&post.address().unwrap().to_string(), path).await.unwrap();
    (status, body)
}

async fn check_that_the_readme_shows_the_actors(post: &Postrider) {
    let report: Value = serde_json::from_str(&get(post, "/health/actors").await.1).unwrap();
    let actors = report["actors"].as_array().unwrap().iter().filter(|actor| actor["channel"] == "email");
    let line = |one: &Value| json!([one["name"], one["state"], one["restarts"], one["last_restart"]]).to_string();
    let lines = Vec::from_iter(actors.map(line));
    assert!(lines.len() == 3 && support::manual_page("README.md").contains(&lines.join("\n")), "{lines:#?}");
    assert_eq!(get(post, "/health/ready").await.0, 200);
}

#[tokio::test]
async fn a_mail_survives_its_sender_and_health_answers_as_the_guide_shows() -> Anything<()> {
    let (_database, pool, post, relay) = host().await?;
    let chaos = Chaos::new(post.subsystem());
    let pause = chaos.pause("email", Moment::BeforeSend)?;
    sign_up(&pool, &post, "ada@example.com").await?; // your function, which sends a mail and commits

    let mail = pause.reached().await?;
    chaos.kill("email/sender").await?;

    assert_eq!(mail.delivered().await?.attempts, 2);
    assert_eq!(relay.received_by("ada@example.com").len(), 1);
    check_that_the_readme_shows_the_actors(&post).await;

    let (status, body) = loop {
        while post.health().tree.is_well() {
            chaos.kill("email/claimer").await?;
        }
        sign_up(&pool, &post, "bob@example.com").await?; // still succeeds, and the mail waits
        let answer = get(&post, "/health/ready").await;
        // If the machine has stalled for 10 s, the claimer is back.
        if !post.health().tree.is_well() {
            break answer;
        }
    };
    assert!(status == 503 && body.trim_end() == "channel email down", "{status} {body}");
    assert_eq!(get(&post, "/health/live").await.0, 200);
    post.shut_down().await;
    Ok(())
}

#[tokio::test]
async fn each_kill_costs_the_attempts_and_copies_in_the_guides_table() -> Anything<()> {
    let (_database, pool, post, relay) = host().await?;
    let chaos = Chaos::new(post.subsystem()).within(TIMEOUT);
    for (actor, moment, expected) in [
        ("supervisor", Moment::BeforeSend, (2, 1)),
        ("email", Moment::AfterSend, (2, 2)),
        ("email/claimer", Moment::AfterSend, (1, 1)),
    ] {
        let pause = chaos.pause("email", moment)?;
        sign_up(&pool, &post, "ada@example.com").await?;
        let mail = pause.reached().await?;
        chaos.kill(actor).await?;
        assert_eq!((mail.delivered().await?.attempts, relay.take().len()), expected, "{actor}");
        assert_eq!(get(&post, "/health/live").await.0, 200);
    }
    post.shut_down().await; // `send` still records
    let channels = post.subsystem().channels();
    sign_up(&pool, &post, "bob@example.com").await?;
    assert_eq!(deliver_all(&pool, &channels, |_, _| answer(200)).await?.len(), 1);
    assert!(chaos.kill("gauge").await.unwrap_err().to_string().contains("have ended"));
    Ok(())
}

#[tokio::test]
async fn a_wrong_name_a_missing_message_and_a_refused_one_are_explained() -> Anything<()> {
    let (_database, pool, post, relay) = host().await?;
    let chaos = Chaos::new(post.subsystem()).within(TIMEOUT);
    for name in ["", "email/send", "email/sender 2"] {
        assert!(chaos.kill(name).await.unwrap_err().to_string().contains("email/sender 1, "));
    }
    assert!(chaos.pause("mail", Moment::BeforeSend).unwrap_err().to_string().contains("email"));
    let unreached = chaos.clone().within(Duration::ZERO).pause("email", Moment::BeforeSend)?;
    assert!(unreached.reached().await.unwrap_err().to_string().contains("commit the message"));
    relay.refuse("ada@example.com", 550);
    let pause = chaos.pause("email", Moment::BeforeSend)?;
    sign_up(&pool, &post, "ada@example.com").await?;
    let error = pause.reached().await?.delivered().await.unwrap_err().to_string();
    assert!(error.ends_with("status failed, attempts 1, last error 550"), "{error}");
    post.shut_down().await;
    Ok(())
}
