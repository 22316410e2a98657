//! Signs a user up, and records her mail in the same transaction. docs/first-mail-rust.md explains it.
//!
//! ```sh
//! postrider dev
//! . .postrider/env && cargo run --example first_mail # in another terminal
//! ```

use std::error::Error;
use std::path::Path;

use postrider::channels::mail::{Mail, SealKey};
use sqlx::PgPool;

async fn sign_up(pool: &PgPool, key: &SealKey, address: &str, code: &str) -> sqlx::Result<()> {
    let mut transaction = pool.begin().await?;
    let mail = Mail::new("Your code", format!("It is {code}.")).to(address);
    mail.sealed(key).send(&mut transaction).await?;
    // If this fails, the transaction rolls back, and the mail is never sent.
    sqlx::query("insert into users values ($1)").bind(address).execute(&mut *transaction).await?;
    transaction.commit().await
}

#[tokio::main]
async fn main() -> Result<(), Box<dyn Error>> {
    let pool = PgPool::connect(&std::env::var("DATABASE_URL")?).await?;
    let key = SealKey::from_file(Path::new(".postrider/seal.key"))?;
    sqlx::query("create table if not exists users (address text primary key)").execute(&pool).await?;

    for code in ["493 817", "205 664"] {
        match sign_up(&pool, &key, "ada@example.com", code).await {
            Ok(()) => println!("Ada has signed up, with the code {code}"),
            Err(sqlx::Error::Database(error)) if error.is_unique_violation() => println!("Ada has an account already"),
            Err(error) => return Err(error.into()),
        }
    }
    Ok(())
}
