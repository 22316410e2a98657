//! Starts Postrider with the service's tables and its channel.

use postrider::primary::Primary;
use postrider::{Postrider, Settings};
use sqlx::postgres::PgPoolOptions;

use super::accounts::{Accounts, Fallible};
use super::directory::Tables;
use super::sms::send_sms;

pub async fn start(settings: Settings, sms_url: String, sms_token: String) -> Fallible<Accounts> {
    let database_url = settings.database_url.as_deref().ok_or("set DATABASE_URL")?;
    let primary = Primary::find(database_url.parse()?, settings.database_timeout).await?;
    let post = Postrider::builder(settings)
        .following(&primary)
        .directory(Tables)
        .simple_channel(move |sms, attempt| send_sms(sms, attempt, sms_url.clone(), sms_token.clone()))
        .start()
        .await?;
    Ok(Accounts { pool: primary.pool(PgPoolOptions::new()), post })
}
