//! Rotates an endpoint's secret, and shows a new secret once: as the response to the form that made it. No link leads
//! to it.

use axum::response::Response;
use serde_json::json;
use sqlx::{Connection, PgConnection};

use super::{find_receiver, retry_on_lock_timeout};
use crate::channels::webhook::{
    EndpointId, EndpointSecret, Endpoints, WebhookKey, endpoint, endpoint_secret, rotate_endpoint_secret,
};
use crate::queue::replicas;
use crate::receivers::third_party::BEGIN_SQL;
use crate::receivers::{Receiver, ReceiverKind};
use crate::web::admin::context::{ActionRequest, RequestContext};
use crate::web::admin::problem::PageError;
use crate::web::admin::receiver::page_path;

/// The key that messages are signed with. A secret from another key would verify nothing.
async fn signing_key<'a>(
    context: &'a RequestContext,
    connection: &mut PgConnection,
) -> Result<&'a WebhookKey, PageError> {
    let replicas = replicas(connection).await?;
    let key = context.admin.0.webhook_key.as_ref();
    key.filter(|key| key.is_used_by(&replicas) != Some(false)).ok_or(PageError::NoWebhookKey)
}

fn endpoint_id(receiver: &Receiver) -> EndpointId {
    EndpointId(receiver.id.parse().unwrap_or_default())
}

fn render_secret(context: &RequestContext, receiver: &Receiver, secret: &EndpointSecret, is_rotated: bool) -> Response {
    let page = json!({
        "name": context.mask(&receiver.name),
        "owner": receiver.id,
        "channel": receiver.channel.as_str(),
        "back": page_path(receiver, &[]),
        "secret": secret.to_text(),
        "rotated": is_rotated,
    });
    context.respond("secret", "New secret", Ok(page))
}

pub(super) async fn show_for_new_endpoint(context: &RequestContext, receiver: &Receiver) -> Response {
    let read = async {
        let mut connection = context.connection().await?;
        let key = signing_key(context, &mut connection).await?;
        Ok::<_, PageError>(endpoint_secret(&mut connection, key, endpoint_id(receiver)).await?)
    };
    match read.await {
        Ok(Some(secret)) => render_secret(context, receiver, &secret, false),
        // The endpoint exists, so an error page would mislead.
        Ok(None) | Err(_) => context.redirect(Ok(page_path(receiver, &[("done", "added_without_secret")]))),
    }
}

pub(super) async fn handle_rotate(request: ActionRequest) -> Response {
    match retry_on_lock_timeout(|| rotate_secret(&request)).await {
        Ok((receiver, secret)) => render_secret(&request.context, &receiver, &secret, true),
        Err(error) => request.context.error_page(&error),
    }
}

async fn rotate_secret(request: &ActionRequest) -> Result<(Receiver, EndpointSecret), PageError> {
    let gone = || PageError::NoReceiver(Endpoints::NOUN);
    let seen: i32 = request.form.parse_value("generation")?.ok_or(PageError::MalformedField("generation"))?;
    let mut connection = request.context.connection().await?;
    let receiver = find_receiver::<Endpoints>(&mut connection, &request.form).await?.ok_or_else(gone)?;
    let key = signing_key(&request.context, &mut connection).await?;
    let mut transaction = connection.begin_with(BEGIN_SQL).await?;
    let secret = rotate_endpoint_secret(&mut transaction, key, endpoint_id(&receiver), request.operator())
        .await?
        .ok_or_else(gone)?;
    // A form that is sent again must not replace the secret that its first response showed. The row is locked by now.
    if endpoint(&mut transaction, endpoint_id(&receiver)).await?.ok_or_else(gone)?.generation - 1 != seen {
        return Err(PageError::NotAllowed("the secret was rotated meanwhile".to_owned()));
    }
    transaction.commit().await?;
    Ok((receiver, secret))
}
