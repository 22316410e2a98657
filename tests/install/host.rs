// `run.py` builds this in a new crate, with the dependencies of docs/embedding.md.

#[tokio::main]
async fn main() -> Result<(), Box<dyn std::error::Error>> {
    let _ = rustls::crypto::aws_lc_rs::default_provider().install_default();
    let mut settings = postrider::Settings::from_env()?;
    // No variable allows a receiver on this machine.
    settings.networks.allow_network_for_tests_and_demos = vec!["127.0.0.0/8".parse()?];
    let relay = postrider::local::mailbox::Mailbox::start(None).await?;
    settings.smtp_urls = vec![format!("smtp+plain://{}", relay.address())];
    let post = postrider::Postrider::builder(settings).start().await?;

    let pool = sqlx::PgPool::connect(&std::env::var("DATABASE_URL")?).await?;
    post.send(&mut *pool.acquire().await?, postrider::Mail::new("Welcome", "Hello.").to("ada@example.com")).await?;
    postrider::host::testing::all_mail_sent(&post.subsystem()).await?;
    assert_eq!(relay.received_by("ada@example.com").len(), 1);
    let logout = postrider::Logout::client("shop", std::env::var("LOGOUT_URI")?).subject(7);
    post.send(&mut *pool.acquire().await?, logout).await?;

    // `run.py` closes the input when the token has arrived.
    tokio::task::spawn_blocking(|| std::io::stdin().lines().count()).await?;
    post.shut_down().await;
    Ok(())
}
