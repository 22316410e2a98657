//! The page that lists the acts of operators.

use axum::response::Response;
use serde_json::{Value, json};
use uuid::Uuid;

use super::names::Names;
use super::problem::Problem;
use super::receiver::KINDS;
use super::view::time;
use super::visit::Visit;
use crate::queue::{self, OperatorAct};

/// The most acts that the page shows.
const SHOWN: u32 = 200;

pub(super) async fn show(visit: Visit) -> Response {
    let page = page(&visit).await;
    visit.answer("history", "History", page)
}

async fn page(visit: &Visit) -> Result<Value, Problem> {
    let mut connection = visit.connection().await?;
    let now = queue::now(&mut connection).await?;
    let acts = queue::operator_acts(&mut connection, SHOWN).await?;
    let owners: Vec<_> = acts.iter().map(|act| (channel(act), act.text("owner"))).collect();
    let names = Names::read(&mut connection, &owners).await;
    let shown = |act: &OperatorAct| {
        let (channel, owner) = (channel(act), act.text("owner"));
        let name = names.get(channel, owner);
        // Other ids are readable, and could be a part of another word.
        let words = match name.filter(|_| Uuid::try_parse(owner).is_ok()) {
            Some(name) => act.words().replace(owner, name),
            None => act.words(),
        };
        let of_delivery = Uuid::try_parse(act.text("delivery")).ok().map(|id| format!("/deliveries/{id}"));
        let of_receiver = name.and(visit.of_receiver(owner)).map(|query| format!("/channels/{channel}?{query}"));
        let (at, words) = (time(act.recorded_at, now), visit.shown(&words));
        json!({ "at": at, "by": act.by(), "words": words, "path": of_delivery.or(of_receiver) })
    };
    Ok(json!({ "acts": acts.iter().map(shown).collect::<Value>() }))
}

/// The channel of an act's owner. An act on a registered receiver names its kind instead.
fn channel(act: &OperatorAct) -> &str {
    let kind = KINDS.iter().find(|kind| kind.noun == act.text("receiver"));
    kind.and_then(|kind| kind.all.channels().first().copied()).unwrap_or_else(|| act.text("channel"))
}
