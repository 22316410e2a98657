// `run.py` puts this behind the README's example, as the `main.rs` of a new crate.

#[tokio::main]
async fn main() -> Result<(), Box<dyn Error>> {
    let variable = std::env::var;
    let (post, _app) = start(axum::Router::new()).await?;
    // No variable allows a receiver on this machine.
    let mut settings = postrider::Settings::from_env()?;
    settings.networks.allow_network_for_tests_and_demos = vec!["127.0.0.0/8".parse()?];
    let first_actors = post.subsystem();
    post.reload(settings).await?;
    first_actors.ended().await;

    let pool = sqlx::PgPool::connect(&variable("DATABASE_URL")?).await?;
    let grants = sqlx::query("create table grants as select 7::bigint as user_id, 'shop' as client, $1 as logout_uri");
    grants.bind(variable("LOGOUT_URI")?).execute(&pool).await?;
    sign_out(&pool, &post, 7, "ada@example.com").await?;

    // `run.py` closes the input when the token has arrived.
    tokio::task::spawn_blocking(|| std::io::stdin().lines().count()).await?;
    post.shut_down().await;
    Ok(())
}
