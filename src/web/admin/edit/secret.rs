//! Rotates an endpoint's secret, and shows a new secret: as the response to the form that made it, and to a repeat of
//! that form. No link leads to it.

use axum::response::{IntoResponse, Response};
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};
use sqlx::{Connection, PgConnection};

use super::{find_receiver, retry_on_lock_timeout};
use crate::channels::webhook::{EndpointId, Endpoints, WebhookKey, endpoint, endpoint_secret, rotate_endpoint_secret};
use crate::model::names::WEBHOOK;
use crate::queue::replicas;
use crate::receivers::third_party::BEGIN_SQL;
use crate::receivers::{self, Receiver, ReceiverKind};
use crate::web::admin::context::{ActionRequest, RequestContext};
use crate::web::admin::fields::build_query;
use crate::web::admin::once::FormResult;
use crate::web::admin::problem::PageError;
use crate::web::admin::receiver::page_path;

const FIRST_GENERATION: i32 = 1;

/// Names a secret without holding it.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub(in crate::web::admin) struct NewSecret {
    endpoint: String,
    generation: i32,
}

impl NewSecret {
    pub(super) fn of_new_endpoint(receiver: &Receiver) -> Self {
        Self { endpoint: receiver.id.clone(), generation: FIRST_GENERATION }
    }

    /// The endpoint's page, which says that the secret is no longer shown.
    pub(in crate::web::admin) fn path_without_secret(&self) -> String {
        self.endpoint_path("secret_not_repeated")
    }

    fn endpoint_path(&self, done: &str) -> String {
        format!("/channels/{WEBHOOK}?{}", build_query(&[], &[("owner", &self.endpoint), ("done", done)]))
    }
}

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

pub(in crate::web::admin) async fn show(context: &RequestContext, new: &NewSecret) -> Response {
    match build_page(context, new).await {
        Ok(Some(page)) => context.respond("secret", "New secret", Ok(page)),
        Ok(None) => context.redirect(Ok(new.path_without_secret())),
        // The change is made, so an error page would mislead.
        Err(PageError::NoWebhookKey) => context.redirect(Ok(new.endpoint_path("saved_without_key"))),
        Err(error) => {
            error.log();
            context.redirect(Ok(new.endpoint_path("saved_without_secret")))
        }
    }
}

/// `None` if the endpoint is gone, or has a later secret.
async fn build_page(context: &RequestContext, new: &NewSecret) -> Result<Option<Value>, PageError> {
    let mut connection = context.connection().await?;
    let Some(receiver) = receivers::get(&Endpoints, &mut connection, &new.endpoint).await? else { return Ok(None) };
    let key = signing_key(context, &mut connection).await?;
    let secret = endpoint_secret(&mut connection, key, endpoint_id(&receiver)).await?;

    // The generation is read after the secret, so that a rotation between the two is noticed.
    let stored = endpoint(&mut connection, endpoint_id(&receiver)).await?;
    let is_current = stored.is_some_and(|stored| stored.generation == new.generation);
    let Some(secret) = secret.filter(|_| is_current) else { return Ok(None) };

    Ok(Some(json!({
        "name": context.mask(&receiver.name),
        "owner": receiver.id,
        "channel": receiver.channel.as_str(),
        "back": page_path(&receiver, &[]),
        "secret": secret.to_text(),
        "rotated": new.generation > FIRST_GENERATION,
    })))
}

/// After a rotation, the browser's address bar has the form's path. Opening that again shows no secret.
pub(super) async fn leave_page(context: RequestContext) -> Response {
    context.redirect(Ok("/receivers".to_owned()))
}

pub(super) async fn handle_rotate(request: ActionRequest) -> Response {
    match retry_on_lock_timeout(|| rotate_secret(&request)).await {
        Ok(secret) => FormResult::Secret(secret).into_response(),
        Err(error) => request.context.error_page(&error),
    }
}

async fn rotate_secret(request: &ActionRequest) -> Result<NewSecret, PageError> {
    let gone = || PageError::NoReceiver(Endpoints::NOUN);
    let seen: i32 = request.form.parse_value("generation")?.ok_or(PageError::MalformedField("generation"))?;
    let mut connection = request.context.connection().await?;
    let receiver = find_receiver::<Endpoints>(&mut connection, &request.form).await?.ok_or_else(gone)?;
    let key = signing_key(&request.context, &mut connection).await?;

    let mut transaction = connection.begin_with(BEGIN_SQL).await?;
    rotate_endpoint_secret(&mut transaction, key, endpoint_id(&receiver), request.operator())
        .await?
        .ok_or_else(gone)?;
    // A page that is out of date must not replace a secret that another operator has just handed out. The row is locked
    // by now.
    let generation = endpoint(&mut transaction, endpoint_id(&receiver)).await?.ok_or_else(gone)?.generation;
    if generation - 1 != seen {
        return Err(PageError::NotAllowed("the secret was rotated meanwhile".to_owned()));
    }
    transaction.commit().await?;
    Ok(NewSecret { endpoint: receiver.id, generation })
}
