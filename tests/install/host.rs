// `run.py` puts this behind the README's example, as the `main.rs` of a new crate.

#[tokio::main]
async fn main() -> Result<(), Box<dyn Error>> {
    use postrider::identity::{NewClient, create_account, create_session, issue_code, redeem_code, register_client};
    use postrider::keys::signing::SigningAlgorithm;
    use postrider::outbound::AddressPolicy;

    let variable = std::env::var;
    let pool = PgPool::connect(&variable("DATABASE_URL")?).await?;
    let policy = AddressPolicy::allowing_networks_for_tests_and_demos(vec!["127.0.0.0/8".parse()?]);
    let https = HttpsConfig {
        policy: policy.clone(),
        extra_roots: Some(variable("POSTRIDER_EXTRA_ROOTS")?.into()),
        name_server: Some(variable("POSTRIDER_NAME_SERVER")?.parse()?),
        ..HttpsConfig::default()
    };
    let postrider = start(&pool, https).await?;

    let (uri, mut connection) = (variable("LOGOUT_URI")?, pool.acquire().await?);
    let shop = NewClient {
        id: "shop",
        name: "The shop",
        backchannel_logout_uri: Some(&uri),
        session_required: true,
        algorithm: SigningAlgorithm::Es256,
    };
    register_client(&mut connection, &shop, &policy).await?;
    let account = create_account(&mut connection, "ada").await?;
    let session = create_session(&mut connection, account).await?;
    issue_code(&mut connection, b"code", "shop", session).await?;
    redeem_code(&mut connection, b"code").await?;
    sign_out(&pool, &postrider, session).await?;

    // `run.py` closes the input when the token has arrived.
    tokio::task::spawn_blocking(|| std::io::stdin().lines().count()).await?;
    postrider.shut_down().await;
    Ok(())
}
