//! Compiles the other examples of docs/rust-tasks.md.

use postrider::send::Outbox;
use postrider::{Mail, SendError};

use crate::Any;

include!(concat!(env!("OUT_DIR"), "/tokio-postgres.rs"));

#[expect(dead_code)]
async fn examples(
    post: Outbox,
    pool: sqlx::PgPool,
    tx: tokio_postgres::Transaction<'_>,
    text: &str,
    address: &str,
) -> Any<()> {
    include!(concat!(env!("OUT_DIR"), "/examples.rs"));
    Ok(())
}
