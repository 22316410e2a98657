//! Runs one Rust queue for `make bench`: `bench-peers NAME DATABASE_URL PAYLOAD [RECEIVER_URL]`.

mod apalis_postgres;
mod awa;
mod graphile_worker;
mod peer;
mod webhooksmith;

use anyhow::{Result, bail};

use crate::peer::serve;

#[tokio::main]
async fn main() {
    let arguments: Vec<String> = std::env::args().skip(1).collect();
    let arguments: Vec<&str> = arguments.iter().map(String::as_str).collect();
    // Exit without stopping the runtime, because the workers report its end as an error.
    match run(&arguments).await {
        Ok(()) => std::process::exit(0),
        Err(error) => peer::fail(&error),
    }
}

async fn run(arguments: &[&str]) -> Result<()> {
    match *arguments {
        ["apalis-postgres", url, payload] => serve(apalis_postgres::connect(url), payload).await,
        ["awa", url, payload] => serve(awa::connect(url), payload).await,
        ["graphile_worker", url, payload] => serve(graphile_worker::connect(url), payload).await,
        ["webhooksmith", url, payload, receiver] => serve(webhooksmith::connect(url, receiver), payload).await,
        _ => bail!(
            "usage: bench-peers apalis-postgres|awa|graphile_worker DATABASE_URL PAYLOAD, \
             or bench-peers webhooksmith DATABASE_URL PAYLOAD RECEIVER_URL"
        ),
    }
}
