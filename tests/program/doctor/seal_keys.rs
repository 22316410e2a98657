//! `postrider doctor` checks that a replica can open the sealed mail that waits.

use postrider::channels::mail::Mail;

use crate::channels::mail::custom::{Post, secret};
use crate::doctor::doctor;
use crate::fixtures::name_server;
use support::program::{Serve, TIMEOUT, command, run_command};
use support::{TempDirExt, eventually, temp_dir};

#[tokio::test]
async fn serve_and_doctor_refuse_a_real_relay_without_a_seal_key_or_none() {
    let (scratch, database) = (temp_dir(), support::granted_database().await);
    let relay = [("POSTRIDER_SMTP_URLS", "smtps://relay.example"), ("POSTRIDER_MAIL_FROM", "post@mill.example")];
    let serve = || {
        let mut serve = command(&["serve", "--listen", "127.0.0.1:0", "--name-server", name_server()]);
        serve.env("DATABASE_URL", database.url()).envs(relay);
        serve
    };
    run_command(serve()).await.failed(2, &["there is no seal key", "--seal-key", "POSTRIDER_SEAL_KEY=none"]);
    let checked = doctor(&database, &relay, "seal keys").await.concat();
    assert!(checked.starts_with("fail there is no seal key"), "{checked}");

    for value in [secret(0x8a).0.as_str(), "none"] {
        let mut serve = serve();
        serve.env("POSTRIDER_SEAL_KEY", value);
        Serve::of(&scratch, serve).await.terminate().await;
        let variables = [relay[0], relay[1], ("POSTRIDER_SEAL_KEY", value)];
        assert_eq!(doctor(&database, &variables, "seal keys").await.concat(), "");
    }
}

#[tokio::test]
async fn serve_and_doctor_take_none_but_no_hangup_loses_the_key() {
    let (key, _) = secret(0x8a);
    let post = Post::start(temp_dir(), &format!("POSTRIDER_SEAL_KEY={key}\n")).await;
    for (lines, logged) in [
        (String::new(), "the new settings have no seal key"),
        (format!("POSTRIDER_SEAL_KEY=none,{key}\n"), "has both `none` and a key"),
        ("POSTRIDER_SEAL_KEY=none\n".to_owned(), "were read again"),
    ] {
        std::fs::write(post.scratch.join("settings"), lines).unwrap();
        post.serve.signal("HUP");
        eventually(TIMEOUT, logged, async || post.serve.stderr().contains(logged)).await;
    }

    let check = async |value| doctor(&post.database, &[("POSTRIDER_SEAL_KEY", value)], "mail settings").await.concat();
    assert!(check("none").await.starts_with("pass"));
    let mixed = format!("{key},none");
    assert!(check(&mixed).await.contains("has both `none` and a key"));
}

#[tokio::test]
async fn doctor_names_the_key_that_waiting_mail_needs_until_a_replica_has_it() {
    let [(own, of_own), (other, of_other)] = [0x8a, 0x9b].map(secret);
    let post = Post::start(temp_dir(), &format!("POSTRIDER_SEAL_KEY={own}\n")).await;
    let check = async |variables: &[(&str, &str)]| doctor(&post.database, variables, "seal keys").await.concat();
    assert_eq!(check(&[]).await, "");
    let delayed = "select postrider.send_mail('{bob@rcpt.example}', sealed => $1, delay => '1 hour')";
    let sealed = of_own.seal(None, &["bob@rcpt.example".into()], b"J{}").unwrap();
    sqlx::query(delayed).bind(sealed).execute(post.database.pool()).await.unwrap();
    assert!(check(&[]).await.starts_with("pass"));
    let too_early = check(&[("POSTRIDER_SEAL_KEY", &other)]).await;
    assert!(too_early.starts_with("fail") && too_early.contains(&of_own.id()), "{too_early}");
    assert!(check(&[("POSTRIDER_SEAL_KEY", "none")]).await.starts_with("fail"));

    let id = post.send(Mail::new("Code", "493817").to("ada@rcpt.example").sealed(&of_other)).await;
    let found = check(&[]).await;
    let lacks = format!("fail email has at least 1 waiting for the seal key {}, which no replica has", of_other.id());
    assert!(found.starts_with(&lacks) && !found.contains(&of_own.id()), "{found}");
    let large = of_other.seal(None, &["eve@rcpt.example".into()], &[b'M'; 200_000]).unwrap();
    let in_bulk = "select postrider.send_mail('{eve@rcpt.example}', sealed => $1, bulk => true)";
    sqlx::query(in_bulk).bind(large).execute(post.database.pool()).await.unwrap();
    assert!(check(&[]).await.contains(&lacks.replace("email", "announcement")));
    assert!(check(&[("POSTRIDER_SEAL_KEY", &other)]).await.contains("restart the replicas"));

    std::fs::write(post.scratch.join("settings"), format!("POSTRIDER_SEAL_KEY={own},{other}\n")).unwrap();
    post.serve.signal("HUP");
    post.becomes(id, "succeeded").await;
    let Post { database, serve, .. } = post;
    serve.terminate().await;
    sqlx::query("delete from postrider.replicas").execute(database.pool()).await.unwrap();
    assert!(doctor(&database, &[], "seal keys").await[0].starts_with("warn"));
    let both = format!("{own},{other}");
    assert!(doctor(&database, &[("POSTRIDER_SEAL_KEY", &both)], "seal keys").await[0].starts_with("pass"));
}

#[tokio::test]
async fn doctor_finds_the_old_key_of_a_reminder_between_newer_ones() {
    let [(_, old), (new_text, new)] = [0x8a, 0x9b].map(secret);
    let database = support::database().await;
    for (key, delay, count) in [(&old, "14 days", 1), (&new, "3 days", 501), (&new, "15 days", 501)] {
        let reminders = "select postrider.send_mail('{bob@rcpt.example}', sealed => $1, delay => $2::interval)
                           from generate_series(1, $3)";
        let sealed = key.seal(None, &["bob@rcpt.example".into()], b"J{}").unwrap();
        sqlx::query(reminders).bind(sealed).bind(delay).bind(count).execute(database.pool()).await.unwrap();
    }

    let found = doctor(&database, &[("POSTRIDER_SEAL_KEY", &new_text)], "seal keys").await.concat();
    assert!(found.contains(&old.id()), "{found}");
}

#[tokio::test]
async fn doctor_says_which_old_keys_failed_and_cancelled_mail_still_needs() {
    let [(new_text, _), (old_text, old), (unused_text, unused)] = [0x7c, 0x8a, 0x9b].map(secret);
    let database = support::database().await;
    // The expired codes come first and last, and are erased.
    for (key, max_age, count) in [(&unused, Some("1 ms"), 600), (&old, None, 1), (&unused, Some("1 ms"), 600)] {
        let mails = "select postrider.send_mail('{bob@rcpt.example}', sealed => $1, max_age => $2::interval)
                       from generate_series(1, $3)";
        let sealed = key.seal(None, &["bob@rcpt.example".into()], b"J{}").unwrap();
        sqlx::query(mails).bind(sealed).bind(max_age).bind(count).execute(database.pool()).await.unwrap();
    }

    let all = format!("{new_text},{old_text},{unused_text}");
    for status in ["failed", "cancelled"] {
        database.execute(&format!("update postrider.deliveries set status = '{status}'")).await;
        let found = doctor(&database, &[("POSTRIDER_SEAL_KEY", &all)], "seal keys").await.concat();
        let needed = format!("pass the key {} is still needed, for at least 0 waiting and 1 failed", old.id());
        assert!(found.starts_with(&needed), "{found}");
        assert!(found.contains(&format!("no message was found that needs the key {}", unused.id())), "{found}");

        let found = doctor(&database, &[("POSTRIDER_SEAL_KEY", &new_text)], "seal keys").await.concat();
        assert!(found.starts_with("warn") && found.contains(&old.id()) && !found.contains(&unused.id()), "{found}");
    }
}
