// `run.py` puts this behind the README's example, as the `main.rs` of a new crate.

#[tokio::main]
async fn main() -> Result<(), Box<dyn Error>> {
    let variable = std::env::var;
    let post = start().await?;
    // No variable allows a receiver on this machine.
    let mut settings = postrider::Settings::from_env()?;
    settings.networks.allow_network_for_tests_and_demos = vec!["127.0.0.0/8".parse()?];
    let relay = postrider::local::mailbox::Mailbox::start(None).await?;
    settings.smtp_urls = vec![format!("smtp+plain://{}", relay.address())];
    let first_actors = post.subsystem();
    post.reload(settings).await?;
    first_actors.ended().await;

    let pool = sqlx::PgPool::connect(&variable("DATABASE_URL")?).await?;
    send_reset(&pool, &post, "ada@example.com", "https://shop.example/reset/7").await?;
    postrider::host::testing::all_mail_sent(&post.subsystem()).await?;
    assert_eq!(relay.received_by("ada@example.com").len(), 1);
    let logout = postrider::Logout::client("shop", variable("LOGOUT_URI")?).subject(7);
    post.send(&mut *pool.acquire().await?, logout).await?;

    // `run.py` closes the input when the token has arrived.
    tokio::task::spawn_blocking(|| std::io::stdin().lines().count()).await?;
    stop(post).await;
    Ok(())
}
