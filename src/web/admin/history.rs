//! The page that lists the acts of operators.

use axum::response::Response;
use serde_json::{Value, json};

use super::problem::Problem;
use super::view::time;
use super::visit::Visit;
use crate::queue;

/// The most acts that the page shows.
const SHOWN: u32 = 200;

pub(super) async fn show(visit: Visit) -> Response {
    let page = page(&visit).await;
    visit.answer("history", "Operators", page)
}

async fn page(visit: &Visit) -> Result<Value, Problem> {
    let mut connection = visit.connection().await?;
    let now = queue::now(&mut connection).await?;
    let acts = queue::operator_acts(&mut connection, SHOWN).await?;
    let acts = acts
        .iter()
        .map(|act| json!({ "at": time(act.recorded_at, now), "by": act.by(), "words": visit.shown(&act.words()) }));
    Ok(json!({ "acts": acts.collect::<Value>() }))
}
