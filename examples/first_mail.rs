//! Signs a user up, and records her mail in the same transaction. docs/rust-tasks.md explains it.
//!
//! ```sh
//! postrider dev
//! . .postrider/env && cargo run --example first_mail # in another terminal
//! ```

use std::error::Error;
use std::path::Path;

use postrider::channels::mail::{Mail, SealKey};
use postrider::send::{Outbox, SendError};
use sqlx::PgPool;

async fn sign_up(pool: &PgPool, post: &Outbox, address: &str, code: &str) -> Result<(), SendError> {
    let mut transaction = pool.begin().await?;
    let mail = Mail::new("Your code", format!("It is {code}.")).to(address);
    post.send(&mut transaction, mail).await?;
    // If this fails, the transaction rolls back, and the mail is never sent.
    sqlx::query("insert into users values ($1)").bind(address).execute(&mut *transaction).await?;
    Ok(transaction.commit().await?)
}

#[tokio::main]
async fn main() -> Result<(), Box<dyn Error>> {
    let pool = PgPool::connect(&std::env::var("DATABASE_URL")?).await?;
    let post = Outbox::new().with_seal_key(SealKey::from_file(Path::new(".postrider/seal.key"))?);
    sqlx::query("create table if not exists users (address text primary key)").execute(&pool).await?;

    for code in ["493 817", "205 664"] {
        match sign_up(&pool, &post, "ada@example.com", code).await {
            Ok(()) => println!("Ada has signed up, with the code {code}"),
            Err(SendError::Database(sqlx::Error::Database(error))) if error.is_unique_violation() => {
                println!("Ada has an account already");
            }
            Err(error) => return Err(error.into()),
        }
    }
    Ok(())
}
