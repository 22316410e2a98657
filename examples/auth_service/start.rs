//! Starts Postrider with the service's tables and its channel.

use postrider::primary::Primary;
use postrider::{Postrider, Settings};
use sqlx::postgres::PgPoolOptions;

use super::accounts::{Accounts, Fallible};
use super::directory::Tables;
use super::sms::{Twilio, send_sms};

pub async fn start(settings: Settings, twilio: Twilio) -> Fallible<Accounts> {
    let database_url = settings.database_url.as_deref().ok_or("set DATABASE_URL")?;
    let primary = Primary::find(database_url.parse()?, settings.database_timeout).await?;
    let post = Postrider::builder(settings)
        .following(&primary)
        .directory(Tables)
        .simple_channel(move |sms, attempt| send_sms(sms, attempt, twilio.clone()))
        .start()
        .await?;
    Ok(Accounts { pool: primary.pool(PgPoolOptions::new()), post })
}
