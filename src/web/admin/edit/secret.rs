//! Rotates an endpoint's secret, and shows a new secret once: as the answer to the form that made it. No link leads to it.

use axum::response::Response;
use serde_json::json;
use sqlx::{Connection, PgConnection};

use super::{despite_locks, named};
use crate::channels::webhook::{
    EndpointId, EndpointSecret, Endpoints, WebhookKey, endpoint, endpoint_secret, rotate_endpoint_secret,
};
use crate::queue::replicas;
use crate::receivers::third_party::BEGIN_SQL;
use crate::receivers::{Receiver, ReceiverKind};
use crate::web::admin::problem::Problem;
use crate::web::admin::receiver::page_path;
use crate::web::admin::visit::{Acting, Visit};

/// The key that messages are signed with. A secret from another key would verify nothing.
async fn key<'a>(visit: &'a Visit, connection: &mut PgConnection) -> Result<&'a WebhookKey, Problem> {
    let replicas = replicas(connection).await?;
    let key = visit.admin.0.webhook_key.as_ref();
    key.filter(|key| key.is_used_by(&replicas) != Some(false)).ok_or(Problem::NoWebhookKey)
}

fn id(receiver: &Receiver) -> EndpointId {
    EndpointId(receiver.id.parse().unwrap_or_default())
}

fn show(visit: &Visit, receiver: &Receiver, secret: &EndpointSecret, is_rotated: bool) -> Response {
    let page = json!({
        "name": visit.shown(&receiver.name),
        "owner": receiver.id,
        "channel": receiver.channel.as_str(),
        "back": page_path(receiver, &[]),
        "secret": secret.to_text(),
        "rotated": is_rotated,
    });
    visit.answer("secret", "New secret", Ok(page))
}

pub(super) async fn of_new_endpoint(visit: &Visit, receiver: &Receiver) -> Response {
    let read = async {
        let mut connection = visit.connection().await?;
        let key = key(visit, &mut connection).await?;
        Ok::<_, Problem>(endpoint_secret(&mut connection, key, id(receiver)).await?)
    };
    match read.await {
        Ok(Some(secret)) => show(visit, receiver, &secret, false),
        // The endpoint exists, so an error page would mislead.
        Ok(None) | Err(_) => visit.redirect(Ok(page_path(receiver, &[("done", "added_without_secret")]))),
    }
}

pub(super) async fn rotate(acting: Acting) -> Response {
    match despite_locks(|| rotated(&acting)).await {
        Ok((receiver, secret)) => show(&acting.visit, &receiver, &secret, true),
        Err(problem) => acting.visit.problem(&problem),
    }
}

async fn rotated(acting: &Acting) -> Result<(Receiver, EndpointSecret), Problem> {
    let gone = || Problem::NoReceiver(Endpoints::NOUN);
    let seen: i32 = acting.form.read("generation")?.ok_or(Problem::Unreadable("generation"))?;
    let mut connection = acting.visit.connection().await?;
    let receiver = named::<Endpoints>(&mut connection, &acting.form).await?.ok_or_else(gone)?;
    let key = key(&acting.visit, &mut connection).await?;
    let mut transaction = connection.begin_with(BEGIN_SQL).await?;
    let secret = rotate_endpoint_secret(&mut transaction, key, id(&receiver), acting.by()).await?.ok_or_else(gone)?;
    // A form that is sent again must not replace the secret that its first answer showed. The row is locked by now.
    if endpoint(&mut transaction, id(&receiver)).await?.ok_or_else(gone)?.generation - 1 != seen {
        return Err(Problem::NotAllowed("the secret was rotated meanwhile".to_owned()));
    }
    transaction.commit().await?;
    Ok((receiver, secret))
}
